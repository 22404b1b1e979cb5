"""Mounts and block devices of containers."""

import pytest

from tests.control.apiserver.resources.kinds import briefly, container, pod, validation_errors

VOLUMES = [{"name": "v", "emptyDir": {}}, {"name": "p", "persistentVolumeClaim": {"claimName": "p"}}]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        (
            {
                "volumeMounts": [
                    {"name": "v", "mountPath": "/a", "subPath": "/b"},
                    {"name": "v", "mountPath": "/b", "subPathExpr": "../c"},
                ]
            },
            [
                'volumeMounts.subPath: Invalid value: "/b": must be a relative path',
                "volumeMounts.subPathExpr: Invalid value: \"../c\": must not contain '..'",
            ],
        ),
        (
            {"volumeMounts": [{"name": "v", "mountPath": "/a", "subPath": "b", "subPathExpr": "c"}]},
            ['volumeMounts[0].subPathExpr: Invalid value: "c": subPathExpr and subPath are mutually exclusive'],
        ),
        (
            {"volumeMounts": [{"name": "v", "mountPath": "/a", "mountPropagation": "Bidirectional"}]},
            [
                "volumeMounts.mountPropagation: Forbidden: Bidirectional mount propagation is "
                "available only to privileged containers"
            ],
        ),
        (
            {
                "volumeMounts": [{"name": "v", "mountPath": "/a", "mountPropagation": "Bidirectional"}],
                "securityContext": {"privileged": True},
            },
            [],
        ),
        (
            {"volumeMounts": [{"name": "v", "mountPath": "/a", "mountPropagation": "Both"}]},
            ['volumeMounts.mountPropagation: Unsupported value: "Both"'],
        ),
        (
            {"volumeMounts": [{"name": "v", "mountPath": "/a", "recursiveReadOnly": "Enabled"}]},
            ["volumeMounts.recursiveReadOnly: Forbidden: may only be specified when readOnly is true"],
        ),
        (
            {
                "volumeMounts": [
                    {
                        "name": "v",
                        "mountPath": "/a",
                        "readOnly": True,
                        "recursiveReadOnly": "IfPossible",
                        "mountPropagation": "HostToContainer",
                    }
                ]
            },
            [
                "volumeMounts.recursiveReadOnly: Forbidden: may only be specified when "
                "mountPropagation is None or not specified"
            ],
        ),
        (
            {"volumeMounts": [{"name": "v", "mountPath": "/a", "recursiveReadOnly": "Yes"}]},
            ['volumeMounts.recursiveReadOnly: Unsupported value: "Yes"'],
        ),
        (
            {"volumeMounts": [{"name": "p", "mountPath": "/a"}], "volumeDevices": [{"name": "p", "devicePath": "/a"}]},
            [
                'volumeMounts[0].name: Invalid value: "p": must not already exist in volumeDevices',
                'volumeMounts[0].mountPath: Invalid value: "/a": must not already exist as a path in volumeDevices',
                'volumeDevices[0].name: Invalid value: "p": must not already exist in volumeMounts',
                'volumeDevices[0].devicePath: Invalid value: "/a": must not already exist as a path in volumeMounts',
            ],
        ),
        (
            {
                "volumeDevices": [
                    {"name": "v", "devicePath": "/dev/../a"},
                    {"name": "w", "devicePath": ""},
                    {"devicePath": "/b"},
                ]
            },
            [
                'volumeDevices[0].name: Invalid value: "v": can only use volume source type of '
                "PersistentVolumeClaim or Ephemeral for block mode",
                "volumeDevices[0].devicePath: Invalid value: \"/dev/../a\": can not contain backsteps ('..')",
                'volumeDevices[1].name: Not found: "w"',
                "volumeDevices[1].devicePath: Required value",
                "volumeDevices[2].name: Required value",
                'volumeDevices[2].name: Not found: ""',
            ],
        ),
        ({"volumeDevices": [{"name": "p", "devicePath": "/dev/a"}]}, []),
    ],
)
def test_invalid_volume_mounts_are_reported(fields, expected):
    found = validation_errors("Pod", pod(container(**fields), volumes=VOLUMES))
    assert briefly(found, "spec.containers[0].") == expected
