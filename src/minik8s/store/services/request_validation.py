"""Validates the requests of etcd's KV service before they are proposed, in the same order as etcd. Pure."""

from bisect import bisect_left
from collections.abc import Iterable

from minik8s.store.errors import (
    DUPLICATE_KEY,
    EMPTY_KEY,
    INVALID_SORT,
    KEY_NOT_FOUND,
    LEASE_PROVIDED,
    TOO_MANY_OPERATIONS,
    VALUE_PROVIDED,
    EtcdError,
)
from minik8s.store.state.key_versions import in_range
from minik8s.wire.etcd import rpc_pb2

Selector = tuple[bytes, bytes]


def check_range(request: rpc_pb2.RangeRequest) -> None:
    """Validate a Range request. All functions here raise EtcdError."""
    if not request.key:
        raise EtcdError(EMPTY_KEY)
    if not (0 <= request.sort_order <= 2 and 0 <= request.sort_target <= 4):
        raise EtcdError(INVALID_SORT)


def check_put(request: rpc_pb2.PutRequest) -> None:
    if not request.key:
        raise EtcdError(EMPTY_KEY)
    if request.ignore_value and request.value:
        raise EtcdError(VALUE_PROVIDED)
    if request.ignore_lease and request.lease:
        raise EtcdError(LEASE_PROVIDED)


def check_delete_range(request: rpc_pb2.DeleteRangeRequest) -> None:
    if not request.key:
        raise EtcdError(EMPTY_KEY)


def check_txn(request: rpc_pb2.TxnRequest, operations_max: int) -> None:
    """Validate a transaction. All nested transactions together may have `operations_max` operations in their longest
    lists."""
    if _check_txn_and_count_writes(request, operations_max) > 1:  # A single change repeats no key.
        _put_keys_and_deleted_ranges(request.success[:])
        _put_keys_and_deleted_ranges(request.failure[:])


def _check_txn_and_count_writes(request: rpc_pb2.TxnRequest, operations_max: int) -> int:
    """Returns the most puts and deletions that one execution can have."""
    # A loop over a slice is faster than one over a repeated field, which ends with an exception.
    compares, success, failure = request.compare[:], request.success[:], request.failure[:]
    longest = max(len(compares), len(success), len(failure))
    if longest > operations_max:
        raise EtcdError(TOO_MANY_OPERATIONS)
    for compare in compares:
        if not compare.key:
            raise EtcdError(EMPTY_KEY)
    most_changes = 0
    for operations in (success, failure):
        changes = 0
        for operation in operations:
            changes += _check_operation(operation, operations_max - longest)
        most_changes = max(most_changes, changes)
    return most_changes


def _check_operation(operation: rpc_pb2.RequestOp, operations_max: int) -> int:
    match operation.WhichOneof("request"):
        case "request_range":
            check_range(operation.request_range)
            return 0
        case "request_put":
            check_put(operation.request_put)
            return 1
        case "request_delete_range":
            check_delete_range(operation.request_delete_range)
            return 1
        case "request_txn":
            return _check_txn_and_count_writes(operation.request_txn, operations_max)
        case _:
            raise EtcdError(KEY_NOT_FOUND)


def _put_keys_and_deleted_ranges(operations: Iterable[rpc_pb2.RequestOp]) -> tuple[set[bytes], list[Selector]]:
    """Return the keys that a branch puts and the ranges that it deletes, including nested transactions.

    Raises EtcdError if a key would change twice. As in etcd's checkIntervals, both branches of a nested transaction may
    put the same key, as only one of them is executed.
    """
    puts: set[bytes] = set()
    deletes = [
        (operation.request_delete_range.key, operation.request_delete_range.range_end)
        for operation in operations
        if operation.HasField("request_delete_range")
    ]
    for operation in operations:
        if not operation.HasField("request_txn"):
            continue
        then_puts, then_deletes = _put_keys_and_deleted_ranges(operation.request_txn.success)
        else_puts, else_deletes = _put_keys_and_deleted_ranges(operation.request_txn.failure)
        if (then_puts | else_puts) & puts or _is_any_key_deleted(deletes, then_puts | else_puts):
            raise EtcdError(DUPLICATE_KEY)
        puts |= then_puts | else_puts
        deletes += then_deletes + else_deletes
    keys = [operation.request_put.key for operation in operations if operation.HasField("request_put")]
    own_puts = set(keys)
    if len(own_puts) < len(keys) or own_puts & puts or _is_any_key_deleted(deletes, own_puts):
        raise EtcdError(DUPLICATE_KEY)
    return puts | own_puts, deletes


def _is_any_key_deleted(deletes: list[Selector], keys: set[bytes]) -> bool:
    sorted_keys = sorted(keys)
    for key, end in deletes:
        first = bisect_left(sorted_keys, key)
        if first < len(sorted_keys) and in_range(sorted_keys[first], key, end):
            return True
    return False
