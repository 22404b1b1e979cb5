"""Containers: what they may say of themselves, beside what has a file of its own."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, container, pod, validation_errors


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"restartPolicy": "Sometimes"}, ['restartPolicy: Unsupported value: "Sometimes"']),
        (
            {"restartPolicyRules": [{"action": "Restart", "exitCodes": {"operator": "In", "values": [1]}}]},
            ["restartPolicy: Required value: must specify restartPolicy when restart rules are used"],
        ),
        (
            {
                "restartPolicy": "Never",
                "restartPolicyRules": [{"action": "Stop", "exitCodes": {"operator": "Is"}}, {"action": "Restart"}],
            },
            [
                'restartPolicyRules[0].action: Unsupported value: "Stop"',
                'restartPolicyRules[0].exitCodes.operator: Unsupported value: "Is"',
                "restartPolicyRules[1].exitCodes: Required value: must be specified",
            ],
        ),
        (
            {
                "restartPolicy": "Never",
                "restartPolicyRules": [
                    {"action": "RestartAllContainers", "exitCodes": {"operator": "NotIn", "values": [0]}}
                ],
            },
            [],
        ),
        (
            {
                "resizePolicy": [
                    {"resourceName": "disk", "restartPolicy": "Now"},
                    {"resourceName": "cpu", "restartPolicy": "NotRequired"},
                    {"resourceName": "cpu", "restartPolicy": "NotRequired"},
                ]
            },
            [
                'resizePolicy: Unsupported value: "disk"',
                'resizePolicy: Unsupported value: "Now"',
                'resizePolicy[2]: Duplicate value: "cpu"',
            ],
        ),
        ({"terminationMessagePolicy": "Log"}, ['terminationMessagePolicy: Unsupported value: "Log"']),
        ({"imagePullPolicy": "Often"}, ['imagePullPolicy: Unsupported value: "Often"']),
        ({"image": " nginx "}, ['image: Invalid value: " nginx ": must not have leading or trailing whitespace']),
    ],
)
def test_invalid_container_fields_are_reported(fields, expected):
    found = validation_errors("Pod", pod(container(**fields)))
    assert briefly(found, "spec.containers[0].") == expected
