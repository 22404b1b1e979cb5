"""Seats of levels."""

import pytest

from minik8s.control.apiserver.fairness.defaults import LEVELS
from minik8s.control.apiserver.fairness.seat_demand import SeatDemandTracker
from minik8s.control.apiserver.fairness.seat_shares import (
    SeatBounds,
    SeatDemand,
    allocate_seats,
    divide_seats,
    seat_bounds_by_level,
)

SPECS = {name: level["spec"] for name, level in LEVELS.items()}


def test_default_levels_have_the_same_seats_as_in_kube_apiserver():
    found = seat_bounds_by_level(SPECS, 600)
    assert {name: each[:2] for name, each in found.items()} == {
        "exempt": (0, 0),
        "catch-all": (13, 13),
        "system": (74, 50),
        "node-high": (98, 73),
        "leader-election": (25, 25),
        "workload-high": (98, 49),
        "workload-low": (245, 24),
        "global-default": (49, 24),
    }
    assert found["global-default"].most == 649


def test_borrowing_limit_percent_caps_the_seats_of_a_priority_level():
    spec = {"type": "Limited", "limited": {"nominalConcurrencyShares": 1, "borrowingLimitPercent": 50}}
    assert seat_bounds_by_level({"a": spec, "b": spec}, 20)["a"] == SeatBounds(10, 10, 15)


@pytest.mark.parametrize(
    ("wishes", "given"),
    [
        ([SeatDemand(0, 10, 100), SeatDemand(0, 30, 100)], [10, 30]),
        ([SeatDemand(0, 1, 100), SeatDemand(0, 3, 100)], [10, 30]),
        ([SeatDemand(20, 20, 100), SeatDemand(0, 60, 100)], [20, 20]),
        ([SeatDemand(0, 30, 5), SeatDemand(0, 10, 100)], [5, 35]),
        ([SeatDemand(0, 0, 100), SeatDemand(0, 0, 100)], [20, 20]),
    ],
)
def test_seats_are_divided_by_demand_within_bounds(wishes, given):
    assert divide_seats(40, wishes) == pytest.approx(given)


def test_unused_seats_are_lent_to_busy_levels():
    bounds = seat_bounds_by_level(SPECS, 600)
    demands = {name: SeatDemandTracker() for name in bounds}
    demands["global-default"].add(400, 0)
    for demand in demands.values():
        demand.update_period_statistics(10)
    limits = allocate_seats(bounds, demands, "exempt")
    assert limits["global-default"] > 300
    assert all(limits[name] >= bounds[name].least for name in bounds)


def test_exempt_requests_reduce_the_lendable_seats():
    bounds = seat_bounds_by_level(SPECS, 600)
    demands = {name: SeatDemandTracker() for name in bounds}
    demands["exempt"].add(590, 0)
    demands["exempt"].update_period_statistics(10)
    limits = allocate_seats(bounds, demands, "exempt")
    assert limits == {name: each.least for name, each in bounds.items()} | {"exempt": 590}


def test_seat_demand_statistics_are_time_weighted_and_smoothed():
    demand = SeatDemandTracker()
    demand.add(4, 0)
    demand.add(-4, 5)
    demand.update_period_statistics(10)
    assert (demand.highest, demand.average, demand.deviation, demand.smoothed) == (4, 2, 2, 4)
    demand.update_period_statistics(20)
    assert (demand.highest, demand.average) == (0, 0) and 3.9 < demand.smoothed < 4
