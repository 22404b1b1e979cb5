"""Storage that volumes name directly."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, pod, validation_errors


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        (
            {"awsElasticBlockStore": {"partition": 256}},
            [
                "awsElasticBlockStore.volumeID: Required value",
                "awsElasticBlockStore.partition: Invalid value: 256: must be between 1 and 255, inclusive",
            ],
        ),
        (
            {"azureDisk": {"diskName": "a", "diskURI": "b", "kind": "Managed", "cachingMode": "Some"}},
            ['azureDisk.cachingMode: Unsupported value: "Some"', 'azureDisk.diskURI: Unsupported value: "b"'],
        ),
        ({"azureFile": {}}, ["azureFile.secretName: Required value", "azureFile.shareName: Required value"]),
        ({"cephfs": {}}, ["cephfs.monitors: Required value"]),
        ({"cinder": {"secretRef": {}}}, ["cinder.volumeID: Required value", "cinder.secretRef.name: Required value"]),
        (
            {"csi": {"driver": "a_b", "nodePublishSecretRef": {"name": "A"}}},
            [
                'csi.driver: Invalid value: "a_b": a lowercase RFC 1123 subdomain must consist of '
                "lower case alphanumeric characters, '-' or '.', and must start and end with an "
                "alphanumeric character",
                'csi.name: Invalid value: "A": a lowercase RFC 1123 subdomain must consist of lower '
                "case alphanumeric characters, '-' or '.', and must start and end with an "
                "alphanumeric character",
            ],
        ),
        ({"csi": {}}, ["csi.driver: Required value"]),
        ({"fc": {}}, ["fc.targetWWNs: Required value: must specify either targetWWNs or wwids, but not both"]),
        (
            {"fc": {"targetWWNs": ["a"], "wwids": ["b"]}},
            [
                'fc.targetWWNs: Invalid value: ["a"]: targetWWNs and wwids can not be specified simultaneously',
                "fc.lun: Required value: lun is required if targetWWNs is specified",
            ],
        ),
        (
            {"fc": {"targetWWNs": ["a"], "lun": 300}},
            ["fc.lun: Invalid value: 300: must be between 0 and 255, inclusive"],
        ),
        (
            {"flexVolume": {"options": {"kubernetes.io/a": "b"}}},
            [
                "flexVolume.driver: Required value",
                'flexVolume.options[kubernetes.io/a]: Invalid value: "kubernetes.io/a": '
                "kubernetes.io and k8s.io namespaces are reserved",
            ],
        ),
        ({"flocker": {}}, ["flocker: Required value: one of datasetName and datasetUUID is required"]),
        (
            {"flocker": {"datasetName": "a/b", "datasetUUID": "c"}},
            [
                'flocker: Invalid value: "resource": datasetName and datasetUUID can not be specified simultaneously',
                "flocker.datasetName: Invalid value: \"a/b\": must not contain '/'",
            ],
        ),
        (
            {"gcePersistentDisk": {"partition": -1}},
            [
                "persistentDisk.pdName: Required value",
                "persistentDisk.partition: Invalid value: -1: must be between 1 and 255, inclusive",
            ],
        ),
        (
            {"gitRepo": {"directory": "../a"}},
            ["gitRepo.repository: Required value", "gitRepo.directory: Invalid value: \"../a\": must not contain '..'"],
        ),
        ({"glusterfs": {}}, ["glusterfs.endpoints: Required value", "glusterfs.path: Required value"]),
        (
            {"iscsi": {"targetPortal": "a", "iqn": "iqn.foo", "lun": 0}},
            ['iscsi.iqn: Invalid value: "iqn.foo": must be valid format'],
        ),
        (
            {
                "iscsi": {
                    "targetPortal": "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa",
                    "iqn": "foo",
                    "lun": 999,
                    "chapAuthSession": True,
                    "initiatorName": "eui.1",
                }
            },
            [
                'iscsi.iqn: Invalid value: "foo": must be valid format starting with iqn, eui, or naa',
                "iscsi.lun: Invalid value: 999: must be between 0 and 255, inclusive",
                "iscsi.secretRef: Required value",
                'iscsi.initiatorname: Invalid value: "eui.1": must be valid format',
                'name: Invalid value: "v": Total length of <volume name>:<iscsi.targetPortal> must '
                "be under 64 characters if iscsi.initiatorName is specified.",
            ],
        ),
        (
            {"nfs": {"path": "a"}},
            ["nfs.server: Required value", 'nfs.path: Invalid value: "a": must be an absolute path'],
        ),
        ({"photonPersistentDisk": {}}, ["photonPersistentDisk.pdID: Required value"]),
        ({"portworxVolume": {}}, ["portworxVolume.volumeID: Required value"]),
        (
            {"quobyte": {"registry": "a"}},
            [
                'quobyte.registry: Invalid value: "a": must be a host:port pair or multiple pairs separated by commas',
                "quobyte.volume: Required value",
            ],
        ),
        (
            {"quobyte": {}},
            [
                "quobyte.registry: Required value: must be a host:port pair or multiple pairs separated by commas",
                "quobyte.volume: Required value",
            ],
        ),
        ({"rbd": {}}, ["rbd.monitors: Required value", "rbd.image: Required value"]),
        (
            {"scaleIO": {}},
            ["scaleIO.gateway: Required value", "scaleIO.system: Required value", "scaleIO.volumeName: Required value"],
        ),
        (
            {"storageos": {"volumeName": "A", "secretRef": {}}},
            [
                'storageos.volumeName: Invalid value: "A": a lowercase RFC 1123 label must consist '
                "of lower case alphanumeric characters or '-', and must start and end with an "
                "alphanumeric character",
                "storageos.secretRef.name: Required value",
            ],
        ),
        ({"vsphereVolume": {}}, ["vsphereVolume.volumePath: Required value"]),
        (
            {
                "nfs": {"server": "a", "path": "/"},
                "rbd": {"monitors": ["a"], "image": "b"},
                "cephfs": {"monitors": ["a"]},
            },
            [
                "rbd: Forbidden: may not specify more than 1 volume type",
                "cephFS: Forbidden: may not specify more than 1 volume type",
            ],
        ),
    ],
)
def test_missing_volume_source_fields_are_reported(source, expected):
    found = validation_errors("Pod", pod(volumes=[{"name": "v", **source}]))
    assert briefly(found, "spec.volumes[0].") == expected
