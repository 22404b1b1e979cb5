"""Costs from the least to the most, which never overflow."""

from minik8s.control.apiserver.cel.cost_ranges import ANY, ONE, UNBOUNDED, CostRange, exact_range


def test_range_arithmetic_saturates_at_the_maximum():
    assert CostRange(1, 3).plus(exact_range(2)) == CostRange(3, 5)
    assert CostRange(1, 3).times(CostRange(2, 4)) == CostRange(2, 12)
    assert CostRange(1, 3).union(CostRange(2, 9)) == CostRange(1, 9)
    assert CostRange(1, 15).scaled_by(0.1) == CostRange(1, 2)
    assert ANY.plus(ONE) == CostRange(1, UNBOUNDED)
    assert ANY.times(exact_range(5)) == ANY
    assert ANY.scaled_by(2) == ANY
