"""What expressions make, as documents."""

import pytest

from minik8s.control.apiserver.cel.errors import CelError, CostBudget
from minik8s.control.apiserver.cel.json_values import to_json
from minik8s.control.apiserver.cel.values import CelDuration, Timestamp, UInt


def test_cel_bytes_timestamps_and_durations_are_converted_to_json():
    value = {"a": [UInt(1), b"hi", None, True], "b": Timestamp(0), "c": CelDuration(1_500_000_000)}
    assert to_json(value, CostBudget(100)) == {"a": [1, "aGk=", None, True], "b": "1970-01-01T00:00:00Z", "c": "1.5s"}


@pytest.mark.parametrize("value", [{1: "a"}, [int]], ids=["a key that is no string", "a type"])
def test_value_that_json_cannot_hold_is_an_error(value):
    with pytest.raises(CelError):
        to_json(value, CostBudget(100))


def test_converting_a_long_string_to_json_exceeds_a_small_cost_budget():
    with pytest.raises(CelError):
        to_json("x" * 10_000, CostBudget(100))
