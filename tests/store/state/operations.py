"""The operations and comparisons of transactions, and the whole responses of reads and transactions."""

from minik8s.store.state import long_reads, txn
from minik8s.store.state import range as ranges
from minik8s.store.state.response_body import BYTES_MAX, ResponseBody
from minik8s.store.steps import finish
from minik8s.wire.etcd import rpc_pb2 as rpc


def put(key: str, value: str = "", **options) -> rpc.RequestOp:
    return rpc.RequestOp(request_put=rpc.PutRequest(key=key.encode(), value=value.encode(), **options))


def delete(key: str, end: str = "", **options) -> rpc.RequestOp:
    return rpc.RequestOp(
        request_delete_range=rpc.DeleteRangeRequest(key=key.encode(), range_end=end.encode(), **options)
    )


def get(key: str, **options) -> rpc.RequestOp:
    return rpc.RequestOp(request_range=rpc.RangeRequest(key=key.encode(), **options))


def nested(then=(), otherwise=(), compare=()) -> rpc.RequestOp:
    return rpc.RequestOp(request_txn=rpc.TxnRequest(compare=compare, success=then, failure=otherwise))


def compare(key: str, target: int, result: int = rpc.Compare.EQUAL, **wanted) -> rpc.Compare:
    return rpc.Compare(key=key.encode(), target=target, result=result, **wanted)


def in_every_place(*operations: rpc.RequestOp) -> list[rpc.TxnRequest]:
    """Transactions that execute the operations: in each branch, and in each branch of a nested transaction."""
    false = [compare("a", rpc.Compare.VERSION, version=-1)]
    requests = []
    for inner in (operations, [nested(operations)], [nested([], operations, false)], [nested([nested(operations)])]):
        requests += [rpc.TxnRequest(success=inner), rpc.TxnRequest(compare=false, failure=inner)]
    return requests


def response_steps(function, *arguments):
    """Run the steps of a function that fills a ResponseBody, and return its bytes."""
    body = ResponseBody(BYTES_MAX)
    yield from function(*arguments, body)
    return bytes(body.finish())


def range_steps(mvcc, request: rpc.RangeRequest):
    return response_steps(long_reads.range_steps, mvcc, request)


def execute_range(mvcc, request: rpc.RangeRequest) -> bytes:
    """Read a range of any size in one step."""
    records, ending = ranges.select_records(mvcc, request)
    return b"".join([*ranges.encode_each(records, request), ending])


def execute_txn(space, request: rpc.TxnRequest) -> bytes:
    return finish(response_steps(txn.txn_steps, space, space.mvcc, request))
