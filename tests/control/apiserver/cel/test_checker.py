"""Types that do not fit are found before anything runs."""

import pytest

from tests.control.apiserver.cel.evaluation import error_message


@pytest.mark.parametrize(
    ("source", "message", "position"),
    [
        ("nope", "undeclared reference to 'nope' (in container '')", 0),
        ("self.x.nope()", "undeclared reference to 'nope' (in container '')", 11),
        ("7 / 0.0", "found no matching overload for '_/_' applied to '(int, double)'", 2),
        ("1 + 'a'", "found no matching overload for '_+_' applied to '(int, string)'", 2),
        ("'a'.startsWith(1)", "found no matching overload for 'startsWith' applied to 'string.(int)'", 14),
        ("size(self.name) == 'a'", "found no matching overload for '_==_' applied to '(int, string)'", 16),
        ("1 in 'a'", "found no matching overload for '@in' applied to '(int, string)'", 2),
        ("1 && true", "expected type 'bool' but found 'int'", 0),
        ("1 ? 2 : 3", "found no matching overload for '_?_:_'", 2),
        ("[1].all(x, 1)", "expected type 'bool' but found 'int'", 11),
        ("[1, 'a']", "expected type 'int' but found 'string'", 4),
        ("['a'] == null", "found no matching overload for '_==_' applied to '(list(string), null)'", 6),
        ("type(1) == int && [1].map(x, x + 'a') == []", "applied to '(int, string)'", 31),
        ("'a'.b", "type 'string' does not support field selection", 3),
        ("Other{a: 1}", "undeclared reference to 'Other'", 5),
    ],
)
def test_invalid_expressions_fail_at_compile_time(source, message, position):
    found = error_message(source)
    assert message in found.message
    assert found.position == position
