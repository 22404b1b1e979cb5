"""What containers ask for."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, container, pod, validation_errors

CLAIMS = [{"name": name, "resourceClaimName": name} for name in ("a", "b")]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        (
            {"resources": {"requests": {"requests.x/foo": "1"}}},
            [
                'resources.requests[requests.x/foo]: Invalid value: "requests.x/foo": doesn\'t '
                "follow extended resource name standard",
                "resources.limits: Required value: Limit must be set for non overcommitable resources",
            ],
        ),
        (
            {"resources": {"requests": {"a.com/gpu": "1500m"}, "limits": {"a.com/gpu": "1500m"}}},
            [
                'resources.limits[a.com/gpu]: Invalid value: "1500m": must be an integer',
                'resources.requests[a.com/gpu]: Invalid value: "1500m": must be an integer',
            ],
        ),
        (
            {"resources": {"requests": {"cpus": "1"}}},
            [
                'resources.requests[cpus]: Invalid value: "cpus": must be a standard resource type or fully qualified',
                'resources.requests[cpus]: Invalid value: "cpus": must be a standard resource for containers',
            ],
        ),
        (
            {"resources": {"requests": {"pods": "1"}}},
            ['resources.requests[pods]: Invalid value: "pods": must be a standard resource for containers'],
        ),
        (
            {"resources": {"requests": {"a b": "1"}}},
            [
                'resources.requests[a b]: Invalid value: "a b": name part must consist of '
                "alphanumeric characters, '-', '_' or '.', and must start and end with an "
                "alphanumeric character",
                'resources.requests[a b]: Invalid value: "a b": must be a standard resource for containers',
            ],
        ),
        (
            {"resources": {"limits": {"hugepages-2Mi": "3Mi", "cpu": "1"}}},
            [
                'resources.limits[hugepages-2Mi]: Invalid value: "3Mi": 3Mi is not positive integer '
                "multiple of hugepages-2Mi",
                'resources.requests[hugepages-2Mi]: Invalid value: "3Mi": 3Mi is not positive '
                "integer multiple of hugepages-2Mi",
            ],
        ),
        (
            {"resources": {"limits": {"hugepages-foo": "2Mi", "cpu": "1"}}},
            [
                'resources.limits[hugepages-foo]: Invalid value: "2Mi": 2Mi is not positive integer '
                "multiple of hugepages-foo",
                'resources.requests[hugepages-foo]: Invalid value: "2Mi": 2Mi is not positive '
                "integer multiple of hugepages-foo",
            ],
        ),
        (
            {"resources": {"claims": [{"name": "gpu"}]}},
            ['resources.claims[0]: Not found: "gpu": must be one of the names in pod.spec.resourceClaims: a, b'],
        ),
        (
            {
                "resources": {
                    "claims": [
                        {"name": "a"},
                        {"name": "a", "request": "B"},
                        {"name": "b", "request": "c"},
                        {"name": "b"},
                        {},
                    ]
                }
            },
            [
                'resources.claims[1]: Duplicate value: "a"',
                'resources.claims[3]: Duplicate value: "b"',
                "resources.claims[4]: Required value",
            ],
        ),
    ],
)
def test_invalid_resource_requirements_are_reported(fields, expected):
    found = validation_errors("Pod", pod(container(**fields), resourceClaims=CLAIMS))
    assert briefly(found, "spec.containers[0].") == expected
