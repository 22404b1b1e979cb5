"""A member that is started with --force-new-cluster continues alone with all that its disk has, and does so once."""

import itertools
import os
import random
import shutil
from contextlib import closing

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.backups import forced_cluster
from minik8s.store.backups.restore_member_data import LEAP, read_stopped_member
from minik8s.store.cluster_record import read_cluster, write_cluster
from minik8s.store.initial_cluster import parse_cluster
from minik8s.store.predecessors import predecessors_in
from minik8s.store.raft.wal import LogSegments
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.store.backups.member_logs import put, write_log
from tests.store.raft.storages import record_syncs
from tests.store.whole_members import WholeMembers

FLAGS = parse_cluster("a=http://127.0.0.1:1,b=http://127.0.0.1:2", "token")


def force(data_dir, name: str = "a") -> None:
    forced_cluster.force_new_cluster(data_dir, name, FLAGS, random.Random())


def messages(caplog) -> str:
    return str([vars(record) for record in caplog.records])


@pytest.mark.parametrize("name", ["a", "b"])
def test_entries_that_are_not_known_to_be_committed_are_kept_under_any_name(tmp_path, caplog, name):
    write_log(tmp_path, put(b"first"), put(b"last"))
    force(tmp_path, name)
    mvcc = read_stopped_member(tmp_path, name).machine.space.mvcc
    assert (mvcc.key_count, mvcc.revision) == (2, 3 + LEAP)
    assert read_cluster(tmp_path).peer_urls == {name: FLAGS.peer_urls[name]}
    assert "has kept this member's whole log" in messages(caplog)
    assert "'keys': 2" in messages(caplog)


def test_store_that_is_forced_again_names_both_predecessors(tmp_path):
    write_log(tmp_path, commands.set_cluster_id_command(7))
    force(tmp_path)
    forced_id = read_stopped_member(tmp_path, "a").machine.cluster_id
    force(tmp_path)
    origin = read_stopped_member(tmp_path, "a").origin
    assert [predecessor.cluster_id for predecessor in predecessors_in(origin)] == [forced_id, 7]


def test_member_without_its_log_says_that_only_its_snapshot_is_kept(tmp_path, caplog):
    write_log(tmp_path, put(b"key"))
    force(tmp_path)
    shutil.rmtree(tmp_path / "wal")
    force(tmp_path)
    assert "Writes after that snapshot are lost" in messages(caplog)


def test_force_that_fails_at_any_step_is_completed_by_the_next_start(tmp_path, monkeypatch):
    def fail_at(number: int) -> None:
        calls = itertools.count()

        def fsync(descriptor: int) -> None:
            if next(calls) == number:
                raise OSError(28, "No space left on device")

        monkeypatch.setattr(os, "fsync", fsync)

    for number in itertools.count():
        data_dir = tmp_path / str(number)
        fail_at(-1)
        write_log(data_dir, put(b"key"))
        fail_at(number)
        try:
            force(data_dir)
        except StartError:
            if forced_cluster.is_due(data_dir, has_flag=True):
                force(data_dir)
        else:
            break
        mvcc = read_stopped_member(data_dir, "a").machine.space.mvcc
        assert (mvcc.key_count, mvcc.revision) == (1, 2 + LEAP)
        assert not forced_cluster.is_due(data_dir, has_flag=True)
    assert number > 8


@pytest.mark.parametrize("assigned_name", ["", "id=7"])
def test_data_that_is_known_to_differ_is_refused(tmp_path, assigned_name):
    entry = rpc.Member(ID=7, name=assigned_name or "a")
    write_log(tmp_path, commands.mark_corrupt_command(entry, is_corrupt=True), assigned_name=assigned_name)
    with pytest.raises(StartError, match="the alarm CORRUPT is raised for a"):
        force(tmp_path)


def test_added_member_is_refused_only_if_it_has_received_nothing(tmp_path):
    logs = {"empty": [], "with id": [commands.set_cluster_id_command(7)], "with key": [put(b"key")]}
    for folder, logged in logs.items():
        write_log(tmp_path / folder, *logged)
        (tmp_path / folder / "initial-cluster-state").write_text("existing")
    with pytest.raises(StartError, match="has not received its data"):
        force(tmp_path / "empty")
    assert not forced_cluster.is_due(tmp_path / "empty", has_flag=False)
    for folder in ("with id", "with key"):
        force(tmp_path / folder)
        assert forced_cluster.had_flag(tmp_path / folder)


@scenario
async def test_data_of_a_running_member_is_not_touched(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("a")
        with pytest.raises(StartError, match="in use by another process"):
            force(tmp_path / "a")
    assert not forced_cluster.is_due(tmp_path / "a", has_flag=False)


@pytest.mark.long
@scenario
async def test_flag_that_is_left_does_not_split_the_store_and_acts_again_after_a_start_without_it(tmp_path, caplog):
    async with WholeMembers(tmp_path) as members:
        await members.found("ab")
        await members.put("a", "old")
        cluster_ids = [members["a"].service.cluster_id]
        await members.stop_all()

        members.start("a", "ab", joins=True, forces_new_cluster=True)
        assert await members.keys("a") == {"old"}
        await members.add("c", at="a")
        members.start("c", "ac", joins=True, forces_new_cluster=True)  # with a copy of the unit file
        await members.ready("ac")
        cluster_ids.append(members["a"].service.cluster_id)

        for has_flag in (True, False):
            await members.stop_all()
            for name in "ac":
                members.start(name, "ac", forces_new_cluster=has_flag)
            await members.ready("ac")
            assert {members[name].service.cluster_id for name in "ac"} == {cluster_ids[-1]}
        assert "last start had it, too" in messages(caplog)

        await members.stop_all()
        members.start("c", "ac", forces_new_cluster=True)
        assert await members.keys("c") == {"old"}
        assert members["c"].service.consensus.members == ("c",)
        assert len({*cluster_ids, members["c"].service.cluster_id}) == 3


@pytest.mark.long
@scenario
async def test_old_member_cannot_join_with_its_data_even_if_it_is_added_by_name(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("ab")
        await members.stop_all()
        members.start("a", "ab", forces_new_cluster=True)
        await members.add("b", at="a", by_name=True, is_learner=True)
        members.start("b", "ab", joins=True)
        with pytest.raises(ExceptionGroup) as refusal:
            await members.ready("b")
        assert refusal.group_contains(StartError, match="started with --force-new-cluster")


@pytest.mark.parametrize(("file", "is_due"), [("wal/LOCK", False), ("wal/1.wal", True), ("snap/1.snap", True)])
def test_flag_acts_only_on_a_log_or_a_snapshot(tmp_path, caplog, file, is_due):
    (tmp_path / file).parent.mkdir()
    (tmp_path / file).touch()
    assert forced_cluster.is_due(tmp_path, has_flag=True) == is_due
    forced_cluster.warn_of_ignored_flag(tmp_path)
    assert ("no data to keep" in messages(caplog)) != is_due


def test_flag_acts_again_after_a_start_without_it_and_each_start_is_recorded_durably(tmp_path, monkeypatch):
    write_log(tmp_path, put(b"key"))
    syncs = record_syncs(monkeypatch)
    for has_flag in (True, False, False):
        syncs.clear()
        forced_cluster.record_flag(tmp_path, has_flag=has_flag)
        assert forced_cluster.is_due(tmp_path, has_flag=True) != has_flag
        assert [name for name, _ in syncs] == ["wal"]


def test_staged_state_is_completed_without_the_flag_but_not_beside_another_process(tmp_path):
    write_log(tmp_path, put(b"key"))
    (tmp_path / "snap").mkdir()
    forced_cluster.stage_snapshot(tmp_path, StoreStateMachine(), [])
    assert forced_cluster.is_due(tmp_path, has_flag=False)
    with closing(LogSegments(tmp_path / "wal", member="a", segment_bytes=0)) as other:
        other.lock()
        with pytest.raises(StartError, match="in use by another process"):
            force(tmp_path)
    assert list(tmp_path.glob("wal/*.wal"))


def test_staged_state_is_durable_before_the_log_goes_and_the_member_then_joins_nobody(tmp_path, monkeypatch):
    write_log(tmp_path, put(b"key"))
    (tmp_path / "initial-cluster-state").write_text("existing")
    (tmp_path / "snap").mkdir()
    forced_cluster.stage_snapshot(tmp_path, StoreStateMachine(), [])
    syncs = record_syncs(monkeypatch)
    force(tmp_path)
    assert syncs[0] == ("snap", ["FORCED"])
    assert (tmp_path.name, ["snap", "wal"]) in syncs


def test_founder_without_keys_can_be_forced_and_its_record_outranks_its_flags(tmp_path):
    write_log(tmp_path)
    (tmp_path / "initial-cluster-state").write_text("new")
    recorded = parse_cluster("a=http://127.0.0.1:3,c=http://127.0.0.1:4", "recorded")
    write_cluster(tmp_path, recorded)
    force(tmp_path)
    [predecessor] = predecessors_in(read_stopped_member(tmp_path, "a").origin)
    assert (predecessor.cluster_id, predecessor.refounded_id) == (recorded.id, recorded.id)
    assert read_cluster(tmp_path).token == "recorded"


def test_each_step_of_the_switch_is_durable_before_the_next_one(tmp_path, monkeypatch):
    write_log(tmp_path, put(b"key"))
    force(tmp_path)
    (old,) = tmp_path.glob("snap/*.snap")
    old.rename(old.with_name(f"{'9' * len(old.stem)}.snap"))
    (tmp_path / "wal/old.wal").touch()
    syncs = record_syncs(monkeypatch)
    forced_cluster.stage_snapshot(tmp_path, StoreStateMachine(), [])
    assert [content for _, content in syncs] == [(tmp_path / "snap/FORCED").read_bytes()]
    force(tmp_path)
    assert syncs[-2:] == [("snap", ["FORCED"]), ("snap", [old.name])]
    without_log = [name for name, content in syncs if name in ("wal", tmp_path.name) and "old.wal" not in content]
    assert without_log[0] == "wal"
