"""Texts that are no expression."""

import pytest

from tests.control.apiserver.cel.evaluation import error_message, evaluate


@pytest.mark.parametrize(
    ("source", "message", "position"),
    [
        ("self.", "Syntax error: no viable alternative at input '.'", 5),
        ("self.true", "Syntax error: mismatched input 'true' expecting IDENTIFIER", 5),
        ("self.`a-b`", "unsupported syntax: '`'", 5),
        ("a b", "extraneous input 'b' expecting <EOF>", 2),
        ("a b c", "mismatched input 'b' expecting <EOF>", 2),
        ("self.?in", "Syntax error: no viable alternative at input '.in'", 6),
        ("1 +", "Syntax error: mismatched input '<EOF>' expecting {'[', '{'", 3),
        ("(1", "Syntax error: missing ')' at '<EOF>'", 2),
        ("1 2", "Syntax error: extraneous input '2' expecting <EOF>", 2),
        ("while", "reserved identifier: while", 0),
        ("(" * 100 + "1" + ")" * 100, "expression recursion limit exceeded", 60),
        ("1" + "+1" * 500, "expression recursion limit exceeded", 401),
        ("", "mismatched input '<EOF>'", 0),
    ],
    ids=lambda part: str(part)[:20],
)
def test_invalid_expressions_fail_at_compile_time(source, message, position):
    found = error_message(source)
    assert message in found.message
    assert found.position == position


def test_chain_of_2000_logical_ands_compiles_and_evaluates():
    source = " && ".join(["self.replicas > 0"] * 2000)
    assert evaluate(source) is True
