"""Lists and maps with elements that may be absent."""

from tests.control.apiserver.cel.evaluation import failure, holds


def test_expression_evaluates_to_true():
    assert holds("[1, ?optional.none(), ?optional.of(2)] == [1, 2] && {?'a': optional.none(), 'b': 1} == {'b': 1}")


def test_failed_evaluation_reports_the_reason():
    assert "repeated key" in failure("{'a': 1, 'a': 2}")
