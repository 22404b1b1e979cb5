"""What is said literally is looked at before anything runs."""

import pytest

from tests.control.apiserver.cel.evaluation import error_message


@pytest.mark.parametrize(
    ("source", "message", "position"),
    [
        ("'%d'.format(['a'])", "decimal clause can only be used on integers, was given string", 13),
        ("'%d'.format([1, 2])", "too many arguments supplied to string.format (expected 1, got 2)", 11),
        ("'x'.matches('[')", "invalid matches argument", 12),
        ("'x'.find('[')", "invalid find argument", 9),
        ("duration(5)", "invalid duration argument", 9),
        ("timestamp(253402300800)", "invalid timestamp argument", 10),
        ("{'a': 1, 'b': 'x', 'c': true}", "expected type 'int' but found 'bool'", 14),
        ("timestamp('2020-13-01T00:00:00Z')", "invalid timestamp argument", 10),
    ],
)
def test_invalid_expressions_fail_at_compile_time(source, message, position):
    found = error_message(source)
    assert message in found.message
    assert found.position == position
