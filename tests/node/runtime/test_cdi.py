"""Devices that drivers describe by CDI specifications."""

import json
from pathlib import Path

import pytest

from minik8s.node.kubelet.volumes.node_files import NodeFiles
from minik8s.node.runtime.cdi import (
    DeviceNode,
    OciContainerEdits,
    config_with_cdi_devices,
    oci_edits,
    read_specs,
    spec_directories,
)
from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.node.runtime.engines.oci import users
from minik8s.node.runtime.engines.oci.devices import container_devices
from minik8s.node.runtime.engines.oci.mounts import OciSpecMounts, render_mounts, with_cdi_edits
from minik8s.node.runtime.engines.oci.spec import ContainerIsolation, HostFeatures, render_spec
from minik8s.node.runtime.engines.process import reject_cdi_hooks_and_mounts
from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images.image import ImageConfig
from minik8s.wire.cri import api_pb2 as cri

SPEC = {
    "cdiVersion": "0.6.0",
    "kind": "example.com/gpu",
    "containerEdits": {
        "env": ["DRIVER=1.0"],
        "mounts": [{"hostPath": "/lib/gpu", "containerPath": "/gpu", "options": ["ro"]}],
        "hooks": [{"hookName": "createContainer", "path": "/bin/links", "args": ["links", "/gpu"]}],
        "additionalGids": [0, 44],
        "deviceNodes": [{"path": "/dev/control", "type": "c", "major": 195, "minor": 255, "fileMode": 0o660}],
    },
    "devices": [
        {
            "name": str(number),
            "containerEdits": {"env": [f"GPU_{number}=yes"], "deviceNodes": [{"path": f"/dev/gpu{number}"}]},
        }
        for number in range(2)
    ]
    + [{"name": "hooked", "containerEdits": {"hooks": [{"hookName": "never", "path": "/bin/true"}]}}],
}


def container(*devices):
    return cri.ContainerConfig(CDI_devices=[cri.CDIDevice(name=f"example.com/gpu={name}") for name in devices])


def test_cdi_devices_add_env_mounts_and_device_nodes_to_the_container(tmp_path):
    (tmp_path / "gpu.json").write_text(json.dumps(SPEC))
    (tmp_path / "notes.txt").write_text("not a specification")
    (tmp_path / "broken.yaml").write_text("devices: [")
    (tmp_path / "deleted.json").symlink_to("nowhere")
    specs = read_specs([tmp_path, tmp_path / "missing"])
    config = config_with_cdi_devices(container("0", "1"), specs)
    assert oci_edits(config, specs).device_nodes == [DeviceNode("/dev/control", "c", 195, 255, 0o660)]
    assert oci_edits(config, specs).hooks == {"createContainer": [{"path": "/bin/links", "args": ["links", "/gpu"]}]}
    assert config.linux.security_context.supplemental_groups == [44]
    assert {each.key: each.value for each in config.envs} == {"DRIVER": b"1.0", "GPU_0": b"yes", "GPU_1": b"yes"}
    assert [(each.container_path, each.host_path, each.readonly) for each in config.mounts] == [
        ("/gpu", "/lib/gpu", True)
    ]
    assert [(each.container_path, each.permissions) for each in config.devices] == [
        ("/dev/gpu0", "rwm"),
        ("/dev/gpu1", "rwm"),
    ]


@pytest.mark.parametrize(
    ("device", "message"), [("9", "unresolvable CDI devices example.com/gpu=9"), ("hooked", "invalid hook name .never")]
)
def test_container_with_an_unresolvable_cdi_device_is_rejected(tmp_path, device, message):
    (tmp_path / "gpu.yaml").write_text(json.dumps(SPEC))
    with pytest.raises(CriCallError, match=message):
        oci_edits(container(device), read_specs([tmp_path]))


def test_process_engine_rejects_cdi_hooks(tmp_path):
    bundle = EngineContainerSpec(
        "c1",
        tmp_path,
        container("0"),
        "s1",
        cri.PodSandboxConfig(),
        edits=OciContainerEdits({"poststop": [{"path": "/a"}]}),
    )
    with pytest.raises(CriCallError, match="cannot run hooks"):
        reject_cdi_hooks_and_mounts(bundle)


def specs_with(**edits):
    return {"example.com/gpu=0": [edits]}


def test_mounts_keep_their_type_and_options(tmp_path):
    bind = {"hostPath": "/lib/gpu", "containerPath": "/gpu/lib", "options": ["ro", "nosuid", "nodev", "bind", "rslave"]}
    memory = {"hostPath": "tmpfs", "containerPath": "/gpu", "type": "tmpfs", "options": ["size=1m"]}
    specs = specs_with(mounts=[bind, memory])
    config, edits = config_with_cdi_devices(container("0"), specs), oci_edits(container("0"), specs)
    mounts = with_cdi_edits(render_mounts(config.mounts, {}, is_privileged=False, is_readonly=False), edits)
    assert [(each["type"], each["options"]) for each in mounts.entries if each["destination"].startswith("/gpu")] == [
        ("tmpfs", ["size=1m"]),
        ("bind", ["rbind", "rslave", "ro", "nosuid", "nodev"]),
    ]
    with pytest.raises(CriCallError, match="cannot mount a tmpfs"):
        reject_cdi_hooks_and_mounts(
            EngineContainerSpec("c1", tmp_path, config, "s1", cri.PodSandboxConfig(), edits=edits)
        )


def test_network_devices_are_refused():
    with pytest.raises(CriCallError, match="does not support netDevices"):
        config_with_cdi_devices(container("0"), specs_with(netDevices=[{"hostInterfaceName": "eth1", "name": "net1"}]))


def test_cdi_annotation_injects_the_named_device():
    config = cri.ContainerConfig(annotations={"cdi.k8s.io/plugin": "example.com/gpu=0", "other": "example.com/gpu=1"})
    assert [each.key for each in config_with_cdi_devices(config, specs_with(env=["GPU=0"])).envs] == ["GPU"]


def test_cdi_device_defined_twice_in_one_directory_is_unavailable(tmp_path):
    for name, devices in (
        ("a/1.json", SPEC["devices"]),
        ("a/2.json", SPEC["devices"][:2]),
        ("b/1.json", SPEC["devices"][:1]),
    ):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(json.dumps(SPEC | {"devices": devices}))
    assert read_specs([tmp_path / "a", tmp_path / "b"]).keys() == {"example.com/gpu=0", "example.com/gpu=hooked"}


def test_cdi_device_with_permissions_none_is_created_but_denied_by_the_cgroup():
    config = config_with_cdi_devices(
        container("0"), specs_with(deviceNodes=[{"path": "/dev/null", "permissions": "none"}])
    )
    config.command.append("true")
    devices = container_devices(config.devices, is_privileged=False)
    place, host = ContainerIsolation("pod", {}, "", devices, None), HostFeatures("", (), 0)
    linux = render_spec(config, ImageConfig(), users.resolve_user("0", "", "", ()), OciSpecMounts([], ""), place, host)[
        "linux"
    ]
    assert [device["path"] for device in linux["devices"]] == ["/dev/null"]
    assert not any(rule["allow"] for rule in linux["resources"]["devices"])


def test_specification_that_a_driver_has_written_to_its_node_is_read(tmp_path):
    directory = NodeFiles(tmp_path, tmp_path / "files").own_path(Path("/var/run/cdi"))
    directory.mkdir(parents=True)
    (directory / "a.json").write_text('{"kind": "example.com/gpu", "devices": [{"name": "of-node"}]}')
    assert "example.com/gpu=of-node" in read_specs(spec_directories(tmp_path / "files"))
