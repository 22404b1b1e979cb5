"""What a member knows of its cluster, and what its observers are told."""

import pytest

from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.state import operations
from tests.store.state.machines import alarm, delete, grant, machine_after, publish, put, renew, revoke, transaction


def test_cluster_id_cannot_be_changed_once_set():
    machine = StoreStateMachine()
    machine.apply(commands.set_cluster_id_command(5))
    machine.apply(commands.set_cluster_id_command(6))
    assert machine.cluster_id == 5


def test_member_published_with_a_reused_name_replaces_the_old_member():
    machine = StoreStateMachine()
    for member_id in (1, 2):
        machine.apply(commands.PUBLISH + rpc.Member(ID=member_id, name="s1").SerializeToString())
    assert list(machine.members) == [2]


def test_transaction_may_read_a_past_revision_with_the_largest_limit():
    machine = machine_after(put(b"a"))
    read = rpc.RangeRequest(key=b"a", range_end=b"b", revision=2, limit=2**63 - 1)
    request = rpc.TxnRequest(success=[operations.put("a"), rpc.RequestOp(request_range=read)])
    response = rpc.TxnResponse.FromString(machine.apply(commands.TXN + request.SerializeToString()).body)
    assert [kv.mod_revision for kv in response.responses[1].response_range.kvs] == [2]


def test_member_was_in_the_cluster_once_it_has_published_client_urls():
    machine = machine_after(publish(ID=1, name="started", clientURLs=["http://a"]), publish(ID=2, name="added"))
    assert [machine.was_in_cluster(name) for name in ("started", "added", "unknown")] == [True, False, False]


@pytest.mark.parametrize("is_corrupt", [True, False])
def test_mark_of_corruption_changes_nothing_else_of_a_member(is_corrupt):
    member = rpc.Member(ID=1, name="s1", isCorrupt=not is_corrupt)
    machine = machine_after(commands.mark_corrupt_command(member, is_corrupt=is_corrupt))
    assert machine.members == {1: rpc.Member(ID=1, name="s1", isCorrupt=is_corrupt)}


class Observer:
    """Records all that a state machine announces."""

    def __init__(self, machine):
        self.events = []
        machine.observers.append(self)
        machine.member_observers.append(lambda: self.events.append("members changed"))
        for observers in (machine.token_observers, machine.comparison_observers, machine.disarm_observers):
            observers.append(self.events.append)

    def revision_committed(self, revision):
        self.events.append(f"revision {revision}")

    def lease_renewed(self, lease):
        self.events.append(f"renewed {lease.id}")

    def lease_ended(self, lease_id):
        self.events.append(f"ended {lease_id}")

    def state_restored(self, revision_before):
        self.events.append(f"restored after {revision_before}")


TOKEN = commands.IssuedToken(b"digest", "alice", 3, 100.0)
COMPARISON = rpc.StateComparison(id=1, member="s1", digest=5)


@pytest.mark.parametrize(
    ("log", "events"),
    [
        ([delete(b"a"), delete(b"a")], ["revision 3"]),
        ([grant(8)], ["renewed 8"]),
        ([renew(7), renew(8)], ["renewed 7"]),
        ([revoke(7), revoke(7)], ["ended 7", "revision 3"]),
        ([commands.restart_lease_timers_command(2)], ["renewed 7"]),
        ([publish(ID=1, name="s1")], ["members changed"]),
        ([commands.issue_token_command(TOKEN)], [TOKEN]),
        ([commands.comparison_command(COMPARISON)], [COMPARISON]),
        ([alarm("DEACTIVATE"), alarm("ACTIVATE")], []),
        ([alarm("ACTIVATE"), alarm("DEACTIVATE")], [rpc.AlarmMember(memberID=7, alarm=rpc.NOSPACE)]),
    ],
)
def test_observers_are_told_what_commands_have_done_and_nothing_else(log, events):
    machine = machine_after(grant(7), put(b"a", lease=7))
    observer = Observer(machine)
    for command in log:
        machine.apply(command)
    assert observer.events == events


def test_observers_are_told_which_leases_a_snapshot_has_ended_and_which_it_has():
    machine = machine_after(grant(7), grant(8))
    observer = Observer(machine)
    machine.restore(machine_after(grant(8), grant(9), put(b"a")).snapshot())
    assert observer.events == ["ended 7", "renewed 8", "renewed 9", "restored after 1", "members changed"]


@pytest.mark.parametrize(("keys", "expected"), [("a", []), ("abc", [True, False])])
def test_step_observers_are_called_between_operations_and_told_which_step_was_the_first(keys, expected):
    machine, calls = StoreStateMachine(), []
    machine.step_observers.append(calls.append)
    machine.apply(transaction(*map(operations.put, keys)))
    assert calls == expected
