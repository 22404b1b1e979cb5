"""What is mounted in a container, and in which order."""

import pytest

from minik8s.node.runtime.engines.oci.mounts import OciSpecMounts, render_mounts, with_locked_options
from minik8s.node.runtime.errors import CriCallError
from minik8s.wire.cri.api_pb2 import Mount, MountPropagation

FILES = {"/etc/hosts": "/pod/hosts", "/dev/shm": "/pod/shm"}


def render(*volumes: Mount, is_privileged: bool = False, is_readonly: bool = False) -> OciSpecMounts:
    return render_mounts(volumes, FILES, is_privileged=is_privileged, is_readonly=is_readonly)


def options(mounts: OciSpecMounts) -> dict[str, list[str]]:
    return {entry["destination"]: entry["options"] for entry in mounts.entries}


def test_parent_mounts_precede_nested_mounts_and_volumes_override_etc_hosts():
    mounts = render(
        Mount(container_path="/data/sub", host_path="/b"),
        Mount(container_path="/data/", host_path="/a", readonly=True),
        Mount(container_path="/etc/hosts", host_path="/c"),
    )
    places = list(options(mounts))
    assert places.index("/data") < places.index("/data/sub")
    assert [entry["source"] for entry in mounts.entries if entry["destination"] == "/etc/hosts"] == ["/c"]
    assert options(mounts)["/data"] == ["rbind", "rprivate", "ro"]


def test_volume_mounted_at_dev_replaces_all_default_dev_mounts():
    assert [place for place in options(render(Mount(container_path="/dev", host_path="/dev"))) if "dev" in place] == [
        "/dev"
    ]


@pytest.mark.parametrize(
    ("propagation", "option", "root"),
    [
        (MountPropagation.PROPAGATION_PRIVATE, "rprivate", ""),
        (MountPropagation.PROPAGATION_HOST_TO_CONTAINER, "rslave", "rslave"),
        (MountPropagation.PROPAGATION_BIDIRECTIONAL, "rshared", "rshared"),
    ],
)
def test_mount_propagation_sets_the_root_propagation(propagation, option, root):
    mounts = render(Mount(container_path="/x", host_path="/y", propagation=propagation))
    assert option in options(mounts)["/x"]
    assert mounts.root_propagation == root


def test_read_only_rootfs_makes_etc_hosts_read_only_but_not_dev_shm():
    found = options(render(is_readonly=True))
    assert (found["/etc/hosts"][-1], found["/dev/shm"][-1]) == ("ro", "rw")


def test_sysfs_is_writable_only_for_privileged_containers():
    assert "ro" in options(render())["/sys"]
    assert "rw" in options(render(is_privileged=True))["/sys/fs/cgroup"]


@pytest.mark.parametrize("path", ["/", "", "/a/../..", "../x"])
def test_mount_path_must_be_inside_the_container(path):
    with pytest.raises(CriCallError, match="is not a path within the container"):
        render(Mount(container_path=path, host_path="/x"))


def test_read_only_mounts_repeat_the_restrictions_that_a_user_namespace_cannot_lift():
    mounts = render(Mount(container_path="/config", host_path="/tmp/config", readonly=True))
    locked = with_locked_options(mounts, {"/tmp/config": ["nosuid", "nodev"]}.__getitem__)
    assert options(locked) == options(mounts) | {"/config": ["rbind", "rprivate", "ro", "nosuid", "nodev"]}
