"""Pods for Windows, and for Linux."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, pod, validation_errors


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"os": {"name": "macos"}}, ['os: Unsupported value: "macos"']),
        ({"os": {}}, ["os.name: Required value"]),
        (
            {"os": {"name": "linux"}, "securityContext": {"windowsOptions": {}}},
            ["securityContext.windowsOptions: Forbidden: windows options cannot be set for a linux pod"],
        ),
        (
            {"os": {"name": "windows"}, "hostPID": True, "securityContext": {"runAsUser": 1, "fsGroup": 1}},
            [
                "hostPID: Forbidden: cannot be set for a windows pod",
                "securityContext.fsGroup: Forbidden: cannot be set for a windows pod",
                "securityContext.runAsUser: Forbidden: cannot be set for a windows pod",
            ],
        ),
        (
            {"os": {"name": "windows"}, "resources": {"limits": {"cpu": "1"}}},
            ["resources: Forbidden: may not be set for a windows pod"],
        ),
        (
            {"securityContext": {"windowsOptions": {"hostProcess": True}}},
            ["hostNetwork: Invalid value: false: hostNetwork must be true if pod contains any hostProcess containers"],
        ),
    ],
)
def test_invalid_windows_options_are_reported(spec, expected):
    found = validation_errors("Pod", pod(**spec))
    assert briefly(found, "spec.") == expected
