"""A hostPath and a PersistentVolume contain the mounts of the node that are within them."""

import asyncio
from pathlib import Path
from unittest.mock import Mock

import pytest

from minik8s.api.volumes.volume_matching import RECYCLED_CLAIM
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount
from minik8s.node.kubelet.pods.host_path_setup import locate_mounts
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.inner_mounts import InnerMounts
from minik8s.node.kubelet.volumes.node_files import HostPathUse, NodeFiles
from minik8s.node.kubelet.volumes.node_isolation import NodeIsolation
from minik8s.node.kubelet.volumes.volumes import VolumeError, container_mounts
from tests.helpers.factories import make_pod

SHOP = "cluster/volumes/host-paths-node-0/no/shop"
WHOLE = {
    "/v": SHOP,
    "/v/uploads": "uploads",
    "/v/uploads/cache": "cache",
    "/v/uploads/scratch": f"{SHOP}/uploads/scratch",
    "/v/etc/shop.conf": "shop.conf:ro",
}


@pytest.fixture
def files(tmp_path: Path) -> NodeFiles:
    """A node with three mounts below /no/shop, and a directory of its own within one of them."""
    for name in ("uploads/old", "cache", "cluster/kubelet-node-0"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "shop.conf").write_text("mine")
    mounts = [
        NodeMount(node_path="/no/shop/uploads", machine_path=f"{tmp_path}/uploads"),
        NodeMount(node_path="/no/shop/uploads/cache", machine_path=f"{tmp_path}/cache"),
        NodeMount(node_path="/no/shop/etc/shop.conf", machine_path=f"{tmp_path}/shop.conf", is_read_only=True),
    ]
    paths = MachinePaths(mounts=mounts, own=["/no/shop/uploads/scratch"])
    isolation = NodeIsolation(paths=paths, cluster_directories=[tmp_path / "cluster"])
    return NodeFiles(tmp_path / "cluster/kubelet-node-0", tmp_path / "cluster/volumes/host-paths-node-0", isolation)


def host_path(files: NodeFiles, path: str) -> dict[str, object]:
    return {"hostPath": {"path": path, "type": "Directory"}}


def claim(files: NodeFiles, path: str, **fields: bool) -> dict[str, object]:
    link = claim_link(files.root / "pods/web", "v")
    link.parent.mkdir(parents=True)
    link.symlink_to(files.locate(HostPathUse(path=path), pytest.fail))
    return {"persistentVolumeClaim": {"claimName": "shop", **fields}}


def mounts_of(files: NodeFiles, source: dict, *others: dict, annotations=None, **fields: object) -> dict[str, str]:
    """Returns what the runtime mounts for a volume at /v, below the test's directory."""
    mounts = [{"name": "v", "mountPath": "/v", **fields}, *others]
    volumes = [{"name": "v", **source}, {"name": "e", "emptyDir": {}}]
    pod = make_pod(container={"volumeMounts": mounts}, spec={"volumes": volumes})
    pod.metadata.annotations = annotations
    home = files.root / "pods/web"
    node = Mock(files=files, pod_directory=lambda uid: home)
    pod, container = asyncio.run(locate_mounts(node, pod, pod.spec.containers[0], {}))
    assert not node.warn.called
    return {
        mount.container_path: f"{Path(mount.host_path).relative_to(files.root.parents[1])}{':ro' * mount.readonly}"
        for mount in container_mounts(home, pod, container, {})
    }


@pytest.mark.parametrize("volume", [host_path, claim])
@pytest.mark.parametrize(
    ("path", "sub_path", "expected"),
    [
        ("/no/shop", None, WHOLE),
        ("/no", "shop", WHOLE),
        ("/no/shop", "uploads/old", {"/v": "uploads/old"}),
        ("/no/shop", "uploads/cache/new", {"/v": "cache/new"}),
        ("/no/shop", "etc/shop.conf", {"/v": "shop.conf:ro"}),
        ("/no/shop", "other", {"/v": f"{SHOP}/other"}),
        ("/no/shop/uploads", None, {"/v": "uploads", "/v/cache": "cache", "/v/scratch": f"{SHOP}/uploads/scratch"}),
        ("/no/shop/uploads", "cache", {"/v": "cache"}),
    ],
)
def test_volume_contains_the_mounts_within_it(files: NodeFiles, volume, path: str, sub_path: str, expected) -> None:
    assert mounts_of(files, volume(files, path), subPath=sub_path) == expected


def test_node_keeps_only_empty_mount_points_for_backups_and_deletions_to_find(files: NodeFiles) -> None:
    mounts_of(files, host_path(files, "/no/shop"))
    shop = files.own_path(Path("/no/shop"))
    assert (shop / "etc/shop.conf").read_text() == ""
    assert [entry.name for entry in (shop / "uploads").iterdir()] == ["scratch"]
    files.locate(HostPathUse(path="/no/shop/etc/shop.conf"), pytest.fail)


def test_link_of_a_pod_leads_into_a_mount(files: NodeFiles) -> None:
    (files.locate(HostPathUse(path="/no/shop"), pytest.fail) / "latest").symlink_to("uploads/old")
    assert mounts_of(files, host_path(files, "/no/shop"), subPath="latest") == {"/v": "uploads/old"}


def test_mounts_within_a_read_only_volume_are_only_read(files: NodeFiles) -> None:
    expected = {path: f"{source.removesuffix(':ro')}:ro" for path, source in WHOLE.items()}
    assert mounts_of(files, host_path(files, "/no/shop"), readOnly=True) == expected
    assert mounts_of(files, claim(files, "/no/shop", readOnly=True)) == expected


def test_mount_of_the_container_covers_those_of_the_node(files: NodeFiles) -> None:
    mounts = mounts_of(files, host_path(files, "/no/shop"), {"name": "e", "mountPath": "/v/uploads"})
    assert mounts.keys() == {"/v", "/v/uploads", "/v/etc/shop.conf"}
    assert mounts["/v/uploads"].endswith("empty-dir/e")


def test_pod_that_recycles_a_volume_enters_no_mount(files: NodeFiles) -> None:
    assert mounts_of(files, host_path(files, "/no/shop"), annotations={RECYCLED_CLAIM: "uid"}) == {"/v": SHOP}


def test_mounts_never_propagate_to_the_files_of_the_node(files: NodeFiles) -> None:
    with pytest.raises(VolumeError, match=r'contains the mount "/no/shop/etc/shop\.conf"'):
        mounts_of(files, host_path(files, "/no/shop"), mountPropagation="Bidirectional")


@pytest.mark.parametrize(("path", "expected"), [("/no/shop", True), ("/no/shop/uploads", False)])
def test_read_only_mount_within_a_volume_is_recognized(files: NodeFiles, path: str, expected: bool) -> None:
    volumes = make_pod(spec={"volumes": [{"name": "v", **host_path(files, path)}]}).spec.volumes
    assert InnerMounts(files, files.isolation, files.root).has_read_only_files(volumes) == expected


def link_on_node(files: NodeFiles, target: str) -> str:
    """Returns a path at which a pod has made a link."""
    (files.locate(HostPathUse(path="/no/shop"), pytest.fail) / "latest").symlink_to(target)
    return "/no/shop/latest"


def link_on_machine(files: NodeFiles, target: str) -> str:
    link = files.root.parents[1] / "latest"
    link.symlink_to(f"/no/shop/{target}")
    return str(link)


@pytest.mark.parametrize("volume", [host_path, claim])
@pytest.mark.parametrize("link", [link_on_node, link_on_machine])
@pytest.mark.parametrize(
    ("target", "expected"),
    [
        ("uploads/old", {"/v": "uploads/old"}),
        ("uploads", {"/v": "uploads", "/v/cache": "cache", "/v/scratch": f"{SHOP}/uploads/scratch"}),
        ("etc/shop.conf", {"/v": "shop.conf:ro"}),
    ],
)
def test_volume_whose_path_is_a_link_into_a_mount_has_that_mount(
    files: NodeFiles, volume, link, target: str, expected
) -> None:
    source = volume(files, link(files, target))
    source.get("hostPath", {}).pop("type", None)
    for _ in ("first container", "next one, which finds the mount points"):
        assert mounts_of(files, source) == expected


def test_volume_behind_a_link_stays_with_the_files_that_the_node_has_there(files: NodeFiles) -> None:
    (files.directory / "no/shop/uploads/old").mkdir(parents=True)
    (files.directory / "no/shop/uploads/old/rows").write_text("1")
    path = link_on_node(files, "uploads/old")
    assert mounts_of(files, host_path(files, path)) == {"/v": f"{SHOP}/uploads/old"}


def test_link_to_a_directory_around_a_mount_is_not_reported_as_empty(files: NodeFiles, tmp_path: Path) -> None:
    (tmp_path / "home").symlink_to(tmp_path / "uploads")
    mount = NodeMount(node_path=f"{tmp_path}/uploads/old", machine_path=f"{tmp_path}/uploads/old")
    files.isolation.paths = MachinePaths(mounts=[mount])
    assert mounts_of(files, {"hostPath": {"path": f"{tmp_path}/home"}})["/v/old"] == "uploads/old"


@pytest.mark.parametrize("later_target", [None, "/no/shop/uploads/cache"])
def test_volume_stays_in_its_mount_when_the_link_of_the_machine_changes(files: NodeFiles, later_target) -> None:
    link = Path(link_on_machine(files, "uploads/old"))
    assert mounts_of(files, host_path(files, str(link))) == {"/v": "uploads/old"}
    link.unlink()
    if later_target:
        link.symlink_to(later_target)
    assert mounts_of(files, host_path(files, str(link))) == {"/v": "uploads/old"}


def test_link_within_a_mount_does_not_become_a_file_of_the_node(files: NodeFiles, tmp_path: Path) -> None:
    mount = NodeMount(node_path=f"{tmp_path}/uploads", machine_path=f"{tmp_path}/uploads")
    files.isolation.paths = MachinePaths(mounts=[mount])
    (tmp_path / "home").symlink_to("uploads")
    (tmp_path / "uploads/latest").symlink_to("old")
    assert mounts_of(files, host_path(files, f"{tmp_path}/home/latest")) == {"/v": "uploads/old"}
    assert mounts_of(files, host_path(files, f"{tmp_path}/home")) == {"/v": "uploads"}


def test_volume_behind_a_link_is_on_the_machine_unless_another_node_has_files_there(files: NodeFiles) -> None:
    path = Path(link_on_node(files, "uploads/old"))
    assert files.is_on_machine(path)
    (files.directory.with_name("host-paths-node-1") / "no/shop/uploads/old/rows").mkdir(parents=True)
    assert not files.is_on_machine(path)
