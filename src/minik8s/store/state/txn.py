"""Executes the requests that write keys: Put, DeleteRange, Txn and LeaseRevoke. Pure; `state_machine` calls it.

A transaction is executed completely or not at all. Before the first write, the branches of all nested transactions are
chosen, and everything that can fail is checked. The functions return the fields of the response after the header. The
caller commits.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.store import protobuf_encoding
from minik8s.store.errors import KEY_NOT_FOUND, EtcdError
from minik8s.store.state import range as ranges
from minik8s.store.state.lease import LeaseTable
from minik8s.store.state.mvcc import KeyVersion, Mvcc
from minik8s.wire.etcd import rpc_pb2

_Request = rpc_pb2.RangeRequest | rpc_pb2.PutRequest | rpc_pb2.DeleteRangeRequest


@dataclass(slots=True)
class Keyspace:
    """The keys and leases of the store, which requests read and change."""

    mvcc: Mvcc = field(default_factory=Mvcc)
    leases: LeaseTable = field(default_factory=LeaseTable)


@dataclass(slots=True)
class _ChosenBranch:
    """A transaction with the operations of its chosen branch: requests, and the branches of nested transactions."""

    succeeded: bool
    operations: list["_Request | _ChosenBranch"]


def put(space: Keyspace, request: rpc_pb2.PutRequest) -> bytes:
    """Execute a put. Raises EtcdError before any write. As in etcd, a single put checks its lease first, one in a txn
    last."""
    if request.lease:
        space.leases.get(request.lease)
    _check_put(space, request)
    return _execute_put(space, request)


def delete_range(space: Keyspace, request: rpc_pb2.DeleteRangeRequest) -> bytes:
    """Delete keys. If there are none, this succeeds and creates no revision."""
    records, count = space.mvcc.range(request.key, request.range_end)
    for record in records:
        if record.lease:
            space.leases.move_key(record.key, old=record.lease, new=0)
    space.mvcc.delete_keys([record.key for record in records])
    body = protobuf_encoding.integer_field(2, count)
    if request.prev_kv:
        body += b"".join([protobuf_encoding.renumber_field(3, record.framed) for record in records])
    return body


def txn(space: Keyspace, request: rpc_pb2.TxnRequest) -> bytes:
    """Execute a transaction. Raises EtcdError before any write."""
    selected: list[_Request] = []
    path = _choose_branches(space.mvcc, request, selected)
    for operation in selected:
        if isinstance(operation, rpc_pb2.PutRequest):
            _check_put(space, operation)
    for operation in selected:
        if isinstance(operation, rpc_pb2.RangeRequest):
            space.mvcc.resolve_revision(operation.revision)
    return _execute_branch(space, path)


def revoke_lease(space: Keyspace, lease_id: int) -> None:
    """End a lease and delete its keys, in their order. Raises EtcdError if the lease does not exist."""
    lease = space.leases.get(lease_id)
    space.mvcc.delete_keys(sorted(lease.keys))
    space.leases.remove(lease_id)


def is_read_only(request: rpc_pb2.TxnRequest) -> bool:
    """Whether no branch writes. Such a transaction is not logged."""
    if request.success and request.success[0].HasField("request_put"):
        return False  # The most common case.
    return all(operation.HasField("request_range") for operation in _all_operations(request))


def is_serializable(request: rpc_pb2.TxnRequest) -> bool:
    """Whether a read-only transaction may read this member's current state without asking the leader."""
    return all(operation.request_range.serializable for operation in _all_operations(request))


def _all_operations(request: rpc_pb2.TxnRequest) -> Iterator[rpc_pb2.RequestOp]:
    """Yield the operations of both branches, including those of nested transactions."""
    for branch in (request.success, request.failure):
        for operation in branch:
            if operation.HasField("request_txn"):
                yield from _all_operations(operation.request_txn)
            else:
                yield operation


def _choose_branches(mvcc: Mvcc, request: rpc_pb2.TxnRequest, selected: list[_Request]) -> _ChosenBranch:
    """Choose the branches of a transaction and its nested ones. Adds their requests to `selected`, in order."""
    path = _ChosenBranch(True, [])
    for compare in request.compare:
        if not _compare_holds(mvcc, compare):
            path.succeeded = False
            break
    for operation in request.success if path.succeeded else request.failure:
        chosen = getattr(operation, operation.WhichOneof("request") or "request_txn")
        if isinstance(chosen, rpc_pb2.TxnRequest):
            path.operations.append(_choose_branches(mvcc, chosen, selected))
        else:
            path.operations.append(chosen)
            selected.append(chosen)
    return path


def _execute_branch(space: Keyspace, path: _ChosenBranch) -> bytes:
    answers = [protobuf_encoding.integer_field(2, path.succeeded)]
    for operation in path.operations:
        if isinstance(operation, rpc_pb2.PutRequest):
            field, body = 2, _execute_put(space, operation)
        elif isinstance(operation, rpc_pb2.RangeRequest):
            field, body = 1, ranges.execute_range(space.mvcc, operation)
        elif isinstance(operation, rpc_pb2.DeleteRangeRequest):
            field, body = 3, delete_range(space, operation)
        else:
            field, body = 4, _execute_branch(space, operation)
        # As in etcd, headers of nested responses contain only the revision at that point; that of a transaction is
        # empty.
        header = protobuf_encoding.message_field(
            1, protobuf_encoding.integer_field(3, space.mvcc.read_revision) if field != 4 else b""
        )
        answers.append(protobuf_encoding.message_field(3, protobuf_encoding.message_field(field, header + body)))
    return b"".join(answers)


def _check_put(space: Keyspace, request: rpc_pb2.PutRequest) -> None:
    if (request.ignore_value or request.ignore_lease) and space.mvcc.get(request.key) is None:
        raise EtcdError(KEY_NOT_FOUND)
    if request.lease:
        space.leases.get(request.lease)


def _execute_put(space: Keyspace, request: rpc_pb2.PutRequest) -> bytes:
    old = space.mvcc.get(request.key)
    old_lease = old.lease if old else 0
    value, lease = request.value, request.lease
    if request.ignore_value and old:
        value = old.value
    if request.ignore_lease:
        lease = old_lease
    space.mvcc.put(request.key, value, lease)
    if old_lease or lease:
        space.leases.move_key(request.key, old=old_lease, new=lease)
    return old.framed if request.prev_kv and old else b""


def _compare_holds(mvcc: Mvcc, compare: rpc_pb2.Compare) -> bool:
    if not compare.range_end:
        return _record_matches(mvcc.get(compare.key), compare)
    records, count = mvcc.range(compare.key, compare.range_end)
    if not count:
        return _record_matches(None, compare)
    return all(_record_matches(record, compare) for record in records)


def _record_matches(record: KeyVersion | None, compare: rpc_pb2.Compare) -> bool:
    """Compare a key. A missing key counts as zeros. Its value matches no comparison, not even "not equal"."""
    actual: int | bytes
    expected: int | bytes
    match compare.target:
        case rpc_pb2.Compare.VERSION:
            actual, expected = record.version if record else 0, compare.version
        case rpc_pb2.Compare.CREATE:
            actual, expected = record.create_revision if record else 0, compare.create_revision
        case rpc_pb2.Compare.MOD:
            actual, expected = record.mod_revision if record else 0, compare.mod_revision
        case rpc_pb2.Compare.LEASE:
            actual, expected = record.lease if record else 0, compare.lease
        case rpc_pb2.Compare.VALUE:
            if record is None:
                return False
            actual, expected = record.value, compare.value
        case _:
            return True
    match compare.result:
        case rpc_pb2.Compare.EQUAL:
            return actual == expected
        case rpc_pb2.Compare.GREATER:
            return actual > expected  # type: ignore[operator]  # both are ints or both are bytes
        case rpc_pb2.Compare.LESS:
            return actual < expected  # type: ignore[operator]
        case rpc_pb2.Compare.NOT_EQUAL:
            return actual != expected
        case _:
            return True
