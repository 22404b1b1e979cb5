"""Patterns are those of RE2."""

import pytest

from tests.control.apiserver.schemas.samples import TEXT, errors_of, of


@pytest.mark.parametrize(
    ("schema", "expected"),
    [
        (of(TEXT | {"pattern": "("}), "properties[spec].pattern: Invalid value"),
        (of(TEXT | {"pattern": "a(?=b)"}), "error parsing regexp: invalid or unsupported Perl syntax: `(?=`"),
    ],
)
def test_crd_pattern_must_be_a_valid_re2_regular_expression(schema, expected):
    found = errors_of(schema)
    assert bool(found) == bool(expected), found
    if expected:
        assert any(expected in error for error in found), found
