"""What the Python client promises. Each operation is judged by what it has sent, and what the log has made of that."""

import asyncio
import dataclasses
import math
from dataclasses import dataclass, field
from typing import Any

from minik8s.store import client as api
from minik8s.store import errors
from minik8s.store.client import connection
from minik8s.store.state import sessions
from minik8s.tools.verify import history as h
from tests.sim.store.client_transport import WRITES, SentRequest
from tests.sim.store.messages import text
from tests.sim.store.store_model import Outcome
from tests.sim.store.world import World

_TRUTH = "a client tells the truth"
_ONCE = "a write happens at most once"
_PROGRESS = "a client retries until it knows"
_SESSIONS = "a client uses its sessions rightly"
_LOST_OUTCOME = (errors.SESSION_NOT_FOUND.text, errors.RESPONSE_FORGOTTEN.text)
_NOT_FOR_CALLERS = (
    *_LOST_OUTCOME,
    errors.WRITE_SUPERSEDED.text,
    errors.WRITE_ID_REUSED.text,
    errors.INVALID_WRITE_ID.text,
    errors.USER_EMPTY.text,
)
_ERROR_TYPES = {errors.LEASE_NOT_FOUND.text: api.LeaseExpired, errors.PERMISSION_DENIED.text: api.PermissionDenied}


@dataclass(eq=False)
class ClientOperation:
    """One call of a method of the client."""

    name: str
    started_s: float
    deadline_s: float
    position: int
    requests: list[SentRequest] = field(default_factory=list)
    result: Any = None
    error: api.StoreError | None = None

    def __str__(self) -> str:
        steps = [f"{sent.method} ({sent.failure or 'ok'})" for sent in self.requests[-12:]]
        return f"{self.name} gives {repr(self.error or self.result)[:300]} after {', '.join(steps)}"

    @property
    def writes(self) -> list[SentRequest]:
        return [sent for sent in self.requests if sent.method in WRITES]

    @property
    def effects(self) -> list[Outcome]:
        outcomes = {id(sent.outcome): sent.outcome for sent in self.writes if sent.outcome}
        return [outcome for outcome in outcomes.values() if outcome.events]


class ClientRules:
    """Judges the requests and the operations of one client."""

    def __init__(self, world: World) -> None:
        self.running: dict[asyncio.Task[Any], ClientOperation] = {}
        self.inherited_sessions: set[int] = set()
        """Those of the parent, after a fork."""
        self.last_writes: dict[int, tuple[ClientOperation, SentRequest]] = {}  # by session
        self._world = world
        self._requests: list[SentRequest] = []

    def check_request(self, sent: SentRequest) -> None:
        operation = self.running.get(asyncio.current_task())
        if operation and self._world.checks_rules:
            if sent.method == "Authenticate":
                self._check_login(operation)
            if sent.write:
                self._check_write_id(operation, sent)
            elif sent.method in WRITES and sent.method != "LeaseRevoke":
                self._check_lack_of_id(operation)
        if operation:
            operation.requests.append(sent)
        self._requests.append(sent)

    def check_end(self, operation: ClientOperation) -> None:
        """Call it when the operation returns or raises."""
        is_late = self._world.loop.time() >= operation.deadline_s
        if self._world.loop.time() > operation.deadline_s + 2.5:
            self._fail(_PROGRESS, operation, "long after its timeout")
        if isinstance(operation.error, api.OutcomeUnknown):
            self._check_unknown_outcome(operation, is_late=is_late)
        elif operation.error:
            self._check_error(operation, is_late=is_late)
        else:
            self._check_result(operation)
        self.check_effects(operation)

    def check_effects(self, operation: ClientOperation) -> None:
        """Call it again at the end of the run, as a delayed request can arrive at any time."""
        if len(operation.effects) > 1 and operation.name != "revoke_lease":  # Another lease can get the same id.
            self._fail(_ONCE, operation, "and is applied twice")
        if operation.effects and operation.error and not isinstance(operation.error, api.OutcomeUnknown):
            self._fail(_TRUTH, operation, "but has changed keys")

    def _check_login(self, operation: ClientOperation) -> None:
        for other in self.running.values():
            if any(sent.method == "Authenticate" and sent.is_open for sent in other.requests):
                self._fail("calls share a login", operation, "and logs in beside another call")

    def _check_write_id(self, operation: ClientOperation, sent: SentRequest) -> None:
        write = sent.write
        owner, last = self.last_writes.get(write.session_id, (None, None))
        self.last_writes[write.session_id] = operation, sent
        if last and last.write is write and owner is operation:
            self._check_retry(operation, sent)
            return
        if any(earlier.leaves_doubt and earlier.write and not earlier.outcome for earlier in operation.writes):
            self._fail(_ONCE, operation, "and takes another id, although the first one may still be applied")
        if write.session_id in self.inherited_sessions:
            self._fail(_SESSIONS, operation, "and writes in a session of the parent process")
        if not last:
            return
        if write.number <= last.write.number:
            self._fail(_SESSIONS, operation, f"and takes the number {write.number} after {last.write.number}")
        if last.is_open:
            self._fail(_SESSIONS, operation, "and writes in a session that has an open write")
        if last.failure and last.failure.text == errors.SESSION_NOT_FOUND.text and owner is operation:
            self._fail(_SESSIONS, operation, "and stays in a session that has ended")
        if operation.started_s - self._last_use_s(write.session_id) > 0.75 * session_ttl_s():
            self._fail(_SESSIONS, operation, "and writes in a session that is about to expire")

    def _last_use_s(self, session_id: int) -> float:
        """Return the latest time from which the store is known to count the TTL of a session."""
        for sent in reversed(self._requests):
            if sent.write and sent.write.session_id == session_id and sent.write.outcome:
                return sent.sent_s
            if sent.method == "Open" and sent.call and sent.call.response and session_id == sent.call.response.ID:
                return sent.sent_s
        return -math.inf

    def _check_retry(self, operation: ClientOperation, sent: SentRequest) -> None:
        is_confirmed = True
        for earlier in operation.requests:
            if earlier.write is sent.write and earlier.leaves_doubt:
                self._world.scheduler.reach("a write that the Python client retries")
                is_confirmed = False
            elif earlier.method == "Identify" and not earlier.failure and earlier.channel is sent.channel:
                is_confirmed = True
        if not is_confirmed and not any(
            earlier.write is sent.write and _is_denied(earlier) for earlier in operation.writes
        ):
            self._fail(_ONCE, operation, "and retries at a member that has not confirmed that it honours ids")

    def _check_lack_of_id(self, operation: ClientOperation) -> None:
        self._world.scheduler.reach("a write of the Python client without an id")
        refusals = [sent for sent in self._requests if sent.failure and sent.failure.code == "UNIMPLEMENTED"]
        refused_s = max((sent.call.ended_s for sent in refusals), default=-math.inf)
        if operation.started_s > refused_s + connection._ASK_AGAIN_S + 0.1:
            self._fail(_SESSIONS, operation, "and writes without an id, although no member has refused one lately")

    def _check_unknown_outcome(self, operation: ClientOperation, *, is_late: bool) -> None:
        if str(operation.error) == errors.NO_SPACE.text and not operation.writes[-1].write:
            return  # The client cannot tell this store from etcd, which may have applied the write.
        # A member that is not ready refuses in words that the client need not know.
        doubts = [sent for sent in operation.writes if sent.leaves_doubt or _is_vague_refusal(sent)]
        if not doubts:
            self._fail(_TRUTH, operation, "although each write has got an answer")
            return
        last = operation.requests[-1]
        if is_late:
            self._world.scheduler.reach("an outcome that is unknown after the timeout")
        elif last.failure and last.failure.text in _LOST_OUTCOME:
            self._world.scheduler.reach(f"a retry of the Python client that gets {last.failure.text!r}")
        elif last.method == "denied" or (last.method != "Identify" and not last.write and _is_rejected(last)):
            self._world.scheduler.reach("a retry that is rejected before the log")
        elif str(operation.error).endswith(self._login_denials(operation)):
            self._world.scheduler.reach("a retry whose shared login is denied")
        elif doubts[-1].write or operation.name == "revoke_lease":
            self._fail(_PROGRESS, operation, "although it has time for another attempt")
        elif operation.name == "put" and doubts[-1].method == "Txn":
            self._check_unknown_conditional_put(operation, doubts[-1])

    def _check_unknown_conditional_put(self, operation: ClientOperation, sent: SentRequest) -> None:
        state = self._world.history.state
        can_find_out = (
            state.kv.compact_revision <= 0 and not state.auth.users and errors.CORRUPT.text not in str(operation)
        )
        if sent.request.compare[0].mod_revision and can_find_out:
            self._fail(_PROGRESS, operation, "although the history of its key has the outcome")

    def _check_error(self, operation: ClientOperation, *, is_late: bool) -> None:
        error = operation.error
        for sent in operation.writes:
            is_conditional = operation.name == "put" and sent.method == "Txn" and sent is not operation.writes[-1]
            if sent.leaves_doubt and not (sent.outcome if sent.write else is_conditional):
                self._fail(_TRUTH, operation, "without proof that nothing is written")
        if isinstance(error, api.StoreUnavailable):
            if not is_late:
                self._fail(_PROGRESS, operation, "before its timeout")
            return
        last = operation.requests[-1] if operation.requests else None
        if isinstance(error, api.LockLost):
            if not last or not last.outcome or last.outcome.answer.succeeded:
                self._fail(_TRUTH, operation, "but the log does not say so")
            return
        is_last_rejection = last and _is_rejected(last) and str(error) == last.failure.text
        if str(error) in _NOT_FOR_CALLERS or not (is_last_rejection or str(error) in self._login_denials(operation)):
            self._fail(_PROGRESS, operation, "which is no outcome of the call")
        if not isinstance(error, _ERROR_TYPES.get(str(error), api.StoreError)):
            self._fail(_TRUTH, operation, "with a wrong class")

    def _login_denials(self, operation: ClientOperation) -> tuple[str, ...]:
        """Another call may have made the login for which an operation has waited."""
        denied = [sent for sent in self._requests if sent.method == "Authenticate" and _is_rejected(sent)]
        texts = {sent.failure.text for sent in denied if sent.call.ended_s >= operation.started_s - 0.01}
        return tuple(texts - {errors.AUTH_NOT_ENABLED.text})

    def _check_result(self, operation: ClientOperation) -> None:
        if operation.name == "revoke_lease":
            states = self._world.history.states_since(operation.position)
            if all(operation.writes[-1].request.ID in state.ttls_s for state in states):
                self._fail(_TRUTH, operation, "but the lease exists")
            return
        outcomes = operation.effects or [sent.outcome for sent in operation.writes[-1:] if sent.outcome]
        if not outcomes or outcomes[0].errors or (operation.name in ("put", "update") and not operation.effects):
            self._fail("an acknowledged write is committed", operation, "but is not applied")
            return
        actual, expected = _comparable(operation, outcomes[0])
        if actual != expected:
            self._fail(_TRUTH, operation, f"but the log says {expected}")

    def _fail(self, rule: str, operation: ClientOperation, complaint: str) -> None:
        self._world.scheduler.fail(rule, f"the Python client's {operation}, {complaint}")


def session_ttl_s() -> int:
    return int(sessions.IDLE_TICKS_MAX * sessions.TICK_INTERVAL_S)


def model_key_value(kv: api.KeyValue) -> h.KeyValue:
    return h.KeyValue(text(kv.key), text(kv.value), *dataclasses.astuple(kv)[2:])


def _is_vague_refusal(sent: SentRequest) -> bool:
    return bool(sent.failure and sent.failure.code == "UNAVAILABLE" and sent.failure.text != errors.NO_LEADER.text)


def _is_rejected(sent: SentRequest) -> bool:
    if sent.method == "denied":
        return True
    return bool(sent.is_answered and sent.failure and not sent.call.is_unavailable)


def _is_denied(sent: SentRequest) -> bool:
    return bool(sent.failure and sent.failure.text == errors.PERMISSION_DENIED.text)


def _comparable(operation: ClientOperation, outcome: Outcome) -> tuple[Any, Any]:
    result, answer = operation.result, outcome.answer
    if operation.name == "put":
        return result, answer.revision
    if operation.name == "update":
        return model_key_value(result), outcome.events[0].kv
    deleted = sum(part.count for part in answer.results if isinstance(part, h.DeleteResult))
    if operation.name == "delete":
        return result, deleted
    actual_ranges = [tuple(map(model_key_value, found)) for found in result.ranges]
    ranges = [part.kvs for part in answer.results if isinstance(part, h.RangeResult)]
    actual = result.succeeded, result.revision, result.deleted, actual_ranges
    return actual, (answer.succeeded, answer.revision, deleted, ranges)
