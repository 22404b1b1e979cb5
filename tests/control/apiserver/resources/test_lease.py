"""Leases: their numbers, and fields of features that are off."""

import pytest

from tests.control.apiserver.resources.kinds import META, NAME, created, validation_errors


def test_validation_errors_match_upstream():
    assert validation_errors(
        "Lease", {"metadata": NAME, "spec": {"leaseDurationSeconds": 0, "leaseTransitions": -1}}
    ) == [
        "spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0",
        "spec.leaseTransitions: Invalid value: -1: must be greater than or equal to 0",
    ]


@pytest.mark.parametrize(
    ("given", "kept"),
    [
        ({"holderIdentity": "a", "strategy": "OldestEmulationVersion"}, {"holderIdentity": "a"}),
        ({"holderIdentity": "a", "preferredHolder": "b"}, {"holderIdentity": "a"}),
    ],
)
def test_feature_gated_lease_strategy_and_preferred_holder_are_dropped(given, kept):
    assert created("Lease", META | {"spec": given})["spec"] == kept
