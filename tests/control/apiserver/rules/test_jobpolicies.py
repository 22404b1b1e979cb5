"""Policies for failures and for success that could never apply are refused."""

import pytest

from tests.control.apiserver.resources.kinds import indexed, job, validation_errors


def failing(*rules, **spec):
    return job(podFailurePolicy={"rules": list(rules)}, **spec)


def succeeding(*rules):
    return indexed(successPolicy={"rules": list(rules)})


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (
            succeeding(),
            [
                "spec.successPolicy.rules: Required value: at least one rules must be specified when "
                "the successPolicy is specified"
            ],
        ),
        (
            succeeding({}, {"succeededIndexes": "0,5"}, {"succeededIndexes": "0-1", "succeededCount": 4}),
            [
                "spec.successPolicy.rules[0]: Required value: at least one of succeededCount or "
                "succeededIndexes must be specified",
                'spec.successPolicy.rules[1].succeededIndexes: Invalid value: "0,5": error parsing '
                'succeededIndexes: too large index: "5"',
                "spec.successPolicy.rules[2].succeededCount: Invalid value: 4: must be less than or "
                "equal to 3 (the number of specified completions)",
                "spec.successPolicy.rules[2].succeededCount: Invalid value: 4: must be less than or "
                "equal to 2 (the number of indexes in the specified succeededIndexes field)",
            ],
        ),
        (
            failing(
                {"action": "FailIndex", "onExitCodes": {"operator": "In", "values": [0, 3, 2, 2], "containerName": "z"}}
            ),
            [
                'spec.podFailurePolicy.rules[0].action: Invalid value: "FailIndex": requires the '
                "backoffLimitPerIndex to be set",
                'spec.podFailurePolicy.rules[0].onExitCodes.containerName: Invalid value: "z": must be '
                "one of the container or initContainer names in the pod template",
                "spec.podFailurePolicy.rules[0].onExitCodes.values[0]: Invalid value: 0: must not be 0 "
                "for the In operator",
                "spec.podFailurePolicy.rules[0].onExitCodes.values[3]: Duplicate value: 2",
                "spec.podFailurePolicy.rules[0].onExitCodes.values: Invalid value: [0,3,2,2]: must be ordered",
            ],
        ),
        (
            failing({"action": "Fail", "onPodConditions": [{"type": "a", "status": "Y"}], "onExitCodes": {}}, {}),
            [
                'spec.podFailurePolicy.rules[0].action: Unsupported value: "Fail": supported values: '
                '"Count", "FailIndex", "FailJob", "Ignore"',
                'spec.podFailurePolicy.rules[0].onExitCodes.operator: Required value: valid values: ["In" "NotIn"]',
                "spec.podFailurePolicy.rules[0].onExitCodes.values: Invalid value: null: "
                "at least one value is required",
                'spec.podFailurePolicy.rules[0].onPodConditions[0].status: Unsupported value: "Y": '
                'supported values: "False", "True", "Unknown"',
                "spec.podFailurePolicy.rules[0]: Invalid value: specifying both OnExitCodes and "
                "OnPodConditions is not supported",
                'spec.podFailurePolicy.rules[1].action: Required value: valid values: ["Count" '
                '"FailIndex" "FailJob" "Ignore"]',
                "spec.podFailurePolicy.rules[1]: Invalid value: specifying one of OnExitCodes and "
                "OnPodConditions is required",
            ],
        ),
    ],
)
def test_invalid_failure_and_success_policies_are_rejected(document, expected):
    assert validation_errors("Job", document) == expected
