"""Recognizes the writes of a request among the changes in the store's account. Pure.

A put is recognized by its key and its value. Its lease does not count, and a revision may have further changes, because
a program can add a lease, a lock or a marker key to the write that its caller has asked for.
"""

from collections.abc import Iterable, Iterator, Sequence
from heapq import merge

from minik8s.tools.verify.history import (
    Delete,
    DeleteResult,
    Operation,
    OperationResult,
    Put,
    Range,
    Txn,
    TxnResult,
)
from minik8s.tools.verify.run_format import ProgramCall
from minik8s.tools.verify.store_account import StoreAccount


def writes_in(operations: Iterable[Operation]) -> list[Put | Delete]:
    """Return the puts and deletions among operations, from both branches of transactions."""
    writes: list[Put | Delete] = []
    for operation in operations:
        if isinstance(operation, Txn):
            writes += writes_in((*operation.success, *operation.failure))
        elif not isinstance(operation, Range):
            writes.append(operation)
    return writes


def rounds_of(call: ProgramCall) -> tuple[Operation, ...]:
    """Return what the rounds of a call have tried to write, the last one first."""
    return (call.request, *reversed(call.earlier))


def reported_operations(call: ProgramCall) -> Sequence[Operation]:
    """Return the operations that have run, by a call's answer. An inner transaction stays whole if that is silent."""
    if not isinstance(call.request, Txn):
        return (call.request,)
    return [operation for operation, result in _reported_steps(call) if not _tells_branch(operation, result)]


def reported_puts(call: ProgramCall) -> list[Put]:
    """Return the puts that have certainly run, by a call's answer."""
    return [operation for operation in reported_operations(call) if isinstance(operation, Put)]


def reported_results(call: ProgramCall) -> Sequence[OperationResult | None]:
    """Return the results in a call's answer, with those of inner transactions."""
    if not isinstance(call.request, Txn):
        return call.answer.results
    return [result for _, result in _reported_steps(call)]


def reported_deletions(call: ProgramCall) -> int:
    """Return the number of keys that a call says it has deleted."""
    return sum(result.count for result in reported_results(call) if isinstance(result, DeleteResult))


def reports_change(call: ProgramCall) -> bool:
    """Whether an acknowledged call has a put, or says that it has deleted a key."""
    if isinstance(call.request, Put | Range):
        return isinstance(call.request, Put)
    return bool(reported_puts(call) or reported_deletions(call))


def takes_reported_branches(account: StoreAccount, call: ProgramCall, revision: int) -> bool:
    """Whether the keys of a revision choose the branches that a call's answer reports."""
    if not isinstance(call.request, Txn):
        return True
    for operation, result in _reported_steps(call):
        if isinstance(operation, Txn) and isinstance(result, TxnResult):  # noqa: SIM102 - The first line narrows types.
            if account.succeeds(operation, revision) != result.succeeded:
                return False
    return True


def possible_revisions(account: StoreAccount, writes: Iterable[Put | Delete], after: int, last: int) -> Iterator[int]:
    """Yield the revisions up to `last` at which any of the writes can have been applied, ascending."""
    sources = []
    for write in writes:
        if isinstance(write, Delete):
            sources.append(account.deletion_revisions(write.key, write.end, after, last))
        elif write.ignore_value:
            sources.append(account.changed_revisions(write.key, "", after, last))
        else:
            sources.append(account.put_revisions(write.key, write.value, after, last))
    return sources[0] if len(sources) == 1 else merge(*sources)


def keys_written(account: StoreAccount, request: Operation, revision: int) -> list[str]:
    """Return the keys that a request has changed if it has made `revision`; none if it cannot have made it."""
    keys = []
    for operation in account.chosen_operations(request, revision - 1) if isinstance(request, Txn) else (request,):
        if isinstance(operation, Put):
            change = account.changes.get((revision, operation.key))
            if not change or change.kind != "put":
                return []
            if not operation.ignore_value and change.kv.value != operation.value:
                return []
            keys.append(operation.key)
        elif isinstance(operation, Delete):
            for kv in account.select(operation.key, operation.end, revision - 1):
                change = account.changes.get((revision, kv.key))
                if not change or change.kind != "delete":
                    return []
                keys.append(kv.key)
    return keys


def is_in_effect(account: StoreAccount, write: Put | Delete, revision: int) -> bool:
    """Whether the keys at a revision are as a write would leave them."""
    if isinstance(write, Delete):
        return not account.select(write.key, write.end, revision)
    kv = account.get(write.key, revision)
    return kv is not None and (write.ignore_value or kv.value == write.value)


def _reported_steps(call: ProgramCall) -> Iterator[tuple[Operation, OperationResult | None]]:
    return _steps(call.request, TxnResult(bool(call.answer.succeeded), call.answer.results))


def _steps(operation: Operation, result: OperationResult | None) -> Iterator[tuple[Operation, OperationResult | None]]:
    """Yield an operation with its result, and then those of the branch that the result names."""
    yield operation, result
    if isinstance(operation, Txn) and isinstance(result, TxnResult):
        branch = operation.success if result.succeeded else operation.failure
        has_all_results = len(result.results) == len(branch)  # Otherwise, they cannot be told apart.
        for position, inner in enumerate(branch):
            yield from _steps(inner, result.results[position] if has_all_results else None)


def _tells_branch(operation: Operation, result: OperationResult | None) -> bool:
    return isinstance(operation, Txn) and isinstance(result, TxnResult)
