"""Compares the state in a member's memory with the model, so that a difference shows before a client asks for it."""

import itertools
from collections.abc import Iterator
from typing import Any

from minik8s.store.errors import EtcdError
from minik8s.store.state.state_machine import StoreStateMachine
from minik8s.store.verify import history as h
from tests.sim.store.auth_model import READ, WRITE
from tests.sim.store.messages import key_value_of, text
from tests.sim.store.store_model import State, denials

_STRAY_TTL_S = 1_000_000  # `Member.damage_state` adds a longer lease.


def comparisons(machine: StoreStateMachine, state: State) -> Iterator[tuple[str, Any, Any]]:
    """Yield what is compared, as the member has it, and as the model has it."""
    mvcc, auth = machine.space.mvcc, state.auth
    records, _ = mvcc.range(b"\0", b"\0")
    yield "the keys", tuple(key_value_of(record.key_value()) for record in records), state.kv.keys
    yield "the compact revision", mvcc.compact_revision, state.kv.compact_revision
    yield "the alarms", machine.alarms.raised, state.alarms
    leases = [lease for lease in machine.space.leases if lease.ttl_s < _STRAY_TTL_S]
    yield "the leases", {lease.id: lease.ttl_s for lease in leases}, state.ttls_s
    for lease in leases:
        yield f"on lease {lease.id} the keys", sorted(map(text, lease.keys)), state.keys_of_lease(lease.id)
    yield "authentication", (machine.auth.is_enabled, machine.auth.records.revision), (auth.is_enabled, auth.revision)
    for user, key in itertools.product(auth.users if auth.is_enabled else (), ("a", "ab", "b", "c", "d")):
        for access, request in ((READ, h.Range(key)), (WRITE, h.Delete(key))):
            actual = _denials(machine, user, access, key)
            yield f"for {request} of {user} the errors", actual, denials(state, user, "Txn", request)


def _denials(machine: StoreStateMachine, user: str, access: int, key: str) -> tuple[str, ...]:
    try:
        machine.auth.check_access(user, access, key.encode())
    except EtcdError as error:
        return (error.text,)
    return ()
