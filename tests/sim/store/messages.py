"""Converts etcd's messages to the types of `store.verify`."""

from typing import Any, NamedTuple

from google.protobuf.message_factory import GetMessageClass

from minik8s.tools.verify import history as h
from minik8s.wire.etcd import election_pb2, lock_pb2
from minik8s.wire.etcd import rpc_pb2 as rpc
from minik8s.wire.minik8s import sessions_pb2


class Method(NamedTuple):
    """A gRPC method, and the classes of its messages."""

    path: str
    request: Any
    response: Any


METHODS = {
    method.name: Method(
        f"/{service.full_name}/{method.name}", GetMessageClass(method.input_type), GetMessageClass(method.output_type)
    )
    for file in (rpc, lock_pb2, election_pb2, sessions_pb2)
    for service in file.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
KEY_METHODS = ("Range", "Put", "DeleteRange", "Txn")
COMPARED_FIELDS = ("version", "create_revision", "mod_revision", "value", "lease")  # by Compare.target
_SORTED_FIELDS = ("key", "version", "create_revision", "mod_revision", "value")


def text(data: bytes) -> str:
    return data.decode("latin-1")


def operation_of(request: Any) -> h.Operation:
    if isinstance(request, rpc.RequestOp):
        request = getattr(request, request.WhichOneof("request"))
    if isinstance(request, rpc.TxnRequest):
        branches = (tuple(map(operation_of, branch)) for branch in (request.success, request.failure))
        return h.Txn(tuple(map(_compare_of, request.compare)), *branches)
    key = text(request.key)
    if isinstance(request, rpc.PutRequest):
        options = request.prev_kv, request.ignore_value, request.ignore_lease
        return h.Put(key, text(request.value), request.lease, *options)
    if isinstance(request, rpc.DeleteRangeRequest):
        return h.Delete(key, text(request.range_end), request.prev_kv)
    return h.Range(
        key,
        text(request.range_end),
        request.revision,
        request.serializable,
        request.limit,
        sort_by=_SORTED_FIELDS[request.sort_target],
        descending=request.sort_order == request.DESCEND,
        only="count" if request.count_only else "keys" if request.keys_only else "",
        mod_revisions=(request.min_mod_revision, request.max_mod_revision),
        create_revisions=(request.min_create_revision, request.max_create_revision),
    )


def answer_of(response: Any) -> h.CallResponse:
    result = _result_of(response)
    if isinstance(result, h.TxnResult):
        return h.CallResponse(response.header.revision, result.results, result.succeeded)
    return h.CallResponse(response.header.revision, (result,))


def key_value_of(kv: Any) -> h.KeyValue:
    return h.KeyValue(text(kv.key), text(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease)


def event_of(event: Any) -> h.Event:
    return h.Event("delete" if event.type else "put", key_value_of(event.kv), _previous_of(event))


def _previous_of(message: Any) -> h.KeyValue | None:
    return key_value_of(message.prev_kv) if message.HasField("prev_kv") else None


def _compare_of(compare: rpc.Compare) -> h.Compare:
    field = COMPARED_FIELDS[compare.target]
    value = text(compare.value) if field == "value" else getattr(compare, field)
    result = ("equal", "greater", "less", "not_equal")[compare.result]
    return h.Compare(text(compare.key), field.removesuffix("_revision"), value, result, text(compare.range_end))


def _result_of(response: Any) -> h.OperationResult:
    if isinstance(response, rpc.ResponseOp):
        response = getattr(response, response.WhichOneof("response"))
    if isinstance(response, rpc.TxnResponse):
        return h.TxnResult(response.succeeded, tuple(map(_result_of, response.responses)))
    if isinstance(response, rpc.PutResponse):
        return h.PutResult(_previous_of(response))
    if isinstance(response, rpc.DeleteRangeResponse):
        return h.DeleteResult(response.deleted, tuple(map(key_value_of, response.prev_kvs)))
    return h.RangeResult(tuple(map(key_value_of, response.kvs)), response.count - len(response.kvs), response.more)
