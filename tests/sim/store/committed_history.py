"""Executes the committed log on the model, which gives every state that the store has had.

The log is the order of the writes, so no search for one is needed, however many outcomes are unknown. Each request
ends with a field that the store does not know and keeps: the number of its call. A write with an id has a number of
its own instead, which is unique among all sessions.
"""

import math
import struct
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from minik8s.store import errors
from minik8s.store.services.autocompaction import Retention
from minik8s.store.state import sessions
from minik8s.store.verify.replay import ReconstructedHistory
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.sim.store import store_model
from tests.sim.store.auth_model import ROOT
from tests.sim.store.messages import METHODS
from tests.sim.store.processes import Scheduler
from tests.sim.store.session_model import NEW, REPEAT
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


@dataclass
class Write:
    """A write with an id, and what the model has made of its copies in the log."""

    session_id: int
    number: int
    method: str
    request: Any
    outcome: Outcome | None = None
    is_refusal: bool = False
    """Whether a member has logged an error in its place."""
    verdicts: set[tuple[str, str]] = field(default_factory=set)
    """For each copy, its user and `Sessions.verdict`."""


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
        self.writes: dict[int, Write] = {}
        self._ticked_s = -math.inf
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
            user, requested = _split_name(command[1:]) if command[:1] == b"u" else ("", command)
            self.outcomes.append(outcome := self._execute(user, requested))
            if outcome.events:
                self.revisions.append(outcome.events, outcome.state.kv.keys, self._scheduler.now_s)
                self.position_of_revision.append(self.position)
        self.position_of_index.append(self.position)
        renewals = {lease: self.lease_timers[lease].renewals for lease in self.state.ttls_s}
        self.lease_guards_of_index.append((self._lease_term, renewals))

    def _execute(self, user: str, command: bytes) -> Outcome:
        kind, payload = command[:1], command[1:]
        if kind == b"w":
            return self._execute_once(user, *struct.unpack_from(">QQ", payload), payload[20:])
        method, payload = _split_name(payload) if kind == b"A" else (_METHODS.get(kind), payload)
        if not method:
            return self._execute_own_command(user, kind, payload)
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

    def _execute_once(self, user: str, session_id: int, number: int, command: bytes) -> Outcome:
        state, write = self.state, self.writes[number]
        verdict = state.sessions.verdict(state.auth, user, session_id, number)
        write.verdicts.add((user, verdict))
        if verdict != NEW:
            self._scheduler.reach("a repeated write" if verdict == REPEAT else f"a write that gets {verdict!r}")
            return Outcome(state)
        write.is_refusal = command[:1] == b"n"
        if write.is_refusal:
            self._scheduler.reach("a refusal in place of a write")
            write.outcome = Outcome(state, errors=(msgspec.msgpack.decode(command[1:])[1],))
        else:
            write.outcome = self._execute(user, command)
        return write.outcome._replace(
            state=write.outcome.state._replace(sessions=state.sessions.used(session_id, number))
        )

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

    def _execute_own_command(self, user: str, kind: bytes, payload: bytes) -> Outcome:
        state = self.state
        if kind == b"s" and (user or not state.auth.is_enabled):
            session_id, _, count_max, _ = struct.unpack(">QQQQ", payload)
            return Outcome(state._replace(sessions=state.sessions.opened(session_id, user, count_max)))
        if kind == b"S" and int.from_bytes(payload, "big") == state.sessions.ticks:
            return self._tick()
        if kind == b"x":
            return self._expire_lease(*struct.unpack(">QqQ", payload))
        if kind == b"l":
            self._lease_term = max(self._lease_term, int.from_bytes(payload, "big"))
        if kind == b"m":
            self._on_published(rpc.Member.FromString(payload))
        return Outcome(self.state)

    def _tick(self) -> Outcome:
        if (gap_s := self._scheduler.now_s - self._ticked_s) < sessions.TICK_INTERVAL_S:
            self._scheduler.fail("a session lasts its TTL", f"two ticks are {gap_s:.3f} s apart")
        self._ticked_s = self._scheduler.now_s
        left = self.state.sessions.ticked(sessions.IDLE_TICKS_MAX)
        if len(left.by_id) < len(self.state.sessions.by_id):
            self._scheduler.reach("a session that expires")
        return Outcome(self.state._replace(sessions=left))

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
