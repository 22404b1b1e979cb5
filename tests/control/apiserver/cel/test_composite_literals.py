"""Lists and maps with elements that may be absent."""

from tests.control.apiserver.cel.evaluation import failure, holds


def test_list_and_map_literals_with_optional_elements_evaluate_as_expected():
    assert holds("[1, ?optional.none(), ?optional.of(2)] == [1, 2] && {?'a': optional.none(), 'b': 1} == {'b': 1}")


def test_failed_evaluation_reports_the_reason():
    assert "repeated key" in failure("{'a': 1, 'a': 2}")
