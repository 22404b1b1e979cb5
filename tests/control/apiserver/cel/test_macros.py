"""Macros: bodies that run once per element."""

import pytest

from tests.control.apiserver.cel.evaluation import error_message, holds, holds_if_stored

TRUE = r"""
self.items.all(i, i.port > 0) && !self.items.exists(i, i.name == 'c')
self.items.exists_one(i, i.port == 443)
self.items.map(i, i.name) == ['a', 'b']
self.items.map(i, i.port > 100, i.name) == ['b']
self.items.filter(i, i.name == 'a').size() == 1
size(self.items.filter(i, i.name == 'a')) == 1
self.details.all(k, self.details[k] > 0)
self.details.map(k, k) == ['a', 'b']
[1, 0].exists(x, 1 / x == 1) && ![0, 1].all(x, 1 / x == 2)
optional.of([1]).optFlatMap(l, l[?0]).value() == 1
[1, 2].all(i, v, v == i + 1) && {'a': 1}.exists(k, v, k == 'a' && v == 1)
[1, 2].transformList(i, v, i + v) == [1, 3]
{'a': 1}.transformMap(k, v, v + 1) == {'a': 2} && {'a': 'b'}.transformMapEntry(k, v, {v: k}) == {'b': 'a'}
[1].exists(x, [2].exists(x, x == 2) && x == 1)
!self.items.exists(i, i.name.startsWith('z')) && self.name.endsWith('1') && self.name.contains('eb')
self.?name.optMap(n, n + '!').orValue('') == 'web-1!' && optional.ofNonZeroValue('').or(optional.of('a')).value() == 'a'
[3, 1, 2].sort() == [1, 2, 3] && ['bb', 'a'].sortBy(x, size(x)) == ['a', 'bb'] && [].sort() == []
{'a': 1}.exists_one(k, v, v == 1) && [1, 1].exists_one(i, v, i == v)
"""


@pytest.mark.parametrize("source", TRUE.strip().splitlines())
def test_cel_macros_return_the_expected_results(source):
    assert holds(source)


@pytest.mark.parametrize(
    "source",
    [
        "optional.ofNonZeroValue('').or(optional.of(1)).value() == 1",
        "cel.bind(n, self.name, n + n) == 'web-1web-1'",
        "[1].existsOne(x, x == 1)",
    ],
)
def test_stored_expressions_may_use_functions_that_new_ones_may_not(source):
    assert holds_if_stored(source)


@pytest.mark.parametrize(
    ("source", "message", "position"),
    [
        ("has(self)", "invalid argument to has() macro", 4),
        ("self.all(1, true)", "argument must be a simple name", 9),
        ("'x'.all(y, true)", "cannot be range of a comprehension", 0),
    ],
)
def test_invalid_expressions_fail_at_compile_time(source, message, position):
    found = error_message(source)
    assert message in found.message
    assert found.position == position
