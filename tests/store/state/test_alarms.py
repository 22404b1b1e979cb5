"""What raised alarms refuse, and how they end."""

import pytest

from minik8s.store.errors import CORRUPT, NO_SPACE, EtcdError
from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.store.state.machines import alarm, refusal, transaction
from tests.store.state.operations import delete, nested, put

PUT = commands.PUT + rpc.PutRequest(key=b"a").SerializeToString()
DELETE = commands.DELETE_RANGE + rpc.DeleteRangeRequest(key=b"a").SerializeToString()
GRANT = commands.LEASE_GRANT + rpc.LeaseGrantRequest(ID=1, TTL=9).SerializeToString()
REVOKE = commands.LEASE_REVOKE + rpc.LeaseRevokeRequest(ID=1).SerializeToString()
COMPACT = commands.COMPACT + rpc.CompactionRequest(revision=1).SerializeToString()
PUTTING = rpc.TxnRequest(failure=[rpc.RequestOp(request_put=rpc.PutRequest(key=b"b"))])
TXN_PUT = commands.TXN + PUTTING.SerializeToString()
TXN_NESTED = commands.TXN + rpc.TxnRequest(success=[rpc.RequestOp(request_txn=PUTTING)]).SerializeToString()
TXN_DELETE = (
    commands.TXN
    + rpc.TxnRequest(success=[rpc.RequestOp(request_delete_range=rpc.DeleteRangeRequest(key=b"a"))]).SerializeToString()
)


def machine_with(kind: int) -> StoreStateMachine:
    machine = StoreStateMachine()
    machine.apply(PUT)
    machine.apply(alarm(rpc.AlarmRequest.ACTIVATE, kind))
    return machine


@pytest.mark.parametrize("command", [PUT, GRANT, TXN_PUT, TXN_NESTED])
def test_nospace_alarm_rejects_new_data(command):
    machine = machine_with(rpc.NOSPACE)
    result = machine.apply(command)
    assert isinstance(result, EtcdError)
    assert result.kind == NO_SPACE
    assert machine.space.mvcc.revision == 2


@pytest.mark.parametrize("command", [DELETE, TXN_DELETE, COMPACT])
def test_nospace_alarm_allows_freeing_space(command):
    assert not isinstance(machine_with(rpc.NOSPACE).apply(command), EtcdError)


@pytest.mark.parametrize("command", [PUT, DELETE, TXN_DELETE, GRANT, REVOKE, COMPACT])
def test_corrupt_alarm_rejects_all_requests(command):
    machine = machine_with(rpc.CORRUPT)
    assert machine.apply(command).kind == CORRUPT
    with pytest.raises(EtcdError, match="corrupt cluster"):
        machine.alarms.check_read()


def test_an_alarm_stays_until_each_member_that_raised_it_is_disarmed():
    machine = machine_with(rpc.NOSPACE)
    machine.apply(alarm(rpc.AlarmRequest.ACTIVATE, member=8))
    assert [(m.memberID, m.alarm) for m in machine.alarms.list_alarms()] == [(7, rpc.NOSPACE), (8, rpc.NOSPACE)]
    assert machine.alarms.list_alarms(rpc.CORRUPT) == []
    machine.apply(alarm(rpc.AlarmRequest.DEACTIVATE))
    assert isinstance(machine.apply(PUT), EtcdError)
    machine.apply(alarm(rpc.AlarmRequest.DEACTIVATE, member=8))
    assert not isinstance(machine.apply(PUT), EtcdError)
    assert rpc.AlarmResponse.FromString(machine.apply(alarm(rpc.AlarmRequest.DEACTIVATE)).body) == rpc.AlarmResponse()


def test_transaction_adds_data_if_any_of_its_operations_is_a_put():
    machine = machine_with(rpc.NOSPACE)
    assert refusal(machine, transaction(delete("a"), put("b"))) == NO_SPACE
    assert refusal(machine, transaction(nested([delete("a")]))) is None


def test_corrupt_alarm_counts_beside_another_alarm_and_can_be_disarmed():
    machine = machine_with(rpc.CORRUPT)
    machine.apply(alarm(rpc.AlarmRequest.ACTIVATE, rpc.NOSPACE))
    assert refusal(machine, DELETE) == CORRUPT
    machine.apply(alarm(rpc.AlarmRequest.DEACTIVATE, rpc.CORRUPT))
    assert refusal(machine, DELETE) is None


def test_snapshot_replaces_the_alarms_that_a_member_had():
    machine = machine_with(rpc.CORRUPT)
    machine.restore(machine_with(rpc.NOSPACE).snapshot())
    assert [member.alarm for member in machine.alarms.list_alarms()] == [rpc.NOSPACE]
