"""Conditions: one of each type, with a status, a time and a reason."""

from minik8s.control.apiserver.rules.conditions import validate_condition_types, validate_conditions

GOOD = {"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z", "reason": "AsExpected"}


def fields(*conditions):
    return [cause.field for cause in validate_conditions(conditions, "c")]


def test_conditions_are_validated():
    assert fields(GOOD) == []
    assert fields(GOOD, GOOD) == ["c[1].type"]
    assert fields(GOOD | {"status": "Yes", "reason": "as expected"}) == ["c[0].status", "c[0].reason"]
    assert fields(GOOD | {"observedGeneration": -1, "lastTransitionTime": None}) == [
        "c[0].observedGeneration",
        "c[0].lastTransitionTime",
    ]
    assert fields(GOOD | {"message": "x" * 32769}) == ["c[0].message"]


def test_duplicate_or_missing_condition_types_are_rejected():
    found = validate_condition_types([{"type": "a"}, {"type": "a"}, {}], "c")
    assert [cause.field for cause in found] == ["c[1].type", "c[2].type"]
