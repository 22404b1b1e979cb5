"""A small model of etcd: computes the effect and the response of each request. Pure.

It shares no code with the store, so that it does not repeat the store's bugs. A state is small and immutable, as the
search for an order of calls stores and compares many states.
"""

from typing import NamedTuple

from minik8s.store.verify.history import (
    CallResponse,
    Compact,
    Compare,
    Delete,
    DeleteResult,
    Event,
    KeyValue,
    LeaseGrant,
    LeaseRevoke,
    Operation,
    Put,
    PutResult,
    Range,
    RangeResult,
    Request,
    Txn,
    in_range,
)

LEASE_NOT_FOUND = "etcdserver: requested lease not found"
LEASE_EXISTS = "etcdserver: lease already exists"
COMPACTED = "etcdserver: mvcc: required revision has been compacted"
FUTURE = "etcdserver: mvcc: required revision is a future revision"


class ModelState(NamedTuple):
    """The state of the modelled etcd: keys, leases and revisions."""

    revision: int = 1
    compact_revision: int = -1
    keys: tuple[KeyValue, ...] = ()  # in key order
    leases: frozenset[int] = frozenset()

    def get(self, key: str) -> KeyValue | None:
        return next((kv for kv in self.keys if kv.key == key), None)

    def select_range(self, key: str, end: str) -> tuple[KeyValue, ...]:
        return tuple(kv for kv in self.keys if in_range(kv.key, key, end))


class RequestEffect(NamedTuple):
    """The effect of a request: the new state, the response, and the events."""

    state: ModelState
    answer: CallResponse
    events: tuple[Event, ...] = ()


def execute_request(state: ModelState, request: Request) -> RequestEffect:
    """Execute a request. Errors of the client are responses, not exceptions."""
    match request:
        case Txn():
            return _execute_txn(state, request)
        case Compact(revision):
            if revision <= state.compact_revision:
                return _failed_request_effect(state, COMPACTED)
            if revision > state.revision:
                return _failed_request_effect(state, FUTURE)
            return RequestEffect(state._replace(compact_revision=revision), CallResponse(state.revision))
        case LeaseGrant(lease):
            if lease in state.leases:
                return _failed_request_effect(state, LEASE_EXISTS)
            return RequestEffect(state._replace(leases=state.leases | {lease}), CallResponse(state.revision))
        case LeaseRevoke(lease):
            if lease not in state.leases:
                return _failed_request_effect(state, LEASE_NOT_FOUND)
            writer = _PendingChanges(state)
            for kv in state.keys:
                if kv.lease == lease:
                    writer.delete(kv)
            after = writer.resulting_state()
            return RequestEffect(
                after._replace(leases=after.leases - {lease}), CallResponse(after.revision), tuple(writer.events)
            )
        case _:
            return _execute_operations(state, (request,), succeeded=None)


def responses_agree(expected: CallResponse, actual: CallResponse) -> bool:
    """Whether a client can have received the response `actual`. Results for past revisions are not compared here."""
    if expected == actual:
        return True
    if (expected.revision, expected.succeeded, expected.error) != (actual.revision, actual.succeeded, actual.error):
        return False
    return len(expected.results) == len(actual.results) and all(
        left == right or (left == RangeResult(None) and isinstance(right, RangeResult))
        for left, right in zip(expected.results, actual.results, strict=True)
    )


class _PendingChanges:
    """Collects the changes of one request, which create at most one revision."""

    def __init__(self, state: ModelState) -> None:
        self._state = state
        self._keys = {kv.key: kv for kv in state.keys}
        self._revision = state.revision + 1
        self.events: list[Event] = []

    def put(self, request: Put) -> None:
        old = self._keys.get(request.key)
        created, version = (old.create_revision, old.version + 1) if old else (self._revision, 1)
        kv = KeyValue(request.key, request.value, created, self._revision, version, request.lease)
        self._keys[request.key] = kv
        self.events.append(Event("put", kv, old))

    def delete(self, kv: KeyValue) -> None:
        del self._keys[kv.key]
        self.events.append(Event("delete", KeyValue(kv.key, mod_revision=self._revision), kv))

    def resulting_state(self) -> ModelState:
        """Return the state with the changes so far, as later operations of the same request see it."""
        if not self.events:
            return self._state
        keys = tuple(self._keys[key] for key in sorted(self._keys))
        return self._state._replace(revision=self._revision, keys=keys)


def _execute_txn(state: ModelState, request: Txn) -> RequestEffect:
    succeeded = all(_compare_holds(state, compare) for compare in request.compare)
    return _execute_operations(state, request.success if succeeded else request.failure, succeeded=succeeded)


def _execute_operations(
    state: ModelState, operations: tuple[Operation, ...], *, succeeded: bool | None
) -> RequestEffect:
    # As in etcd, everything that can fail is checked before the first write.
    for operation in operations:
        if isinstance(operation, Put) and operation.lease and operation.lease not in state.leases:
            return _failed_request_effect(state, LEASE_NOT_FOUND)
        if isinstance(operation, Range) and operation.revision > state.revision:
            return _failed_request_effect(state, FUTURE)
        if isinstance(operation, Range) and 0 < operation.revision < state.compact_revision:
            return _failed_request_effect(state, COMPACTED)
    writer = _PendingChanges(state)
    results: list[RangeResult | DeleteResult | PutResult] = []
    for operation in operations:
        now = writer.resulting_state() if len(operations) > 1 else state
        match operation:
            case Put():
                writer.put(operation)
                results.append(PutResult())
            case Delete(key, end):
                selected = now.select_range(key, end)
                for kv in selected:
                    writer.delete(kv)
                results.append(DeleteResult(len(selected)))
            case Range(key, end, revision):
                is_past = 0 < revision < state.revision
                results.append(RangeResult(None if is_past else now.select_range(key, end)))
    after = writer.resulting_state()
    return RequestEffect(after, CallResponse(after.revision, tuple(results), succeeded), tuple(writer.events))


def _compare_holds(state: ModelState, compare: Compare) -> bool:
    kv = state.get(compare.key)
    if compare.target == "value":
        if kv is None:
            return False  # a missing value matches no comparison, not even "not equal"
        return _value_matches(kv.value, compare)
    kv = kv or KeyValue(compare.key)
    actual = {
        "version": kv.version, "create": kv.create_revision, "mod": kv.mod_revision, "lease": kv.lease
    }[compare.target]  # fmt: skip
    return _value_matches(actual, compare)


def _value_matches(actual: int | str, compare: Compare) -> bool:
    expected = compare.value
    if compare.result in ("equal", "not_equal"):
        return (actual == expected) == (compare.result == "equal")
    is_greater = str(actual) > str(expected) if isinstance(actual, str) else actual > int(expected)
    is_less = actual != expected and not is_greater
    return is_greater if compare.result == "greater" else is_less


def _failed_request_effect(state: ModelState, text: str) -> RequestEffect:
    return RequestEffect(state, CallResponse(error=text))
