"""How requests may consume the capacity of a shared device."""

import pytest

from tests.control.apiserver.resources.devices import offer
from tests.control.apiserver.resources.kinds import briefly, validation_errors

RANGE = {"min": "1Gi", "max": "4Gi", "step": "1Gi"}


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        ({}, []),
        ({"default": "1Gi", "validValues": ["1Gi", "2Gi"]}, []),
        ({"default": "2Gi", "validRange": RANGE}, []),
        (
            {"default": "1Gi", "validValues": ["1Gi"], "validRange": RANGE},
            [
                ': Forbidden: exactly one policy can be specified, cannot specify "validValues" and "validRange" at '
                "the same time"
            ],
        ),
        ({"validValues": ["1Gi"]}, [".default: Required value: required when validValues is defined"]),
        ({"validRange": RANGE}, [".default: Required value: required when validRange is defined"]),
        (
            {"default": "3Gi", "validValues": ["9Gi", "1Gi"]},
            [
                '.validValues[1]: Invalid value: "1Gi": values must be sorted in ascending order',
                '.validValues[0]: Invalid value: "9Gi": option is larger than capacity value: 8Gi',
                '.validValues: Invalid value: "3Gi": default value is not valid according to the requestPolicy',
            ],
        ),
        (
            {"default": "1Gi", "validRange": {"step": "1Gi"}},
            [".validRange.min: Required value: required when validRange is defined"],
        ),
        (
            {"default": "1Gi", "validRange": {"min": "1Gi", "step": "0"}},
            ['.validRange.step: Invalid value: "0": must be greater than zero'],
        ),
        (
            {"default": "5Gi", "validRange": {"min": "2Gi", "max": "4Gi", "step": "2Gi"}},
            [
                '.validRange.max: Invalid value: "5Gi": default is more than max: 4Gi',
                '.validRange.step: Invalid value: "5Gi": value is not a multiple of a given step (2Gi) from (2Gi)',
            ],
        ),
        (
            {"default": "1Gi", "validRange": {"min": "1Gi", "step": "8Gi"}},
            ['.validRange.step: Invalid value: "8Gi": one step 9Gi is larger than capacity value: 8Gi'],
        ),
    ],
)
def test_device_capacity_request_policy_default_values_and_range_are_validated(policy, expected):
    device = {"allowMultipleAllocations": True, "capacity": {"m": {"value": "8Gi", "requestPolicy": policy}}}
    path = "spec.devices[0].capacity[m].requestPolicy"
    assert briefly(validation_errors("ResourceSlice", offer(device)), path) == expected
