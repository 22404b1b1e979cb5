"""A PersistentVolume has the same files on all nodes, and files that nodes already have stay where they are."""

import asyncio
import errno
import json
import os
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import msgspec
import pytest

from minik8s.api import errors
from minik8s.api.core_v1 import PersistentVolume, Pod
from minik8s.control.controllers.volumes.recycler import plan_recycling
from minik8s.node.kubelet.pods.host_path_setup import locate_persistent_volume, locate_volume
from minik8s.node.kubelet.volumes.claim_volumes import claim_link
from minik8s.node.kubelet.volumes.node_files import HostPathUse
from minik8s.node.kubelet.volumes.volume_holders import record_access
from minik8s.node.kubelet.volumes.volume_list import VolumeLister
from tests.helpers.factories import make_pod
from tests.node.kubelet.volumes.machine_files import locked_directory, started

ON_LINUX = {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In", "values": ["linux"]}]}
BEFORE_UPGRADE = "1970-01-01T00:00:01Z"
AFTER_UPGRADE = "1970-01-02T00:00:00Z"
FOR_SEVERAL_NODES = ["ReadWriteMany"]


class TwoKindsOfHostPath:
    """One path, which the nodes of a cluster mount as a PersistentVolume, or as a path of their own."""

    def __init__(self, cluster: Path, path: Path) -> None:
        self.cluster = cluster
        self.path = path
        self.created = AFTER_UPGRADE  # the time at which volumes are created
        (started(cluster).root / "host-paths/placements").write_text("100")  # The time of an upgrade.
        self.volumes: dict[str, PersistentVolume] = {}
        self.warnings: dict[str, str] = {}
        self.notes: dict[str, str] = {}  # the events of the type Normal about other volumes

    def node(self, number: int) -> Mock:
        def emit(pod, type_, reason, message):
            (self.warnings if type_ == "Warning" else self.notes)[reason] = message

        return Mock(
            files=started(self.cluster, number),
            warn=lambda pod, reason, message: emit(pod, "Warning", reason, message),
            emit_lasting=emit,
            report_mount_failure=lambda pod, message, **_: OSError(message),
            pod_directory=lambda uid: self.cluster / f"kubelet-node-{number}/pods/db",
            volume_lister=VolumeLister(),
            volume_reader=Mock(list=AsyncMock(return_value=Mock(items=list(self.volumes.values())))),
        )

    def volume(self, inner: str = "", *, name: str = "data", phase: str = "Bound", **spec: object) -> PersistentVolume:
        """Creates a volume, or replaces the one of that name."""
        document = {
            "metadata": {"name": name, "uid": f"{name}-{inner}", "creationTimestamp": self.created},
            "spec": {"hostPath": {"path": str(self.path / inner)}, "claimRef": {"uid": f"claim-{name}"}, **spec},
            "status": {"phase": phase},
        }
        self.volumes[name] = msgspec.convert(document, PersistentVolume)
        return self.volumes[name]

    def mount(self, number: int, inner: str = "", **spec: Any) -> Path:
        volume = self.volume(inner, **spec)
        is_for_one_node = volume.spec.accessModes != FOR_SEVERAL_NODES
        located = asyncio.run(
            locate_persistent_volume(
                self.node(number), make_pod("db"), "v", volume, is_for_one_node=is_for_one_node, is_refresh=False
            )
        )
        return Path(located.spec.hostPath.path)

    def mount_own(self, number: int, *, write: str = "") -> Path:
        """Release 0.7.0 mounted PersistentVolumes in this way, too."""
        place = started(self.cluster, number).locate(HostPathUse(path=str(self.path)), pytest.fail)
        if write:
            (place / write).touch()
        return place


@pytest.fixture
def data(tmp_path, monkeypatch):
    return TwoKindsOfHostPath(tmp_path, locked_directory(tmp_path, monkeypatch) / "data")


def test_volume_keeps_its_files_on_another_node_even_if_that_gets_own_files_at_the_path(data):
    place = data.mount(1)
    (place / "rows").touch()
    assert data.mount_own(1) == place
    assert data.mount_own(0, write="other") != place
    assert data.mount(0) == place
    assert data.warnings == {}


def test_nodes_that_mount_a_new_volume_at_once_get_one_directory(data):
    for number in range(8):
        data.node(number)
    with ThreadPoolExecutor(8) as threads:
        assert len(set(threads.map(data.mount, range(8)))) == 1


def test_volume_with_a_node_affinity_stays_with_its_node(data):
    affinity = {"required": {"nodeSelectorTerms": [ON_LINUX]}}
    assert data.mount(0, nodeAffinity=affinity) != data.mount(1, nodeAffinity=affinity)


def on_host(number: int) -> dict:
    term = {"key": "kubernetes.io/hostname", "operator": "In", "values": [f"node-{number}"]}
    return {"required": {"nodeSelectorTerms": [{"matchExpressions": [term]}]}}


def test_volume_that_is_created_again_for_another_host_has_the_files_of_that_host(data):
    first = data.mount(0, nodeAffinity=on_host(0))
    (first / "rows").touch()
    prepared = data.mount_own(1, write="seed")
    assert data.mount(1, nodeAffinity=on_host(1)) == prepared
    assert str(first) in data.notes["HostPathOnOtherNodes"]
    assert data.mount(0, nodeAffinity=on_host(0)) == first


def test_volume_that_has_left_its_host_keeps_its_files_with_the_next_affinity(data):
    first = data.mount(0, nodeAffinity=on_host(0))
    (first / "rows").touch()
    assert data.mount(1) == first
    assert data.mount(1, nodeAffinity=on_host(1)) == first


@pytest.mark.parametrize("inner", ["", "inner"])
def test_two_volumes_with_one_path_get_the_directories_of_their_nodes_and_keep_them(data, inner):
    first = data.mount(0, name="one")
    (first / "myid").touch()
    second = data.mount(1, inner, name="two")
    assert not second.is_relative_to(first)
    assert 'shares no files with the volume "one"' in data.notes["HostPathNotShared"]
    assert (data.mount(1, name="one"), data.mount(0, inner, name="two")) == (first, second)
    assert data.warnings == {}


def test_two_volumes_that_are_first_mounted_on_one_node_share_with_a_warning(data):
    assert data.mount(0, name="one") == data.mount(0, name="two")
    assert 'with the volume "one"' in data.warnings["HostPathShared"]


def test_two_volumes_on_a_path_of_the_machine_share_with_a_warning(data):
    data.path.mkdir()
    assert data.mount(0, name="one") == data.mount(1, name="two") == data.path
    assert 'with the volume "one"' in data.warnings["HostPathShared"]


def test_volumes_for_several_nodes_share_their_files_also_within_each_other(data):
    outer = data.mount(1, name="one", accessModes=FOR_SEVERAL_NODES)
    assert data.mount(0, name="two", accessModes=FOR_SEVERAL_NODES) == outer
    assert data.mount(2, "a", name="three", accessModes=FOR_SEVERAL_NODES) == outer / "a"
    assert 'the volume "one"' in data.notes["HostPathShared"]
    assert data.warnings == {}


@pytest.mark.parametrize("phase", ["Released", "Failed"])
def test_new_volume_takes_over_the_files_of_a_released_one(data, phase):
    place = data.mount(1, name="one")
    (place / "rows").touch()
    data.volume(name="one", phase=phase)
    assert data.mount(0, name="two") == place
    assert 'the released volume "one"' in data.warnings["HostPathTakenOver"]


def test_new_volume_prefers_the_left_files_that_its_node_has_last_mounted(data):
    places = [data.mount(0, name="one"), data.mount(1, name="two")]
    for place in places:
        (place / "rows").touch()
    data.mount(1, name="one")
    data.mount(0, name="two")
    data.volumes.clear()
    assert data.mount(0, name="three") == places[1]


def test_new_volume_does_not_share_with_one_that_a_pod_of_another_node_reads(data):
    place = data.mount(0, name="one")
    reader = data.node(1).pod_directory("db")
    claim_link(reader, "v").parent.mkdir(parents=True)
    claim_link(reader, "v").symlink_to(place)
    record_access(reader, "v", is_read_only=True)
    assert data.mount(0, name="two") != place


def test_volume_with_the_longest_name_gets_a_directory_of_its_own(data):
    for number in (0, 1):
        data.mount(number, name="one")
    assert data.mount(0, name="n" * 253).is_dir()


def test_new_volume_does_not_take_over_files_that_are_about_to_be_recycled(data):
    place = data.mount(1, name="one")
    (place / "rows").touch()
    data.volume(name="one", phase="Released", persistentVolumeReclaimPolicy="Recycle")
    assert data.mount(0, name="two") != place


def test_two_volumes_of_an_earlier_release_keep_their_files_and_nobody_is_told_to_give_one_up(data):
    data.created = BEFORE_UPGRADE
    places = [data.mount_own(0, write="one"), data.mount_own(1, write="two")]
    data.volume(name="two")
    assert [data.mount(0, name="one"), data.mount(1, name="two")] == places
    assert [data.mount(1, name="one"), data.mount(0, name="two")] == places
    assert data.warnings == {}


def test_record_of_a_newer_format_is_refused(data):
    data.mount(0)
    (record,) = data.cluster.glob("volumes/*/.volumes/*")
    record.write_text('{"format": 3}')
    with pytest.raises(OSError, match="has the format 3"):
        data.mount(1)


def test_only_node_with_files_keeps_the_volume_also_when_it_is_emptied(data):
    data.created = BEFORE_UPGRADE
    os.utime(data.mount_own(0), (1, 1))
    place = data.mount_own(1, write="rows")
    assert data.mount(0) == place
    (place / "rows").unlink()
    assert data.mount(0) == place
    assert data.warnings == {}


def test_files_on_two_nodes_stay_apart_with_a_warning_until_the_user_chooses(data):
    data.created = BEFORE_UPGRADE
    first = data.mount_own(0, write="old")
    second = data.mount_own(1, write="new")
    assert [data.mount(number) for number in range(3)] == [first, second, first]
    assert f"in {first}, and not those in {second}" in data.warnings.pop("HostPathDiverged")
    assert [*first.iterdir(), *second.iterdir()] == [first / "old", second / "new"]
    first.rename(first.with_name("aside"))
    assert data.mount(0) == second
    assert data.warnings == {}


def test_files_that_a_pod_from_before_the_upgrade_writes_later_are_not_hidden(data):
    data.created = BEFORE_UPGRADE
    in_use = data.mount_own(0)
    data.mount_own(1, write="rows")
    data.mount(0)
    (in_use / "late").touch()
    assert data.mount(0) == in_use
    assert "HostPathDiverged" in data.warnings


def test_new_volume_does_not_follow_another_into_an_unrecorded_one_around_its_path(data):
    data.created = BEFORE_UPGRADE
    data.volume(name="database")
    database = data.mount_own(0, write="rows")
    assert data.mount(0, name="shared", accessModes=FOR_SEVERAL_NODES) == database
    data.created = AFTER_UPGRADE
    assert not data.mount(1, "inner", name="new", accessModes=FOR_SEVERAL_NODES).is_relative_to(database)


def test_new_volume_is_not_led_to_files_that_only_may_be_those_of_a_volume_which_shares(data):
    data.created = BEFORE_UPGRADE
    data.volume(name="shared", accessModes=FOR_SEVERAL_NODES)
    doubtful = data.mount_own(0, write="rows")
    assert data.mount_own(1) == data.mount(1, name="database")
    data.created = AFTER_UPGRADE
    assert data.mount(1, name="new", accessModes=FOR_SEVERAL_NODES) != doubtful


def test_files_of_a_removed_node_are_found_after_a_restore(data):
    place = data.mount_own(1, write="rows")
    shutil.rmtree(data.cluster / "kubelet-node-1")
    assert data.mount(0) == place


@pytest.mark.parametrize("is_whole_folder", [False, True])
def test_other_node_does_not_replace_files_that_have_vanished(data, is_whole_folder):
    data.mount_own(0)
    place = data.mount_own(1, write="rows")
    data.mount(1)
    shutil.rmtree(data.node(1).files.directory if is_whole_folder else place)
    with pytest.raises(OSError, match=r"does not exist.*mkdir -p .*host-paths-node-1"):
        data.mount(0)


def test_every_node_warns_if_the_machine_hides_the_files(data):
    place = data.mount(1)
    data.path.mkdir()
    assert data.mount(0) == data.path
    assert str(place) in data.warnings["HostPathHidden"]
    data.path.rmdir()
    with pytest.raises(OSError, match="does not exist") as refusal:
        data.mount(0)
    advice = re.search(f"delete (.+) to return to the earlier files in {place}", str(refusal.value))
    Path(advice[1]).unlink()
    assert data.mount(0) == place


def test_recycler_on_another_node_gets_the_files_of_its_volume(data):
    place = data.mount(1)
    volume = data.volume(persistentVolumeReclaimPolicy="Recycle", phase="Released")
    pod = msgspec.convert(plan_recycling(volume, None).pod, Pod)
    assert asyncio.run(locate_volume(data.node(0), pod, pod.spec.volumes[0])).hostPath.path == str(place)


def test_recycler_on_another_node_does_not_lead_a_new_volume_to_the_files(data):
    place = data.mount(1)
    volume = data.volume(persistentVolumeReclaimPolicy="Recycle", phase="Released")
    pod = msgspec.convert(plan_recycling(volume, None).pod, Pod)
    asyncio.run(locate_volume(data.node(0), pod, pod.spec.volumes[0]))
    assert data.mount(0, name="two") != place


def test_recycler_of_a_volume_that_no_pod_has_mounted_empties_nothing(data):
    (data.mount(1, name="retained") / "rows").touch()
    data.volume(name="retained", phase="Released")
    volume = data.volume(persistentVolumeReclaimPolicy="Recycle", phase="Released")
    pod = msgspec.convert(plan_recycling(volume, None).pod, Pod)
    for number in (0, 1):
        located = asyncio.run(locate_volume(data.node(number), pod, pod.spec.volumes[0]))
        assert list(Path(located.hostPath.path).iterdir()) == []


@pytest.mark.parametrize(
    ("type_", "is_right"),
    [
        ("", Path.is_dir),
        ("Directory", Path.is_dir),
        ("DirectoryOrCreate", Path.is_dir),
        ("FileOrCreate", Path.is_file),
        ("File", Path.is_file),
    ],
)
def test_directory_of_its_own_has_what_the_node_has_at_the_path(data, type_, is_right):
    creating = {"path": str(data.path), "type": "FileOrCreate" if is_right is Path.is_file else ""}
    moved = data.mount(0, name="one", hostPath=creating)
    data.mount(1, name="one", hostPath=creating)
    place = data.mount(0, name="two", hostPath=creating | {"type": type_})
    assert place != moved
    assert is_right(place)


def test_directory_of_its_own_has_the_new_format_and_is_neither_replaced_nor_hidden_in_silence(data):
    for number in (0, 1):
        data.mount(number, name="one")
    place = data.mount(0, name="two")
    records = [json.loads(file.read_text()) for file in data.cluster.glob("volumes/*/.volumes/*")]
    assert {record["name"]: record["format"] for record in records} == {"one": 1, "two": 2}
    place.rmdir()
    with pytest.raises(OSError, match=f"does not exist.*mkdir -p {place}"):
        data.mount(0, name="two")
    place.mkdir()
    data.path.mkdir()
    data.mount(1, name="two")
    assert str(place) in data.warnings["HostPathHidden"]


def test_volume_whose_first_record_cannot_be_written_is_refused(data):
    data.mount_own(0)
    (data.node(0).files.directory / ".volumes").symlink_to("nowhere")
    with pytest.raises(OSError, match=r"\.volumes"):
        data.mount(0)


def test_only_volume_gets_the_files_that_a_pod_has_prepared_on_another_node(data):
    place = data.mount_own(1, write="rows")
    assert data.mount(0) == place


def test_volume_keeps_the_files_that_it_had_with_a_node_affinity(data):
    place = data.mount(1, nodeAffinity={"required": {"nodeSelectorTerms": [ON_LINUX]}})
    assert data.mount(0) == place


def test_empty_volume_names_the_files_that_another_node_gets_at_its_path(data):
    place = data.mount(0)
    other = data.mount_own(1, write="rows")
    assert data.mount(1) == place
    assert str(other) in data.warnings.pop("HostPathHidden")
    shutil.copy(other / "rows", place)
    assert data.mount(1) == place
    assert data.warnings == {}


def test_directory_that_the_user_has_given_up_does_not_become_the_volumes_again(data):
    data.created = BEFORE_UPGRADE
    first, second = data.mount_own(0, write="old"), data.mount_own(1, write="new")
    data.mount(0)
    first.rename(first.with_name("aside"))
    data.mount(0)
    data.mount_own(0, write="other")
    assert data.mount(0) == second


def test_volume_moves_although_its_record_cannot_be_written(data, monkeypatch):
    place = data.mount(0)
    data.node(1)
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(errno.ENOSPC, "full")))
    assert data.mount(1) == place


def test_link_in_a_directory_of_its_own_creates_nothing_on_the_machine(data):
    for number in (0, 1):
        data.mount(number, name="one")
    (data.mount(0, name="two") / "link").symlink_to(data.cluster)
    with pytest.raises(OSError, match="does not exist"):
        data.mount(0, "link/new", name="three")
    assert not (data.cluster / "new").exists()


@pytest.mark.parametrize("is_on_machine", [False, True])
def test_local_volume_shares_files_only_if_the_machine_has_its_path(data, is_on_machine):
    if is_on_machine:
        data.path.mkdir()
    data.mount(0, name="one")
    local = data.volume(name="two", hostPath=None, local={"path": str(data.path)})
    asyncio.run(
        locate_persistent_volume(data.node(0), make_pod("db"), "v", local, is_for_one_node=True, is_refresh=False)
    )
    assert ("HostPathShared" in data.warnings) == is_on_machine


def test_new_volume_prefers_the_left_files_in_the_directory_of_its_node(data):
    places = [data.mount(0, name="one"), data.mount(1, name="two")]
    for place in places:
        (place / "rows").touch()
    data.mount(1, name="one")
    data.volumes.clear()
    assert data.mount(1, name="three") == places[1]


def test_volume_keeps_its_files_per_node_if_it_is_mounted_without_its_affinity_meanwhile(data):
    affinity = {"required": {"nodeSelectorTerms": [ON_LINUX]}}
    places = [data.mount(number, nodeAffinity=affinity) for number in (0, 1)]
    for place in places:
        (place / "rows").touch()
    assert data.mount(0) == places[0]
    assert data.mount(2, nodeAffinity=affinity) not in places


def test_directory_of_its_own_does_not_create_a_directory_that_must_exist(data):
    for number in (0, 1):
        data.mount(number, name="one")
    source = {"path": str(data.path / "missing"), "type": "Directory"}
    assert not data.mount(0, name="two", hostPath=source).exists()


def test_new_volume_does_not_share_with_an_inner_one_that_a_pod_of_another_node_has(data):
    inner = data.mount(0, "inner", name="one")
    link = claim_link(data.node(1).pod_directory("db"), "v")
    link.parent.mkdir(parents=True)
    link.symlink_to(inner)
    assert data.mount(0, name="two") != inner.parent


def mount_with(node: Mock, volume: PersistentVolume, *, is_refresh: bool = False) -> Path:
    locating = locate_persistent_volume(node, make_pod("db"), "v", volume, is_for_one_node=True, is_refresh=is_refresh)
    return Path(asyncio.run(locating).spec.hostPath.path)


def test_kubelet_that_may_not_list_volumes_takes_each_recorded_one_for_living(data):
    first = data.mount(1, name="one")
    (first / "rows").touch()
    node = data.node(0)
    node.volume_reader = None
    assert mount_with(node, data.volume(name="two")) != first
    assert data.notes == data.warnings == {}


@pytest.mark.parametrize(("code", "is_passing"), [(503, True), (400, False)])
def test_volume_is_not_placed_while_the_list_of_the_others_fails(data, code, is_passing):
    node = data.node(0)
    node.volume_reader.list.side_effect = (errors.service_unavailable if code == 503 else errors.bad_request)("broken")
    node.report_mount_failure = lambda pod, message, is_passing: OSError(is_passing, message)
    with pytest.raises(OSError, match="cannot list PersistentVolumes") as failure:
        mount_with(node, data.volume())
    assert failure.value.errno == is_passing


def test_refresh_uses_the_last_list_and_tells_a_pod_that_its_files_are_elsewhere(data):
    place = data.mount(1)
    (place / "rows").touch()
    node = data.node(0)
    node.refresh_s = 3600
    link = claim_link(node.pod_directory("db"), "v")
    link.parent.mkdir(parents=True)
    link.symlink_to(data.mount_own(0))
    for _ in range(2):
        assert mount_with(node, data.volume(), is_refresh=True) == place
    assert node.volume_reader.list.await_count == 1
    assert f"empty directory {link.readlink()}" in data.warnings["HostPathDiverged"]
    assert data.mount(0, name="two") != place  # A refresh is no mount on this node.


def test_recycler_does_not_empty_the_directory_of_its_node_if_its_volume_is_unknown(data):
    data.mount(1)
    volume = data.volume(persistentVolumeReclaimPolicy="Recycle", phase="Released")
    pod = msgspec.convert(plan_recycling(volume, None).pod, Pod)
    data.volumes.clear()
    with pytest.raises(OSError, match="cannot find the volume to recycle"):
        asyncio.run(locate_volume(data.node(0), pod, pod.spec.volumes[0]))


@pytest.mark.parametrize("other", [{"phase": "Released"}, {"claimRef": None}], ids=str)
def test_volume_on_the_machine_shares_only_with_bound_ones(data, other):
    data.path.mkdir()
    data.volume(name="other", **other)
    data.mount(0)
    assert data.notes == data.warnings == {}


def test_new_volume_does_not_share_with_an_outer_one_that_a_pod_of_another_node_has(data):
    outer = data.mount(0, name="one")
    link = claim_link(data.node(1).pod_directory("db"), "v")
    link.parent.mkdir(parents=True)
    link.symlink_to(outer)
    assert not data.mount(0, "inner", name="two").is_relative_to(outer)


@pytest.mark.parametrize(("text", "has_files"), [("", False), ("r", True)])
def test_file_counts_as_data_unless_it_is_empty(data, text, has_files):
    source = {"path": str(data.path), "type": "FileOrCreate"}
    left = data.mount(1, name="one", hostPath=source)
    left.write_text(text)
    data.volumes.clear()
    assert (data.mount(0, name="two", hostPath=source) == left) == has_files


def test_directory_that_a_database_has_made_private_counts_as_data(data, monkeypatch):
    private = data.mount_own(1)
    scandir = os.scandir

    def denied(path):
        if path == private:
            raise PermissionError(errno.EACCES, "private")
        return scandir(path)

    monkeypatch.setattr(os, "scandir", denied)
    assert data.mount(0) == private


def test_renamed_copy_loses_its_record_although_nothing_else_changes(data):
    data.created = BEFORE_UPGRADE
    data.mount_own(0, write="kept")
    other = data.mount_own(1, write="given up")
    data.mount(0)
    other.rename(other.with_name("aside"))
    data.mount(0)
    assert not list(data.cluster.glob("volumes/*node-1/.volumes/*"))


def test_backup_says_from_when_on_all_volumes_have_records(data):
    data.mount(0, "other", name="recorded")
    (data.cluster / "kubelet-node-0/host-paths/placements").write_text(str(10**9))  # The time of a restore.
    data.mount_own(1, write="rows")
    place = data.mount(0, name="new", accessModes=FOR_SEVERAL_NODES)
    assert place == data.mount_own(0) and "HostPathOnOtherNodes" not in data.notes
