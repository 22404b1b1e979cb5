"""Operators, conversions and sizes."""

import pytest

from tests.control.apiserver.cel.evaluation import evaluate, failure, holds

TRUE = r"""
self.minReplicas <= self.replicas && self.replicas <= self.maxReplicas
self.replicas >= oldSelf.replicas
self.ratio == 0.5 && self.ratio < 1 && 1 > self.ratio
5 / 2 == 2 && -5 / 2 == -2 && -5 % 2 == -1 && 5 % 2 == 1 && 5.0 / 2.0 == 2.5
'hällo'.size() == 5 && bytes('ä').size() == 2
true ? true : 1 / 0 == 0
false && 1 / 0 == 0 || true
(1 / 0 == 0 || true) && !(1 / 0 == 0 && false)
type(1) == int && type('') == string && type(1u) == uint && type(null) == null_type && type([]) == list
int('42') == 42 && int(3.9) == 3 && uint('7') == 7u && double('1.5') == 1.5 && string(1.5) == '1.5' && bool('true')
string(1000000.0) == '1e+06' && string(123456.5) == '123456.5' && string(0.00001) == '1e-05' && string(-2.0) == '-2'
-(-3) == 3 && - 3 == -3 && !(!true) && -9223372036854775808 < 0
"""


@pytest.mark.parametrize("source", TRUE.strip().splitlines())
def test_standard_operators_conversions_and_size_evaluate_as_expected(source):
    assert holds(source)


@pytest.mark.parametrize(
    ("source", "value"), [("[1, 2u, 3.0, 'x', null]", [1, 2, 3.0, "x", None]), ("1.0 / 0.0", float("inf"))]
)
def test_expressions_return_the_expected_values(source, value):
    assert evaluate(source) == value


@pytest.mark.parametrize(
    ("source", "why"),
    [
        ("1 / 0", "division by zero"),
        ("1 % 0", "modulus by zero"),
        ("9223372036854775807 + 1", "integer overflow"),
        ("0u - 1u", "unsigned integer overflow"),
        ("self.name + self.replicas", "no such overload"),
        ("self.name && true", "no such overload"),
        ("int('x')", "type conversion error from 'string' to 'int'"),
        ("int(1e300)", "integer overflow"),
    ],
)
def test_failed_evaluations_report_the_reason(source, why):
    assert why in failure(source)
