"""PersistentVolumes and StorageClasses, as kubectl shows them."""

import pytest

from minik8s.kubectl.describers.storage import storageclass, volume
from tests.kubectl.describers.pages import described


def test_volume_description_shows_claim_and_source():
    term = {"matchExpressions": [{"key": "k", "operator": "In", "values": ["a", "b"]}]}
    spec = {
        "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce", "ReadOnlyMany"], "local": {"path": "/x"},
        "claimRef": {"namespace": "n", "name": "c"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }  # fmt: skip
    shown = described(volume, {"spec": spec})
    assert {"Claim:             n/c", "Access Modes:      RWO,ROX", "    Term 0:        k in [a, b]"} <= set(shown)
    assert shown[-2:] == [
        "    Type:  LocalVolume (a persistent volume backed by local storage on a node)",
        "    Path:  /x",
    ]


def test_describe_iscsi_persistent_volume_shows_its_connection_details():
    disk = {"targetPortal": "a:3260", "iqn": "iqn.x", "lun": 0, "portals": ["b", "c"], "secretRef": {"name": "s"}}
    shown = {" ".join(line.split()) for line in described(volume, {"spec": {"iscsi": disk}})}
    assert {"TargetPortal: a:3260", "Lun: 0", "ReadOnly: false", "Portals: [b c]", "InitiatorName: <none>"} <= shown
    assert "SecretRef: &SecretReference{Name:s,Namespace:,}" in shown


@pytest.mark.parametrize(("grows", "shown"), [({}, "<unset>"), ({"allowVolumeExpansion": True}, "True")])
def test_describe_storage_class_shows_provisioner_and_parameters(grows: dict[str, bool], shown: str):
    made = {"provisioner": "x/y", "parameters": {"b": "c", "a": "d"}, "mountOptions": ["ro"], **grows}
    assert described(storageclass, made)[3:8] == [
        "Provisioner:           x/y",
        "Parameters:            a=d,b=c",
        f"AllowVolumeExpansion:  {shown}",
        "MountOptions:",
        "  ro",
    ]


def test_describe_storage_class_shows_allowed_topologies():
    zones = [{"key": "zone", "values": ["a", "b"]}, {"key": "disk", "values": ["ssd"]}]
    shown = described(storageclass, {"provisioner": "x/y", "allowedTopologies": [{"matchLabelExpressions": zones}]})
    assert [line.split() for line in shown[-3:]] == [
        ["AllowedTopologies:"],
        ["Term", "0:", "zone", "in", "[a,", "b]"],
        ["disk", "in", "[ssd]"],
    ]
