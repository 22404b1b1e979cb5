"""CSIDrivers: what they say of volumes, and how their changes are counted."""

import pytest

from tests.control.apiserver.resources.kinds import META, created, places, updated, validation_errors


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (META | {"spec": {"serviceAccountTokenInSecrets": True}}, ["spec.serviceAccountTokenInSecrets"]),
        (
            META | {"spec": {"tokenRequests": [{"audience": "a"}, {"audience": "a"}, {"expirationSeconds": 5}]}},
            ["spec.tokenRequests[1].audience", "spec.tokenRequests[2].expirationSeconds"],
        ),
    ],
)
def test_invalid_fields_are_rejected(document, expected):
    assert places(validation_errors("CSIDriver", document)) == expected


def test_csidriver_spec_change_increments_the_generation():
    old = created("CSIDriver", META | {"spec": {}})
    new = updated("CSIDriver", META | {"spec": {"podInfoOnMount": True}}, old)
    assert new["metadata"]["generation"] == 1
