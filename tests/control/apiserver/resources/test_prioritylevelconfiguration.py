"""PriorityLevelConfigurations: shares and queues."""

import pytest

from tests.control.apiserver.resources.kinds import NAME, validation_errors


def level(**limited):
    return {"metadata": NAME, "spec": {"type": "Limited", "limited": limited}}


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (level(limitResponse={"type": "Queue", "queuing": {}}), []),
        (
            level(
                limitResponse={"type": "Queue"},
                lendablePercent=101,
                nominalConcurrencyShares=-1,
                borrowingLimitPercent=-1,
            ),
            [
                "spec.limited.nominalConcurrencyShares: Invalid value: -1: must be a non-negative integer",
                "spec.limited.lendablePercent: Invalid value: 101: must be between 0 and 100, inclusive",
                "spec.limited.limitResponse.queuing: Required value: must not be empty if "
                "limited.limitResponse.type is Limited",
                "spec.limited.borrowingLimitPercent: Invalid value: -1: if specified, must be a non-negative integer",
            ],
        ),
        (
            level(limitResponse={"type": "Queue", "queuing": {"handSize": 9, "queues": 8, "queueLengthLimit": -1}}),
            [
                "spec.limited.limitResponse.queuing.queueLengthLimit: Invalid value: -1: must be positive",
                "spec.limited.limitResponse.queuing.handSize: Invalid value: 9: should not be greater than queues (8)",
            ],
        ),
        (
            level(limitResponse={"type": "Queue", "queuing": {"handSize": 20, "queues": 64}}),
            [
                "spec.limited.limitResponse.queuing.handSize: Invalid value: 20: required entropy bits "
                "of deckSize 64 and handSize 20 should not be greater than 60"
            ],
        ),
        (
            {"metadata": NAME, "spec": {"type": "Exempt", "limited": {}}},
            [
                "spec.type: Invalid value: \"Exempt\": must be 'Exempt' if and only if `name` is 'exempt'",
                "spec.limited: Forbidden: must be nil if the type is not Limited",
            ],
        ),
    ],
)
def test_flow_control_fields_are_validated(document, expected):
    assert validation_errors("PriorityLevelConfiguration", document) == expected
