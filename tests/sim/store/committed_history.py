"""Executes the committed log on the model, which gives every state that the store has had.

The log is the order of the writes, so no search for one is needed, however many outcomes are unknown. Each request
ends with a field that the store does not know and keeps: the number of its call.
"""

import math
import struct
from typing import TYPE_CHECKING, Any, NamedTuple

from minik8s.store import errors
from minik8s.store.services.autocompaction import Retention
from minik8s.store.verify.replay import ReconstructedHistory
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.store import store_model
from tests.sim.store.auth_model import ROOT
from tests.sim.store.messages import METHODS
from tests.sim.store.processes import Scheduler
from tests.sim.store.store_model import Outcome, State

if TYPE_CHECKING:
    from tests.sim.store.calls import Call

_NUMBER_FIELD = b"\xfd\xff\x03"  # field 8191, of four bytes
_METHODS = {
    b"p": "Put",
    b"d": "DeleteRange",
    b"t": "Txn",
    b"c": "Compact",
    b"a": "Alarm",
    b"g": "LeaseGrant",
    b"r": "LeaseRevoke",
    b"k": "LeaseKeepAlive",
}
CHECKED_BEFORE_THE_LOG = ("Compact", "LeaseGrant", "Alarm")


class _LeaseTimer(NamedTuple):
    renewals: int
    started_s: float


class CommittedHistory:
    """The outcome of each committed command. A position is the number of commands before a state."""

    def __init__(self, scheduler: Scheduler, retention: Retention | None) -> None:
        self._scheduler, self._retention = scheduler, retention
        self.outcomes = [Outcome(State())]  # by position
        self.position_of_index = [0, 0]
        self.position_of_revision = [0, 0]
        self.lease_guards_of_index: list[tuple[int, dict[int, int]]] = [(0, {}), (0, {})]
        """What an expiry must name: the term of the timers, and the number of renewals of each lease."""
        self.revisions = ReconstructedHistory()
        self.published_at_index: dict[str, int] = {}
        """The entry from which on the cluster knows that a member has data."""
        self.differing: set[str] = set()
        """The members whose state a fault has changed."""
        self.lease_timers: dict[int, _LeaseTimer] = {}
        self._calls: list[Call] = []
        self._lease_term = 0

    @property
    def position(self) -> int:
        return len(self.outcomes) - 1

    @property
    def state(self) -> State:
        return self.outcomes[-1].state

    def at_index(self, index: int) -> State:
        return self.outcomes[self.position_of_index[index]].state

    def states_since(self, position: int) -> list[State]:
        """The states from a position on, newest first."""
        return [outcome.state for outcome in reversed(self.outcomes[position:])]

    def number_field(self, call: "Call") -> bytes:
        self._calls.append(call)
        return _NUMBER_FIELD + struct.pack("<I", len(self._calls) - 1)

    def append_entry(self, commands: list[bytes]) -> None:
        for command in commands:
            self.outcomes.append(outcome := self._execute(command))
            if outcome.events:
                self.revisions.append(outcome.events, outcome.state.kv.keys, self._scheduler.now_s)
                self.position_of_revision.append(self.position)
        self.position_of_index.append(self.position)
        renewals = {lease: self.lease_timers[lease].renewals for lease in self.state.ttls_s}
        self.lease_guards_of_index.append((self._lease_term, renewals))

    def _execute(self, command: bytes) -> Outcome:
        user, command = _split_name(command[1:]) if command[:1] == b"u" else ("", command)
        kind, payload = command[:1], command[1:]
        method, payload = _split_name(payload) if kind == b"A" else (_METHODS.get(kind), payload)
        if not method:
            return self._execute_own_command(kind, payload)
        call = self._calls[int.from_bytes(payload[-4:], "little")] if payload[-7:-4] == _NUMBER_FIELD else None
        request = call.request if call else METHODS[method].request.FromString(payload)
        actor = ROOT if method in CHECKED_BEFORE_THE_LOG else user
        outcome = store_model.execute(self.state, actor, method, request, self.revisions.select_range)
        if call:
            self._record_execution(call, user, payload, outcome)
        elif method == "Compact":
            self._check_retention(request.revision)
        elif method == "Alarm" and request.alarm == rpc.CORRUPT and not self.differing:
            self._scheduler.fail("no false alarm", "a member raises CORRUPT")
        if method in ("LeaseGrant", "LeaseKeepAlive") and not outcome.errors and request.ID in outcome.state.ttls_s:
            renewals = 0 if method == "LeaseGrant" else self.lease_timers[request.ID].renewals + 1
            self.lease_timers[request.ID] = _LeaseTimer(renewals, self._scheduler.now_s)
        return outcome

    def _record_execution(self, call: "Call", user: str, payload: bytes, outcome: Outcome) -> None:
        fail = self._scheduler.fail
        if user not in ("", call.caller.user):
            fail("permissions", f"{call} is logged for the user {user}")
        if (password := getattr(call.request, "password", "")) and password.encode() in payload:
            fail("no password is stored", f"the log has that of {call}")
        # A write that `auth enable` has overtaken is proposed again, with its user.
        if errors.USER_EMPTY.text in outcome.errors:
            return
        if call.outcome:
            fail("a write happens at most once", f"{call} is committed twice")
        if call.is_refused:
            fail("a refused write does not happen", f"{call} is committed after the error {call.error!r}")
        elif call.error:
            self._scheduler.reach("a write that is committed after its client gave up")
        call.outcome = outcome

    def _check_retention(self, revision: int) -> None:
        self._scheduler.reach("an automatic compaction")
        mode, amount = (self._retention.mode, self._retention.amount) if self._retention else ("revision", math.inf)
        age_s = self._scheduler.now_s - self.revisions.write_started_s(revision)
        if (self.state.kv.revision - revision if mode == "revision" else age_s) < amount:
            self._scheduler.fail("history is retained", f"revision {revision} is compacted despite {self._retention}")

    def _execute_own_command(self, kind: bytes, payload: bytes) -> Outcome:
        if kind == b"x":
            return self._expire_lease(*struct.unpack(">QqQ", payload))
        if kind == b"l":
            self._lease_term = max(self._lease_term, int.from_bytes(payload, "big"))
        if kind == b"m":
            self._on_published(rpc.Member.FromString(payload))
        return Outcome(self.state)

    def _expire_lease(self, term: int, lease: int, renewals: int) -> Outcome:
        ttl_s = self.state.ttls_s.get(lease)
        if not ttl_s or (term, renewals) != (self._lease_term, self.lease_timers[lease].renewals):
            self._scheduler.reach("an expiry that comes too late")
            return Outcome(self.state)
        self._scheduler.reach("a lease that expires")
        if (age_s := self._scheduler.now_s - self.lease_timers[lease].started_s) < ttl_s:
            self._scheduler.fail("a lease lasts its TTL", f"lease {lease} of {ttl_s} s expires after {age_s:.3f} s")
        return store_model.end_lease(self.state, lease)

    def _on_published(self, member: Any) -> None:
        if member.clientURLs:
            self.published_at_index.setdefault(member.name, len(self.position_of_index))
        else:
            self.published_at_index.pop(member.name, None)
        if member.isCorrupt and not self.differing:
            self._scheduler.fail("no false alarm", f"{member.name} takes its state for corrupt")


def _split_name(payload: bytes) -> tuple[str, bytes]:
    end = 4 + int.from_bytes(payload[:4], "big")
    return payload[4:end].decode(), payload[end:]
