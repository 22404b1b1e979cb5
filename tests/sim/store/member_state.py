"""Compares the state in a member's memory with the model, so that a difference shows before a client asks for it."""

import itertools
from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import astuple

from minik8s.store.errors import EtcdError
from minik8s.store.state import sessions as state_sessions
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.tools.verify import history as h
from tests.sim.store.auth_model import READ, WRITE
from tests.sim.store.committed_history import CommittedHistory
from tests.sim.store.messages import key_value_of, text
from tests.sim.store.session_model import Sessions
from tests.sim.store.store_model import denials

_STRAY_TTL_S = 1_000_000  # `Member.damage_state` adds a longer lease.
_ENDS = ("", "", "", "e", "\0")


def comparisons(machine: StoreStateMachine, history: CommittedHistory, index: int) -> Iterator[tuple[str, Any, Any]]:
    """Yield what is compared, as the member has it, and as the model has it after the entry `index`."""
    state = history.at_index(index)
    mvcc, auth = machine.space.mvcc, state.auth
    records, _ = mvcc.range(b"\0", b"\0")
    yield "the keys", tuple(key_value_of(record.key_value()) for record in records), state.kv.keys
    yield "the compact revision", mvcc.compact_revision, state.kv.compact_revision
    oldest = max(1, mvcc.compact_revision)
    for revision in {oldest, (oldest + mvcc.revision) // 2}:
        past = [(record.key, record.mod_revision) for record in mvcc.range(b"\0", b"\0", revision=revision)[0]]
        yield f"at {revision} the keys", past, _versions(history.revisions.select_range(revision, "\0", "\0"))
        changes = [(record.key, record.mod_revision) for record in mvcc.changes_at(revision)]
        yield f"at {revision} the changes", changes, _versions(e.kv for e in history.revisions.events_at(revision))
    held = itertools.chain.from_iterable(mvcc._versions.values())
    yield "for the quota the size", mvcc.size_bytes, sum(len(record.framed) for record in held)
    yield "the alarms", machine.alarms.raised, state.alarms
    leases = [lease for lease in machine.space.leases if lease.ttl_s < _STRAY_TTL_S]
    yield "the leases", {lease.id: lease.ttl_s for lease in leases}, state.ttls_s
    guards = machine.space.leases.term, {lease.id: lease.renewals for lease in leases}
    yield "the term and the renewals of leases", guards, history.lease_guards_of_index[index]
    for lease in leases:
        yield f"on lease {lease.id} the keys", sorted(map(text, lease.keys)), state.keys_of_lease(lease.id)
    yield "authentication", (machine.auth.is_enabled, machine.auth.records.revision), (auth.is_enabled, auth.revision)
    for user, key in itertools.product(auth.users if auth.is_enabled else (), ("a", "ab", "b", "c", "d")):
        end = _ENDS[(index + len(user) + ord(key[-1])) % len(_ENDS)]
        for access, request in ((READ, h.Range(key, end)), (WRITE, h.Delete(key, end))):
            actual = _denials(machine, user, access, key, end)
            yield f"for {request} of {user} the errors", actual, denials(state, user, "Txn", request)


def session_comparisons(machine: StoreStateMachine, model: Sessions) -> Iterator[tuple[str, Any, Any]]:
    """As `comparisons`. The next write of a session hides a wrong outcome, so these are made after each entry."""
    table = machine.sessions
    yield "the incarnation, ticks and limit", astuple(table.head), model[1:]
    sessions = [(session.id, astuple(session)[1:]) for session in table.pin()]
    for actual, expected in itertools.zip_longest(sessions, model.by_id.items()):
        yield "the session", actual, expected
    large_sizes = model.large_sizes(state_sessions.SMALL_RESPONSE_BYTES)
    yield "of large responses the bytes", table.large_responses_bytes, sum(large_sizes.values())


def _versions(keys: Iterable[h.KeyValue]) -> list[tuple[bytes, int]]:
    return [(kv.key.encode("latin-1"), kv.mod_revision) for kv in keys]


def _denials(machine: StoreStateMachine, user: str, access: int, key: str, end: str) -> tuple[str, ...]:
    try:
        machine.auth.check_access(user, access, key.encode(), end.encode())
    except EtcdError as error:
        return (error.text,)
    return ()
