"""PersistentVolumes: where they are, what they can do, what may change."""

import pytest

from tests.control.apiserver.resources.kinds import (
    KINDS,
    NAME,
    created,
    places,
    update_faults,
    validation_errors,
    volume,
    warnings,
)


def test_validation_errors_match_upstream():
    assert validation_errors("PersistentVolume", {"metadata": NAME}) == [
        "spec.accessModes: Required value",
        "spec.capacity: Required value",
        'spec.capacity: Unsupported value: null: supported values: "storage"',
        "spec: Required value: must specify a volume type",
    ]


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (volume(nodeAffinity={}), ["spec.nodeAffinity.required"]),
        (volume(nodeAffinity={"required": {}}), ["spec.nodeAffinity.required.nodeSelectorTerms"]),
        (
            volume(persistentVolumeReclaimPolicy="Recycle", source={"hostPath": {"path": "//"}}),
            ["spec.persistentVolumeReclaimPolicy"],
        ),
        (volume(volumeAttributesClassName=""), ["spec.volumeAttributesClassName", "spec.csi"]),
        (volume(accessModes=["ReadWriteOncePod", "ReadWriteOnce"]), ["spec.accessModes"]),
    ],
)
def test_a_volume_is_validated(document, expected):
    assert places(validation_errors("PersistentVolume", document)) == expected


ZONE = {"key": "failure-domain.beta.kubernetes.io/zone", "operator": "In", "values": ["a"]}


def affinity(**expression):
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [ZONE | expression]}]}}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({}, {"source": {"hostPath": {"path": "/b"}}}, ["spec.persistentvolumesource"]),
        ({"nodeAffinity": affinity()}, {}, ["nodeAffinity"]),
        ({}, {"nodeAffinity": affinity()}, []),
        ({"nodeAffinity": affinity()}, {"nodeAffinity": affinity(key="topology.kubernetes.io/zone")}, []),
        ({"nodeAffinity": affinity()}, {"nodeAffinity": affinity(values=["b"])}, ["nodeAffinity"]),
    ],
)
def test_volume_source_is_immutable(old, new, expected):
    assert places(update_faults("PersistentVolume", volume(**new), volume(**old))) == expected


def test_expansion_secret_may_be_added_later():
    csi = {"driver": "a.b", "volumeHandle": "v"}
    later = csi | {"controllerExpandSecretRef": {"name": "a", "namespace": "b"}}
    old, new = (volume(source={"csi": source}) for source in (csi, later))
    assert update_faults("PersistentVolume", new, old) == []
    assert places(update_faults("PersistentVolume", old, new)) == ["spec.persistentvolumesource"]


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({"phase": "Bound"}, "then"),
        ({"phase": "Released"}, "now"),
        ({"phase": "Released", "lastPhaseTransitionTime": "then"}, "now"),
        ({"phase": "Released", "lastPhaseTransitionTime": "other"}, "other"),
    ],
)
def test_last_phase_transition_time_is_updated_when_the_phase_changes(status, expected):
    old = created("PersistentVolume", volume()) | {"status": {"phase": "Bound", "lastPhaseTransitionTime": "then"}}
    new = old | {"status": status}
    KINDS["PersistentVolume"].stamp_status(new, old, "now")
    assert new["status"]["lastPhaseTransitionTime"] == expected


def test_deprecated_recycle_reclaim_policy_causes_a_warning():
    assert warnings(
        "PersistentVolume", {"metadata": {"name": "v"}, "spec": {"persistentVolumeReclaimPolicy": "Recycle"}}
    ) == [
        "spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. Instead, the "
        "recommended approach is to use dynamic provisioning."
    ]
