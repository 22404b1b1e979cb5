"""What a member knows of its cluster."""

from minik8s.store.state import commands
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.wire.etcd import rpc_pb2 as rpc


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
    machine, put = StoreStateMachine(), rpc.PutRequest(key=b"a")
    machine.apply(commands.PUT + put.SerializeToString())
    read = rpc.RangeRequest(key=b"a", range_end=b"b", revision=2, limit=2**63 - 1)
    request = rpc.TxnRequest(success=[rpc.RequestOp(request_put=put), rpc.RequestOp(request_range=read)])
    response = rpc.TxnResponse.FromString(machine.apply(commands.TXN + request.SerializeToString()).body)
    assert [kv.mod_revision for kv in response.responses[1].response_range.kvs] == [2]
