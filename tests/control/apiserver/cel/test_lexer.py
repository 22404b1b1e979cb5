"""Literals, names, and texts that are no words."""

import pytest

from tests.control.apiserver.cel.evaluation import error_message, evaluate, holds

TRUE = r"""
1u + 2u == 3u && 0x1f == 31 && 1e3 == 1000.0 && .5 == 0.5
'a' + 'b' == "ab" && b'a' + b'\x01' == b'a\001' && '\u00e9' == 'é' && r'\n' == '\\n'
"""


@pytest.mark.parametrize("source", TRUE.strip().splitlines())
def test_literals_and_identifiers_are_lexed_and_evaluate_as_expected(source):
    assert holds(source)


@pytest.mark.parametrize(
    ("source", "value"),
    [
        ("'''two\nlines'''", "two\nlines"),
        ("1 // a comment\n + 1", 2),
        ("b'\\xff\\377a'", b"\xff\xffa"),
        ("'\\x41\\101\\n'", "AA\n"),
        ("'a' + 'b' + string(1)", "ab1"),
        ("{'a': {'b': [1]}}", {"a": {"b": [1]}}),
    ],
)
def test_expressions_return_the_expected_values(source, value):
    assert evaluate(source) == value


@pytest.mark.parametrize(
    ("source", "message", "position"),
    [
        ("'abc", "Syntax error: token recognition error", 0),
        ("'\\q'", "Syntax error: token recognition error", 1),
        ("a ~ b", "Syntax error: token recognition error at: '~'", 2),
        ("9223372036854775808", "invalid int literal", 0),
        ("99999999999999999999u", "invalid uint literal", 0),
    ],
)
def test_invalid_expressions_fail_at_compile_time(source, message, position):
    found = error_message(source)
    assert message in found.message
    assert found.position == position
