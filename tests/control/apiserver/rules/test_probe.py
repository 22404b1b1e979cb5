"""Probes and hooks."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, container, pod, validation_errors


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        (
            {"lifecycle": {"preStop": {"sleep": {"seconds": 60}}}},
            [
                "lifecycle.preStop.sleep: Invalid value: 60: must be non-negative and less than "
                "terminationGracePeriodSeconds (30)"
            ],
        ),
        ({"lifecycle": {"preStop": {"sleep": {"seconds": 0}}}}, []),
        (
            {"lifecycle": {"postStart": {"sleep": {"seconds": -1}}}},
            [
                "lifecycle.postStart.sleep: Invalid value: -1: must be non-negative and less than "
                "terminationGracePeriodSeconds (30)"
            ],
        ),
        (
            {"readinessProbe": {"tcpSocket": {"port": 1}, "terminationGracePeriodSeconds": 5}},
            ["readinessProbe.terminationGracePeriodSeconds: Invalid value: 5: must not be set for readinessProbes"],
        ),
        (
            {"livenessProbe": {"tcpSocket": {"port": 1}, "terminationGracePeriodSeconds": 0}},
            ["livenessProbe.terminationGracePeriodSeconds: Invalid value: 0: must be greater than 0"],
        ),
        (
            {"livenessProbe": {"httpGet": {"port": 1, "httpHeaders": [{"name": "A b", "value": "c"}]}}},
            [
                'livenessProbe.httpGet.httpHeaders: Invalid value: "A b": a valid HTTP header must '
                "consist of alphanumeric characters or '-'"
            ],
        ),
        (
            {"livenessProbe": {"httpGet": {"port": "", "scheme": "FTP"}}},
            [
                'livenessProbe.httpGet.port: Invalid value: "": must contain only alpha-numeric '
                "characters (a-z, 0-9), and hyphens (-)",
                'livenessProbe.httpGet.port: Invalid value: "": must contain at least one letter (a-z)',
                'livenessProbe.httpGet.scheme: Unsupported value: "FTP"',
            ],
        ),
        (
            {"livenessProbe": {"grpc": {"port": 0}, "periodSeconds": -1}},
            [
                "livenessProbe.grpc.port: Invalid value: 0: must be between 1 and 65535, inclusive",
                "livenessProbe.periodSeconds: Invalid value: -1: must be greater than or equal to 0",
            ],
        ),
    ],
)
def test_invalid_probes_and_hooks_are_reported(fields, expected):
    found = validation_errors("Pod", pod(container(**fields)))
    assert briefly(found, "spec.containers[0].") == expected
