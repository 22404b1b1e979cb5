"""Where a PersistentVolume is: in one place."""

import pytest

from tests.control.apiserver.resources.kinds import places, validation_errors, volume


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ({}, [""]),
        ({"local": {"path": "/a"}}, [".nodeAffinity"]),
        ({"csi": {"driver": "a.b"}}, [".csi.volumeHandle"]),
        (
            {"csi": {"driver": "a.b", "volumeHandle": "v", "nodePublishSecretRef": {"name": "A_"}}},
            [".csi.nodePublishSecretRef.name", ".csi.nodePublishSecretRef.namespace"],
        ),
        ({"nfs": {"path": "/"}}, [".nfs.server"]),
        ({"hostPath": {"path": ""}}, [".hostPath.path"]),
        ({"hostPath": {"path": "/a"}, "rbd": {}}, [".rbd"]),
        ({"gcePersistentDisk": {"partition": 300}}, [".persistentDisk.pdName", ".persistentDisk.partition"]),
        ({"iscsi": {"targetPortal": "a", "iqn": "foo", "lun": 300}}, [".iscsi.iqn", ".iscsi.lun"]),
        ({"iscsi": {"targetPortal": "a", "iqn": "iqn.2001-04.com.example:x", "lun": 0}}, []),
        ({"fc": {"targetWWNs": ["a"]}}, [".fc.lun"]),
        ({"flexVolume": {"driver": "a/b", "options": {"k8s.io/a": "b"}}}, [".flexVolume.options[k8s.io/a]"]),
        ({"flocker": {"datasetName": "a/b", "datasetUUID": "c"}}, [".flocker", ".flocker.datasetName"]),
        (
            {"azureDisk": {"diskName": "a", "diskURI": "b", "cachingMode": "x"}},
            [".azureDisk.cachingMode", ".azureDisk.diskURI"],
        ),
        ({"glusterfs": {"endpoints": "a", "path": "b", "endpointsNamespace": ""}}, [".glusterfs.endpointsNamespace"]),
        ({"quobyte": {"registry": "a", "volume": "b"}}, [".quobyte.registry"]),
        ({"cinder": {"volumeID": "a", "secretRef": {}}}, [".cinder.secretRef.name", ".cinder.secretRef.namespace"]),
    ],
    ids=str,
)
def test_persistent_volume_source_is_validated(source, expected):
    assert places(validation_errors("PersistentVolume", volume(source=source))) == [
        f"spec{place}" for place in expected
    ]
