"""A volume keeps its files, and gets no other's, when pods move, volumes change, and kubelets pause."""

import asyncio
import fcntl
import json
import os
import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from tests.node.kubelet.volumes.machine_files import locked_directory
from tests.sim.control.steered import in_virtual_time
from tests.sim.volumes.machine import Claim, Machine, Pause, Writer


class Cluster:
    """Two nodes, whose volumes are at or within one path that the machine lacks."""

    def __init__(self, directory: Path, path: Path) -> None:
        self.machine = Machine(directory, "current")
        self.path = path
        self.start_kubelets()

    def start_kubelets(self) -> None:
        for node in ("node-0", "node-1"):
            self.machine.start_kubelet(node)

    def create(self, name: str, inner: str = "", mode: str = "ReadWriteOnce", **fields) -> Claim:
        now_s = self.machine.now_s = self.machine.now_s + 1
        self.machine.claims[name] = Claim(name, f"{name}{now_s}", self.path / inner, mode, "current", now_s, **fields)
        return self.machine.claims[name]

    async def run(self, name: str, node: int) -> Path | None:
        """Runs a pod that writes to a volume, and returns its directory; None if it cannot start."""
        self.machine.now_s += 1
        pod = Writer(
            name, self.machine.claims[name], f"node-{node}", known_state="living", generation=self.machine.now_s
        )
        self.machine.writers.append(pod)
        if await self.machine.start_container(pod):
            (pod.directory / name).touch()
        self.machine.remove_pod(pod)
        return pod.directory

    def messages(self, reason: str) -> str:
        return "\n".join(message for _, its_reason, message in self.machine.events if its_reason == reason)

    def record_files(self) -> list[Path]:
        return sorted(self.machine.directory.glob("volumes/*/.volumes/*"))

    def keep_only_what_0_9_0_records(self) -> None:
        for file in self.record_files():
            record = json.loads(file.read_text())
            file.write_text(json.dumps({key: record[key] for key in ("format", "name", "uid", "path")}))


@pytest.fixture
def cluster(tmp_path, monkeypatch) -> Cluster:
    monkeypatch.setattr(os, "fsync", lambda descriptor: None)  # No test has a power cut.
    return Cluster(tmp_path, locked_directory(tmp_path, monkeypatch) / "data")


async def moved_volume(cluster: Cluster, name: str = "one") -> Path | None:
    """Returns the directory of a volume that has followed its pod from node-0 to node-1."""
    cluster.create(name)
    directory = await cluster.run(name, 0)
    assert await cluster.run(name, 1) == directory
    return directory


@in_virtual_time
async def test_new_volume_gets_a_directory_of_its_own_on_the_node_that_another_has_left(cluster):
    first = await moved_volume(cluster)
    cluster.create("two")
    second = await cluster.run("two", 0)
    assert second != first
    assert [await cluster.run("one", 0), await cluster.run("two", 1)] == [first, second]
    assert f"the cluster keeps that hostPath in {second}" in cluster.messages("HostPathOnNode")


@in_virtual_time
async def test_volume_that_is_older_than_the_kubelets_of_a_new_cluster_is_new(cluster):
    first = await moved_volume(cluster)
    cluster.create("two").created_s = 1
    cluster.machine.start_kubelet("node-2")
    assert await cluster.run("two", 0) != first


@pytest.mark.parametrize("is_running", [True, False])
@in_virtual_time
async def test_new_volume_shares_where_another_was_last_mounted_unless_that_runs_on_another_node(cluster, is_running):
    database = Writer("db", cluster.create("one"), "node-0", known_state="living")
    assert await cluster.machine.start_container(database)
    cluster.machine.writers.append(database)
    if not is_running:
        cluster.machine.remove_pod(database)
    await cluster.run("one", 1)
    cluster.create("two")
    assert (await cluster.run("two", 1) == database.directory) != is_running


@in_virtual_time
async def test_volume_that_was_not_mounted_before_a_backup_is_new_after_the_restore(cluster):
    cluster.create("two")
    first = await moved_volume(cluster)
    for root in cluster.machine.directory.glob("kubelet-*"):
        shutil.rmtree(root)
        HostPathRecords(root).mark_incomplete()
    cluster.start_kubelets()
    assert await cluster.run("two", 0) != first


@pytest.mark.parametrize(
    ("modes", "is_shared"),
    [
        (("ReadWriteOnce", "ReadWriteOnce"), False),
        (("ReadWriteOnce", "ReadOnlyMany"), True),
        (("ReadOnlyMany", "ReadWriteOnce"), True),
    ],
)
@in_virtual_time
async def test_volumes_that_allow_several_nodes_share_unless_both_claims_are_for_one(cluster, modes, is_shared):
    for name, mode in zip(("one", "two"), modes, strict=True):
        cluster.create(name, mode=mode, other_modes=("ReadWriteOnce", "ReadOnlyMany"))
    assert (await cluster.run("one", 0) == await cluster.run("two", 1)) == is_shared


@in_virtual_time
async def test_claim_of_an_earlier_mount_does_not_ask_for_its_successor(cluster):
    first = cluster.create("one", mode="ReadOnlyMany", other_modes=("ReadWriteOnce", "ReadOnlyMany"))
    directory = await cluster.run("one", 0)
    first.mode, first.bindings = "ReadWriteOnce", 2
    cluster.create("two", other_modes=("ReadOnlyMany",))
    assert await cluster.run("two", 1) != directory


@in_virtual_time
async def test_two_claims_for_one_node_on_a_path_of_the_machine_are_advised_to_part(cluster):
    cluster.path.mkdir()
    for node, name in enumerate(("one", "two")):
        cluster.create(name, other_modes=("ReadOnlyMany",))
        await cluster.run(name, node)
    assert "give each volume its own path" in cluster.messages("HostPathShared")


@pytest.mark.parametrize("affinity", [{"only_node": "node-1"}, {"is_on_linux": True}])
@in_virtual_time
async def test_volume_keeps_its_files_when_it_gets_a_node_affinity(cluster, affinity):
    directory = await moved_volume(cluster)
    vars(cluster.machine.claims["one"]).update(affinity)
    assert await cluster.run("one", 1) == directory


@in_virtual_time
async def test_volume_for_several_nodes_says_that_it_has_files_per_node(cluster):
    cluster.create("one", is_on_linux=True)
    first, second = await cluster.run("one", 0), await cluster.run("one", 1)
    assert f"does not get the files in {first}" in cluster.messages("HostPathOnOtherNodes")
    cluster.create("one")
    assert [await cluster.run("one", 0), await cluster.run("one", 1)] == [first, second]


@in_virtual_time
async def test_nested_volumes_that_are_applied_again_keep_their_files(cluster):
    directories = []
    for node in (0, 1):
        cluster.create("web")
        cluster.create("db", "db")
        directories.append([await cluster.run("web", node), await cluster.run("db", node)])
    assert directories[0] == directories[1]


@in_virtual_time
async def test_volume_that_is_applied_again_does_not_get_back_files_that_another_has_taken_over(cluster):
    directory = await moved_volume(cluster)
    del cluster.machine.claims["one"]
    cluster.create("two")
    assert await cluster.run("two", 1) == directory
    assert 'the deleted volume "one"' in cluster.messages("HostPathTakenOver")
    cluster.create("one")
    assert await cluster.run("one", 0) != directory


@in_virtual_time
async def test_new_volume_prefers_what_was_left_on_its_node(cluster):
    directories = []
    for node in (0, 1):
        cluster.create(f"old-{node}")
        directories.append(await cluster.run(f"old-{node}", node))
    cluster.machine.claims.clear()
    cluster.create("new")
    assert await cluster.run("new", 1) == directories[1]


@in_virtual_time
async def test_volume_for_one_host_takes_over_nothing_from_another_node(cluster):
    cluster.create("one")
    directory = await cluster.run("one", 0)
    del cluster.machine.claims["one"]
    cluster.create("two", only_node="node-1")
    assert await cluster.run("two", 1) != directory


@pytest.mark.parametrize("is_applied_again", [True, False])
@in_virtual_time
async def test_volume_does_not_share_with_one_that_takes_its_files_to_another_host(cluster, is_applied_again):
    first = cluster.create("one")
    directory = await cluster.run("one", 1)
    if is_applied_again:
        first = cluster.create("one")
    first.only_node = "node-0"
    cluster.create("two", only_node="node-1")
    assert await cluster.run("two", 1) != directory
    assert await cluster.run("one", 0) == directory


@in_virtual_time
async def test_volume_gets_the_files_that_one_for_another_host_has_left_and_is_not_said_to_share(cluster):
    cluster.create("one", only_node="node-1")
    directory = await cluster.run("one", 1)
    cluster.create("one", only_node="node-0")
    assert await cluster.run("one", 0) != directory
    cluster.create("two", only_node="node-1")
    assert await cluster.run("two", 1) == directory
    assert not cluster.messages("HostPathShared")


@pytest.mark.parametrize("order", [("one", "two"), ("two", "one")])
@pytest.mark.parametrize("is_emptied", [True, False])
@in_virtual_time
async def test_volumes_that_have_met_part_if_they_are_emptied_and_created_for_two_hosts(cluster, order, is_emptied):
    nodes = {"one": 0, "two": 1}
    for name in nodes:
        cluster.create(name)
        shared = await cluster.run(name, 0)
    for name, node in nodes.items():
        cluster.create(name, only_node=f"node-{node}")
        if is_emptied:
            (shared / name).unlink()
    directories = [await cluster.run(name, nodes[name]) for name in order]
    assert len(set(directories)) == (2 if is_emptied else 1)
    assert [await cluster.run(name, nodes[name]) for name in order] == directories


@pytest.mark.parametrize(("is_created_again", "only_node"), [(False, "node-1"), (True, "")])
@in_virtual_time
async def test_emptied_volume_keeps_its_directory_unless_it_is_created_for_one_host(
    cluster, is_created_again, only_node
):
    volume = cluster.create("one")
    directory = await cluster.run("one", 0)
    (directory / "one").unlink()
    cluster.create("two")
    if is_created_again:
        volume = cluster.create("one")
    volume.only_node = only_node
    assert await cluster.run("one", 1) == directory


@pytest.mark.parametrize("step", [1, 2, 3])
@in_virtual_time
async def test_paused_kubelet_does_not_take_the_files_of_a_newer_volume(cluster, step):
    cluster.create("one")
    pause = cluster.machine.pauses["node-0"] = Pause(step)
    paused = asyncio.create_task(cluster.run("one", 0))
    await pause.has_begun.wait()
    cluster.create("two")
    newer = await cluster.run("two", 1)
    pause.has_ended.set()
    assert await paused not in (newer, None)


@in_virtual_time
async def test_locked_path_delays_only_a_mount_that_changes_a_record_and_an_event_says_so(cluster):
    directory = await moved_volume(cluster)
    cluster.create("two")
    descriptor = os.open(cluster.machine.directory / "kubelet-node-0", os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)  # as a paused kubelet of release 0.9.0
    asyncio.get_running_loop().call_later(60, os.close, descriptor)
    assert await cluster.run("one", 1) == directory
    assert await cluster.run("two", 1) is None
    assert "Check whether a node is paused" in cluster.messages("FailedMount")
    await asyncio.sleep(60)
    assert await cluster.run("two", 1) is not None


@in_virtual_time
async def test_refresh_does_not_count_as_a_move(cluster):
    first = Writer("first", cluster.create("one", mode="ReadWriteMany"), "node-0", known_state="living")
    assert await cluster.machine.start_container(first)
    await cluster.run("one", 1)
    records = [file.read_text() for file in cluster.record_files()]
    await cluster.machine.refresh_volumes(first)
    assert [file.read_text() for file in cluster.record_files()] == records


@in_virtual_time
async def test_volume_of_0_9_0_may_have_moved_so_a_new_one_keeps_away(cluster):
    directory = await moved_volume(cluster)
    cluster.keep_only_what_0_9_0_records()
    cluster.create("two")
    assert await cluster.run("two", 0) != directory
    assert await cluster.run("one", 1) == directory


@in_virtual_time
async def test_volumes_of_0_9_0_with_an_affinity_are_on_their_nodes(cluster):
    cluster.create("everywhere", "x", is_on_linux=True)
    cluster.create("pinned", "y", only_node="node-0")
    first, pinned = await cluster.run("everywhere", 0), await cluster.run("pinned", 0)
    cluster.keep_only_what_0_9_0_records()
    assert await cluster.run("everywhere", 1) != first == await cluster.run("everywhere", 0)
    cluster.create("neighbor", "y")
    assert await cluster.run("neighbor", 0) == pinned


@in_virtual_time
async def test_volume_keeps_the_new_files_that_0_9_0_has_given_to_it_when_it_was_applied_again(cluster):
    cluster.create("one")
    await cluster.run("one", 0)
    (file,) = cluster.record_files()
    first_record = file.read_text()
    file.unlink()
    cluster.create("one", only_node="node-1")
    directory = await cluster.run("one", 1)
    file.write_text(first_record)
    cluster.keep_only_what_0_9_0_records()

    cluster.machine.claims["one"].only_node = ""
    assert await cluster.run("one", 0) == directory
    cluster.create("one")
    assert await cluster.run("one", 0) == directory


@in_virtual_time
async def test_record_that_0_9_0_has_kept_after_a_takeover_does_not_count(cluster):
    directory = await moved_volume(cluster)
    (file,) = cluster.record_files()
    first_record = file.read_text()
    del cluster.machine.claims["one"]
    cluster.create("two")
    assert await cluster.run("two", 1) == directory
    file.write_text(first_record)
    cluster.keep_only_what_0_9_0_records()

    cluster.create("one")
    assert await cluster.run("one", 0) != directory


@pytest.mark.parametrize(("affinity", "is_found"), [({"only_node": "node-1"}, True), ({"is_on_linux": True}, False)])
@in_virtual_time
async def test_moved_volume_of_0_8_0_finds_its_files_after_a_new_affinity_or_names_them(cluster, affinity, is_found):
    cluster.machine.release = "0.8.0"
    cluster.start_kubelets()
    directory = await moved_volume(cluster)
    cluster.machine.release = "current"
    cluster.start_kubelets()
    vars(cluster.machine.claims["one"]).update(affinity)
    assert (await cluster.run("one", 1) == directory) == is_found
    assert (str(directory) in cluster.messages("HostPathOnOtherNodes")) != is_found


@in_virtual_time
async def test_new_volume_keeps_away_from_a_volume_of_0_8_0_that_has_no_record_yet(cluster):
    cluster.machine.release = "0.8.0"
    cluster.start_kubelets()
    directory = await moved_volume(cluster)
    cluster.machine.release = "current"
    cluster.start_kubelets()
    cluster.create("two", "inner")
    assert not (await cluster.run("two", 0)).is_relative_to(directory)


@in_virtual_time
async def test_volume_of_0_9_0_cannot_have_moved_on_a_machine_with_one_node(cluster):
    shutil.rmtree(cluster.machine.directory / "kubelet-node-1")
    cluster.create("one")
    directory = await cluster.run("one", 0)
    cluster.keep_only_what_0_9_0_records()
    cluster.create("two")
    assert await cluster.run("two", 0) == directory


@in_virtual_time
async def test_volume_with_files_per_node_has_no_directory_twice(cluster):
    directory = await moved_volume(cluster)
    cluster.create("everywhere", is_on_linux=True)
    assert await cluster.run("everywhere", 1) == directory
    del cluster.machine.claims["one"]
    assert await cluster.run("everywhere", 0) != directory


@in_virtual_time
async def test_volume_with_an_affinity_shares_with_no_other_node(cluster):
    cluster.create("pinned", mode="ReadWriteMany", only_node="node-0")
    cluster.create("free", mode="ReadWriteMany")
    assert await cluster.run("pinned", 0) != await cluster.run("free", 1)


@in_virtual_time
async def test_volume_keeps_its_files_if_a_new_one_around_it_has_come_while_it_was_deleted(cluster):
    cluster.create("db", "db")
    directory = await cluster.run("db", 0)
    del cluster.machine.claims["db"]
    cluster.create("web")
    await cluster.run("web", 0)
    cluster.create("db", "db")
    assert await cluster.run("db", 1) == directory


@in_virtual_time
async def test_volume_that_has_followed_its_pod_has_no_files_per_node_any_more(cluster):
    cluster.create("one", is_on_linux=True)
    directory = await cluster.run("one", 0)
    again = cluster.create("one")
    await cluster.run("one", 1)
    again.is_on_linux = True
    assert await cluster.run("one", 0) == directory


@in_virtual_time
async def test_kubelet_that_may_not_list_volumes_takes_no_record_for_left_behind(cluster):
    cluster.create("one")
    directory = await cluster.run("one", 0)
    cluster.machine.kubelets["node-1"] = replace(cluster.machine.kubelets["node-1"], volume_reader=None)
    cluster.create("two")
    assert await cluster.run("two", 1) != directory
