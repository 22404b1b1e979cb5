"""The only member of a store takes the name of its next start, and keeps all that clients can see."""

import itertools
import os
import random

import pytest

from minik8s.kit.process.errors import StartError
from minik8s.store.backups import forced_cluster
from minik8s.store.backups.restore_member_data import read_stopped_member
from minik8s.store.backups.restored_member import write_restored_member
from minik8s.store.backups.sole_member import rename_sole_member
from minik8s.store.cluster_record import read_cluster, write_cluster
from minik8s.store.initial_cluster import parse_cluster
from minik8s.store.predecessors import predecessors_in
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.store.backups.member_logs import put, write_log
from tests.store.whole_members import WholeMembers

URL, OTHER_URL = ("http://127.0.0.1:1",), ("http://127.0.0.1:2",)


def write_member(data_dir, members: str = f"a={URL[0]}") -> None:
    write_log(data_dir, commands.set_cluster_id_command(7), commands.restart_lease_timers_command(9), put(b"key"))
    write_cluster(data_dir, parse_cluster(members, "token"))


@pytest.mark.parametrize(
    ("listed", "urls"), [({}, URL), ({"b": OTHER_URL}, OTHER_URL), ({"b": URL, "a": OTHER_URL}, URL)]
)
def test_renamed_member_keeps_id_and_history_and_its_url_unless_the_flags_list_another(tmp_path, listed, urls):
    write_member(tmp_path)
    rename_sole_member(tmp_path, "b", listed)
    machine = read_stopped_member(tmp_path, "b").machine
    mvcc = machine.space.mvcc
    assert (machine.cluster_id, mvcc.key_count, mvcc.revision, machine.space.leases.term) == (7, 1, 2, 0)
    assert mvcc.compact_revision < 2
    assert read_cluster(tmp_path).peer_urls == {"b": urls}
    assert not forced_cluster.had_flag(tmp_path)


def test_flag_that_has_acted_does_not_act_again_after_a_renaming(tmp_path):
    write_member(tmp_path)
    forced_cluster.record_flag(tmp_path, has_flag=True)
    rename_sole_member(tmp_path, "b", {})
    assert not forced_cluster.is_due(tmp_path, has_flag=True)


def test_member_with_a_peer_is_not_renamed(tmp_path):
    write_member(tmp_path, f"a={URL[0]},c={OTHER_URL[0]}")
    rename_sole_member(tmp_path, "b", {})
    assert forced_cluster.recorded_member(tmp_path) == ("a", URL)


def test_copy_of_the_directory_of_a_listed_peer_is_refused(tmp_path):
    write_member(tmp_path)
    with pytest.raises(StartError, match="A new member needs an empty data directory"):
        rename_sole_member(tmp_path, "b", {"a": URL, "b": OTHER_URL})
    assert forced_cluster.recorded_member(tmp_path) == ("a", URL)


def test_renaming_that_fails_at_any_step_is_completed_by_the_next_start(tmp_path, monkeypatch):
    calls = itertools.count()
    failing_call = -1

    def fsync(descriptor: int) -> None:
        if next(calls) == failing_call:
            raise OSError(28, "No space left on device")

    monkeypatch.setattr(os, "fsync", fsync)
    for number in itertools.count():
        data_dir = tmp_path / str(number)
        write_member(data_dir)
        failing_call = next(calls) + 1 + number
        try:
            rename_sole_member(data_dir, "b", {})
            break
        except StartError:
            if forced_cluster.is_due(data_dir, has_flag=False):
                forced_cluster.force_new_cluster(data_dir, "b", parse_cluster(f"b={URL[0]}", ""), random.Random())
            rename_sole_member(data_dir, "b", {})
        machine = read_stopped_member(data_dir, "b").machine
        assert (machine.cluster_id, machine.space.mvcc.revision) == (7, 2)
    assert number > 8


@pytest.mark.long
@scenario
async def test_renamed_member_of_a_forced_store_keeps_its_predecessor_and_grows_and_is_then_not_renamed(tmp_path):
    async with WholeMembers(tmp_path) as members:
        await members.found("a")
        await members.stop_all()
        members.start("a", "a", forces_new_cluster=True)
        await members.ready("a")
        await members.put("a", "key")
        await members.stop_all()

        rename_sole_member(tmp_path / "a", "b", {"b": (members.peer_urls["b"],)})
        assert forced_cluster.had_flag(tmp_path / "a")
        service = members.start("b", "b", folder="a").service
        await members.ready("b")
        await members.add("c", at="b")
        members.start("c", "bc", joins=True)
        assert await members.keys("c") == {"key"}
        assert {member.givenName or member.name for member in service.machine.members.values()} == {"b", "c"}
        assert len(predecessors_in(members["c"].service.consensus.origin())) == 1
        await members.stop_all()
    rename_sole_member(tmp_path / "a", "d", {})
    assert forced_cluster.recorded_member(tmp_path / "a")[0] == "b"


def test_record_without_data_is_left_to_the_start(tmp_path):
    (tmp_path / "wal").mkdir()
    write_cluster(tmp_path, parse_cluster(f"a={URL[0]}", "token"))
    rename_sole_member(tmp_path, "b", {})
    assert forced_cluster.recorded_member(tmp_path) == ("a", URL)


def test_member_that_keeps_its_name_keeps_its_log(tmp_path):
    write_member(tmp_path)
    rename_sole_member(tmp_path, "a", {"a": URL})
    assert list(tmp_path.glob("wal/*.wal"))


def test_restored_member_that_has_not_run_gets_the_name_in_its_record(tmp_path):
    write_restored_member(StoreStateMachine(), tmp_path, parse_cluster(f"a={URL[0]}", "token"))
    rename_sole_member(tmp_path, "b", {})
    assert read_cluster(tmp_path) == parse_cluster(f"b={URL[0]}", "token")


def test_renamed_member_has_no_entry_and_no_alarm_of_its_old_id(tmp_path):
    alarm = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=7, alarm=rpc.NOSPACE)
    published = commands.PUBLISH + rpc.Member(ID=7, name="a").SerializeToString()
    write_log(tmp_path, published, commands.ALARM + alarm.SerializeToString())
    write_cluster(tmp_path, parse_cluster(f"a={URL[0]}", "token"))
    rename_sole_member(tmp_path, "b", {})
    machine = read_stopped_member(tmp_path, "b").machine
    assert not machine.members and not machine.raised_alarms
