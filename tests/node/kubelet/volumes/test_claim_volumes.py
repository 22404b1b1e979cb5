"""What is behind a pod's claims, on the host's disk."""

import os
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.api.core_v1 import PodSecurityContext
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError, NodeFieldValues
from minik8s.node.kubelet.volumes import claim_volumes, volumes
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from tests.api.storage import claim, held, volume
from tests.node.kubelet.factories import api_pod

ADDRESSES = NodeFieldValues(pod_ip="127.9.0.2", host_ip="10.0.0.1", allocatable={})


@pytest.fixture
def place(tmp_path):
    """A pod's home and the directory of a volume, which the pod has mounted."""
    disk = tmp_path / "disk"
    disk.mkdir()
    return SimpleNamespace(home=tmp_path / "pod", disk=disk, volume=volume(hostPath=None, local={"path": str(disk)}))


def pod_with_claim(**mount):
    mounts = [{"name": "v", "mountPath": "/data"} | mount]
    source = {"claimName": "c", "readOnly": mount.pop("claim_is_readonly", False)}
    return api_pod(
        containers=[{"name": "c", "image": "i", "volumeMounts": mounts}],
        volumes=[{"name": "v", "persistentVolumeClaim": source}],
    )


def mounted(place, one):
    volumes.set_up(place.home, one, {}, {}, ADDRESSES, {"v": place.volume})
    [mount] = volumes.container_mounts(place.home, one, one.spec.containers[0], {})
    return mount


def test_claim_directory_is_mounted_and_survives_the_pod(place):
    (place.disk / "file").write_text("kept")
    for _ in range(2):  # volumes are looked at again while the pod runs
        assert mounted(place, pod_with_claim()) == volumes.DirectoryMount("/data", str(place.disk), False)
    shutil.rmtree(place.home)
    assert (place.disk / "file").read_text() == "kept"


def test_pvc_mount_honors_sub_path_and_read_only(place):
    assert mounted(place, pod_with_claim(subPath="a/b")).host_path == f"{place.disk}/./a/b"
    assert (place.disk / "a/b").is_dir()
    assert mounted(place, pod_with_claim(readOnly=True)).readonly
    assert mounted(place, pod_with_claim(claim_is_readonly=True)).readonly


def test_sub_path_symlink_that_points_outside_the_volume_is_rejected(place):
    (place.disk / "out").symlink_to("/etc")
    with pytest.raises(volumes.VolumeError, match="must stay within its volume"):
        mounted(place, pod_with_claim(subPath="out"))


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"hostPath": None, "local": {"path": "/nonesuch"}}, 'path "/nonesuch" does not exist'),
        (
            {"hostPath": None, "glusterfs": {"endpoints": "s", "path": "/"}},
            "only csi, hostPath, iscsi",
        ),
        ({"volumeMode": "Block", "hostPath": {"path": "/"}}, "is not a block device"),
    ],
)
def test_unmountable_volume_reports_the_reason(place, spec, message):
    place.volume = volume(**spec)
    with pytest.raises(volumes.VolumeError, match=message):
        mounted(place, pod_with_claim())


@pytest.mark.parametrize(
    ("mode", "use"), [("Filesystem", {"devicePath": "/dev/x"}), ("Block", {"mountPath": "/x"})], ids=["files", "device"]
)
@pytest.mark.parametrize("field", ["containers", "initContainers"])
def test_volume_mode_must_match_the_mount_or_device(mode, use, field):
    asked = "volumeDevices" if "devicePath" in use else "volumeMounts"
    one = api_pod(**{field: [{"name": "x", asked: [{"name": "v"} | use]}]})
    claim_volumes.check_volume_mode(one, "other", volume(volumeMode=mode))
    with pytest.raises(ContainerConfigError, match=f"volume v has volumeMode {mode}, but is specified in {asked}"):
        claim_volumes.check_volume_mode(one, "v", volume(volumeMode=mode))


@pytest.mark.parametrize("reference", [None, held("other"), held(uid="former"), held(uid="")])
def test_volume_is_mounted_only_for_its_bound_claim(reference):
    claim_volumes.check_binding(claim(), volume(claimRef=held()))
    with pytest.raises(ContainerConfigError, match="not bound to claim"):
        claim_volumes.check_binding(claim(), volume(claimRef=reference))


@pytest.mark.parametrize(
    ("annotations", "found"),
    [({"pv.kubernetes.io/provisioned-by": "minik8s.io/local-directory"}, "/new/pvc-1"), ({}, "/old/pvc-1")],
)
def test_copied_cluster_resolves_provisioned_pv_paths_to_its_own_directory(annotations, found):
    made = volume("pvc-1", meta={"annotations": annotations}, hostPath=None, local={"path": "/old/pvc-1"})
    assert claim_volumes.volume_rebased_to_data_dir(made, Path("/new")).spec.local.path == found
    assert claim_volumes.volume_rebased_to_data_dir(made, None).spec.local.path == "/old/pvc-1"


@pytest.mark.parametrize(("path", "found"), [("/old/pvc-1", "/new/pvc-1"), ("/my/copy", "/my/copy")])
def test_a_retained_volume_that_is_created_again_under_another_name_keeps_its_directory(path, found):
    meta = {"annotations": {"pv.kubernetes.io/provisioned-by": "minik8s.io/local-directory"}}
    made = volume("again", meta=meta, hostPath=None, local={"path": path})
    assert claim_volumes.volume_rebased_to_data_dir(made, Path("/new")).spec.local.path == found


def test_nfs_export_is_mounted_by_the_host_mount_program(place, tmp_path, monkeypatch):
    program = tmp_path / "mount"
    program.write_text(f'#!/bin/sh\necho "$@" >>{tmp_path}/calls\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    exported = {"nfs": {"server": "s", "path": "/x", "readOnly": True}}
    place.volume = volume("pv", hostPath=None, mountOptions=["vers=4.1"], **exported)
    path = mounted(place, pod_with_claim()).host_path
    assert path == str(place.home / "volumes/kubernetes.io~nfs/pv")
    assert (tmp_path / "calls").read_text() == f"-t nfs -o vers=4.1,ro -- s:/x {path}\n"
    program.write_text("#!/bin/sh\necho need a helper program; exit 32\n")
    one = api_pod(volumes=[{"name": "v"} | exported])
    with pytest.raises(volumes.VolumeError, match="exit status 32: need a helper program"):
        volumes.set_up(place.home, one, {}, {}, ADDRESSES)


def test_fs_group_is_applied_again_after_a_failure(place, monkeypatch):
    failures, given = [FileNotFoundError("a file is gone")], []

    def change_group(root: Path, group: int, **_: bool) -> None:
        if failures:
            raise failures.pop()
        given.append((root, group))

    monkeypatch.setattr(claim_volumes, "change_group_recursively", change_group)
    one = pod_with_claim()
    one.spec.securityContext = PodSecurityContext(fsGroup=1234)
    with pytest.raises(volumes.VolumeError, match="a file is gone"):
        volumes.set_up(place.home, one, {}, {}, ADDRESSES, {"v": place.volume})
    volumes.set_up(place.home, one, {}, {}, ADDRESSES, {"v": place.volume})
    assert given == [(place.disk, 1234)]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to other groups")
def test_first_pod_of_a_local_volume_applies_its_fs_group(place):
    def group_after(home: str, group: int) -> int:
        one = pod_with_claim()
        one.spec.securityContext = PodSecurityContext(fsGroup=group)
        volumes.set_up(place.home / home, one, {}, {}, ADDRESSES, {"v": place.volume})
        return (place.disk / "file").stat().st_gid

    (place.disk / "file").touch()
    assert group_after("first", 1234) == 1234
    assert group_after("second", 4321) == 1234  # The first pod still uses it.
    shutil.rmtree(place.home)
    assert group_after("third", 4321) == 4321
    shutil.rmtree(place.home)
    assert group_after("fourth", 0) == 0


@pytest.mark.parametrize(
    ("policy", "root_mode", "kind", "file_mode"),
    [
        (None, 0o2770, "local", 0o760),
        ("Always", 0o2770, "local", 0o760),
        ("OnRootMismatch", 0o2770, "local", 0o700),
        ("OnRootMismatch", 0o770, "local", 0o760),
        ("OnRootMismatch", 0o2750, "local", 0o760),
        (None, 0o700, "read-only", 0o700),
        (None, 0o700, "hostPath", 0o700),
    ],
)
def test_fs_group_changes_writable_local_volumes_as_its_policy_says(place, policy, root_mode, kind, file_mode):
    (place.disk / "file").touch(0o700)
    place.disk.chmod(root_mode)
    if kind == "hostPath":
        place.volume = volume(hostPath={"path": str(place.disk)})
    one = pod_with_claim(claim_is_readonly=kind == "read-only")
    one.spec.securityContext = PodSecurityContext(fsGroup=os.getegid(), fsGroupChangePolicy=policy)
    mounted(place, one)
    assert (place.disk / "file").stat().st_mode & 0o7777 == file_mode
    assert place.disk.stat().st_mode & 0o7777 == (0o2770 if kind == "local" else root_mode)


@pytest.mark.parametrize(("is_read_only", "modes"), [(True, [0o700, 0o700]), (False, [0o760, 0o700])])
@pytest.mark.parametrize("is_link", [False, True])
def test_fs_group_leaves_what_the_node_may_only_read(place, is_read_only, modes, is_link):
    if is_link:
        place.disk.symlink_to(place.disk.rename(place.disk.with_name("real")))
    files = [place.disk / "file", place.disk / "keys/file"]
    (place.disk / "keys").mkdir()
    for file in files:
        file.touch(0o700)
    outer = NodeMount(node_path="/data", machine_path=str(place.disk), is_read_only=is_read_only)
    inner = NodeMount(node_path="/data/keys", machine_path=f"{place.disk}/keys", is_read_only=True)
    one = pod_with_claim()
    one.spec.securityContext = PodSecurityContext(fsGroup=os.getegid())
    isolation = NodeIsolation(paths=MachinePaths(mounts=[outer, inner]))
    volumes.set_up(place.home, one, {}, {}, ADDRESSES, {"v": place.volume}, isolation=isolation)
    assert [file.stat().st_mode & 0o7777 for file in files] == modes


@pytest.mark.parametrize(
    ("source", "permissions"),
    [({"ephemeral": {}}, "mrw"), ({"persistentVolumeClaim": {"claimName": "c", "readOnly": True}}, "r")],
)
def test_each_kind_of_claim_leads_to_its_volume_until_that_vanishes(place, source, permissions):
    uses = {"volumeMounts": [{"name": "v", "mountPath": "/v"}], "volumeDevices": [{"name": "v", "devicePath": "/d"}]}
    one = api_pod(containers=[{"name": "c"} | uses], volumes=[{"name": "v"} | source])
    assert mounted(place, one).host_path == str(place.disk)
    devices = volumes.container_block_devices(place.home, one, one.spec.containers[0])
    assert devices == [volumes.BlockDevice("/d", str(place.disk), permissions)]
    place.disk.rmdir()
    with pytest.raises(volumes.VolumeError, match="does not exist"):
        volumes.check_sources(place.home, one, one.spec.containers[0])
