"""PodDisruptionBudgets: one of two numbers, and the status that follows."""

from tests.control.apiserver.resources.kinds import KINDS, NAME, status_update_faults, validation_errors
from tests.control.apiserver.seeds import SEEDS


def test_validation_errors_match_upstream():
    assert validation_errors(
        "PodDisruptionBudget", {"metadata": NAME, "spec": {"minAvailable": 1, "maxUnavailable": 1}}
    ) == [
        'spec: Invalid value: {"minAvailable":1,"maxUnavailable":1}: minAvailable and maxUnavailable cannot be both set'
    ]


def test_status_always_has_its_counters():
    status = {"status": {"expectedPods": 2}}
    KINDS["PodDisruptionBudget"].default_status(status, {})
    assert status["status"] == {"expectedPods": 2, "currentHealthy": 0, "desiredHealthy": 0, "disruptionsAllowed": 0}


def test_status_validation_errors_match_upstream():
    assert status_update_faults(
        "PodDisruptionBudget",
        SEEDS["PodDisruptionBudget"],
        {"expectedPods": -1, "conditions": [{"type": "a", "status": "Yes", "reason": "it is"}]},
        {},
    ) == [
        'status.conditions[0].status: Unsupported value: "Yes": supported values: "False", "True", "Unknown"',
        "status.conditions[0].lastTransitionTime: Required value",
        'status.conditions[0].reason: Invalid value: "it is": a condition reason must start with alphabetic '
        "character, optionally followed by a string of alphanumeric characters or '_,:', and must end with an "
        "alphanumeric character or '_' (e.g. 'my_name',  or 'MY_NAME',  or 'MyName',  or 'ReasonA,ReasonB',  "
        "or 'ReasonA:ReasonB', regex used for validation is '[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?')",
        "status.expectedPods: Invalid value: -1: must be greater than or equal to 0",
    ]
