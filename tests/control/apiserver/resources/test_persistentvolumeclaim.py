"""PersistentVolumeClaims: what they ask for, and what they may ask for later."""

import pytest

from tests.control.apiserver.resources.kinds import (
    KINDS,
    META,
    NAME,
    created,
    places,
    status_faults,
    update_faults,
    updated,
    validation_errors,
    warnings,
)
from tests.control.apiserver.seeds import CLAIM, seed


def test_validation_errors_match_upstream():
    assert validation_errors(
        "PersistentVolumeClaim", seed("PersistentVolumeClaim", accessModes=["Often"], resources={})
    ) == [
        'spec.accessModes: Unsupported value: "Often": supported values: "ReadOnlyMany", "ReadWriteMany", '
        '"ReadWriteOnce", "ReadWriteOncePod"',
        "spec.resources[storage]: Required value",
    ]


def test_errors_for_immutable_fields_match_upstream():
    assert update_faults(
        "PersistentVolumeClaim", seed("PersistentVolumeClaim", accessModes=["ReadOnlyMany"]) | META, CLAIM | META
    ) == [
        "spec: Forbidden: spec is immutable after creation except resources.requests and volumeAttributesClassName "
        "for bound claims"
    ]


@pytest.mark.parametrize(
    ("asked", "phase", "places"),
    [
        ("8Gi", "Bound", []),
        ("3Gi", "Bound", []),
        ("5120Mi", "Pending", []),
        ("2Gi", "Bound", ["spec.resources.requests.storage"]),
        ("8Gi", "Pending", ["spec"]),
    ],
    ids=["grows", "takes back", "says the same", "shrinks", "has no volume"],
)
def test_bound_claim_may_grow_and_undo_a_pending_expansion(asked, phase, places):
    def claim(amount):
        return {"metadata": dict(NAME), "spec": CLAIM["spec"] | {"resources": {"requests": {"storage": amount}}}}

    resource = KINDS["PersistentVolumeClaim"]
    old = created(resource.kind, claim("5Gi")) | {"status": {"phase": phase, "capacity": {"storage": "2Gi"}}}
    found = resource.validate_update(updated(resource.kind, claim(asked), old), old)
    assert [cause.field for cause in found] == places


def claim(**spec):
    asked = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return META | {"spec": asked | spec}


COPIED = {"kind": "PersistentVolumeClaim", "name": "a"}
SNAPSHOT = {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "a"}
OTHER = {"apiGroup": "a.b", "kind": "K", "name": "a"}


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({"dataSource": COPIED}, (COPIED, COPIED)),
        ({"dataSource": SNAPSHOT}, (SNAPSHOT, SNAPSHOT)),
        ({"dataSource": OTHER}, (None, None)),
        ({"dataSourceRef": OTHER}, (OTHER, OTHER)),
        ({"dataSourceRef": OTHER | {"namespace": "n"}}, (None, None)),
        ({}, (None, None)),
    ],
)
def test_data_source_and_data_source_ref_are_kept_in_sync(given, expected):
    spec = created("PersistentVolumeClaim", claim(**given))["spec"]
    assert (spec.get("dataSource"), spec.get("dataSourceRef")) == expected


def test_update_by_an_older_client_keeps_the_data_source_ref():
    old = created("PersistentVolumeClaim", claim(dataSourceRef=OTHER))
    assert updated("PersistentVolumeClaim", claim(dataSource=OTHER), old)["spec"] == old["spec"]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({"dataSource": COPIED, "dataSourceRef": SNAPSHOT}, ["spec"]),
        ({"dataSourceRef": {"kind": "K", "name": "a"}}, ["spec.dataSource", "spec.dataSourceRef"]),
        ({"volumeAttributesClassName": "A_"}, ["spec.volumeAttributesClassName"]),
        ({"accessModes": []}, ["spec.accessModes"]),
    ],
)
def test_a_claim_is_validated(spec, expected):
    assert places(validation_errors("PersistentVolumeClaim", claim(**spec))) == expected


@pytest.mark.parametrize(
    ("phase", "change", "expected"),
    [
        ("Pending", {"volumeAttributesClassName": "gold"}, ["spec"]),
        ("Bound", {"volumeAttributesClassName": "gold"}, []),
        ("Pending", {"storageClassName": "a", "volumeName": "v"}, []),
        ("Bound", {"accessModes": ["ReadOnlyMany"]}, ["spec"]),
    ],
)
def test_attributes_class_can_change_once_the_claim_is_bound(phase, change, expected):
    old = created("PersistentVolumeClaim", claim()) | {"status": {"phase": phase, "capacity": {"storage": "1Gi"}}}
    new = updated("PersistentVolumeClaim", claim(**change), old)
    assert [cause.field for cause in KINDS["PersistentVolumeClaim"].validate_update(new, old)] == expected


def test_the_status_of_a_claim_is_validated():
    status = {"capacity": {"storage": "-1"}, "allocatedResourceStatuses": {"storage": "Growing"}}
    assert places(status_faults("PersistentVolumeClaim", status, claim())) == [
        "status.allocatedResourceStatuses",
        "status.capacity[storage]",
    ]


def test_fractional_byte_storage_request_causes_a_warning():
    assert warnings(
        "PersistentVolumeClaim", {"metadata": {"name": "c"}, "spec": {"resources": {"requests": {"storage": "1m"}}}}
    ) == ['spec.resources.requests[storage]: fractional byte value "1m" is invalid, must be an integer']
