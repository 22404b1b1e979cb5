"""Fields, keys, positions, and names that are no identifiers."""

import pytest

from tests.control.apiserver.cel.evaluation import failure, holds

TRUE = r"""
has(self.name) && !has(self.nope) && !has(self.details.c)
self.namespace == 'ns' && !has(self.__namespace__) && !has(self.x__dash__y__dot__z)
self.nothing == null
!has(self.nothing.a) && !has(self.name.a) && !self.nothing.?a.hasValue() && !self.nothing[?'a'].hasValue()
'a' in self.details && !('c' in self.details) && 80 in self.items.map(i, i.port)
self.?nope.hasValue() == false && self.?nope.?deeper.orValue('x') == 'x' && self.?name.value() == 'web-1'
self.?details.a.orValue(0) == 1 && self.items[?5].hasValue() == false && self.details[?'a'].orValue(9) == 1
"""


@pytest.mark.parametrize("source", TRUE.strip().splitlines())
def test_field_key_and_index_access_expressions_evaluate_to_true(source):
    assert holds(source)


@pytest.mark.parametrize(
    ("source", "why"),
    [
        ("self.nope", "no such key: nope"),
        ("self.details['zz']", "no such key: zz"),
        ("self.items[7]", "index out of bounds: 7"),
        ("self.replicas.items", "no such key: items"),
        ("self.nothing['a']", "no such key: a"),
        ("self.items.port", "unsupported index type 'string' in list"),
        ("self.items[0.5]", "unsupported index value 0.5 in list"),
    ],
)
def test_failed_evaluations_report_the_reason(source, why):
    assert why in failure(source)
