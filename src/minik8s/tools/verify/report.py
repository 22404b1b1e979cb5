"""Runs all checks of a recorded history, and collects their results. Pure.

records ─▶ episodes ─▶ linearize ─▶ replay ─▶ watches, serializable and past reads, hashes, lost writes
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field

from minik8s.tools.verify.etcd_model import ModelState, execute_request, range_result, responses_agree
from minik8s.tools.verify.history import (
    CallResponse,
    DeleteResult,
    Event,
    HashKvResponse,
    KeyValue,
    OperationResult,
    Put,
    PutResult,
    QuiescentPoint,
    Range,
    RangeResult,
    Record,
    RecordedCall,
    RecordedWatch,
    Request,
    Txn,
    TxnResult,
)
from minik8s.tools.verify.linearize import Change, LinearizationResult, created_revision, event_changes, linearize
from minik8s.tools.verify.replay import ReconstructedHistory
from minik8s.tools.verify.unknown_calls import can_still_have_effect, has_writes, split_off_repetitions
from minik8s.tools.verify.watch_guarantees import check_watch

_EXAMPLES_MAX = 3
_FIRST_WRITTEN_REVISION = 2  # An empty store is at revision 1.
_ALL_KEYS = ("\0", "\0")  # as key and range end


@dataclass(slots=True)
class VerificationReport:
    """The result of all checks. `is_linearizable` is None if the search took too long. `violations` are texts."""

    calls: int = 0
    acked: int = 0
    """The number of writes with a response."""
    unknown: int = 0
    episodes: int = 0
    watches: int = 0
    events: int = 0
    lost: int = 0
    """The number of acknowledged writes that the watches do not show, although they cover that revision."""
    is_linearizable: bool | None = True
    violations: list[str] = field(default_factory=list)
    unjudged: str = ""
    """Why the history proves nothing, so that its violations need not be the store's; empty if it can be judged."""

    @property
    def has_passed(self) -> bool:
        return self.is_linearizable is True and not self.lost and not self.violations


def verify(records: Iterable[Record]) -> VerificationReport:
    """Check a whole history."""
    report = VerificationReport()
    records = list(records)
    # Only a program that makes all writes of its store can know that no call is open.
    is_complete = any(isinstance(record, QuiescentPoint | HashKvResponse) for record in records)
    episodes, watches, hashes = _group_records_by_type(records)
    calls = [call for episode in episodes for call in episode]
    report.calls = len(calls)
    report.unknown = sum(call.has_unknown_outcome for call in calls)
    report.episodes = len(episodes)
    report.watches = len(watches)
    report.events = sum(len(reply.events) for watch in watches for reply in watch.replies)

    watched_changes = _watched_changes(watches, report)
    watched_revisions = _fully_watched_revisions(watches)
    last_revision = max((call.answer.revision for call in calls if call.answer), default=1)
    all_changes: frozenset[Change] | None = None
    if watched_revisions.issuperset(range(_FIRST_WRITTEN_REVISION, last_revision + 1)):
        all_changes = frozenset().union(*watched_changes.values())

    replay = ReconstructedHistory()
    blocked_calls = _linearize_episodes(episodes, watched_changes, all_changes, replay, report)
    _count_lost_writes(calls, watched_changes, watched_revisions, report)
    if report.is_linearizable:
        # The other checks need an order of the calls.
        for watch in watches:
            report.violations += check_watch(watch, replay)
        for call in calls:
            report.violations += _check_read(call, replay)
    report.violations += _check_hashes(hashes)

    if not calls and not hashes and not report.events:
        report.unjudged = "the history has no calls"
    elif report.is_linearizable is None and not report.lost:
        report.unjudged = "the search for an order of the calls took too long"
    elif report.violations and not is_complete:
        report.unjudged = _find_unrecorded_write(calls, blocked_calls, watched_changes, replay.last_revision + 1)
    return report


def _find_unrecorded_write(
    calls: list[RecordedCall],
    blocked_calls: Sequence[RecordedCall],
    watched_changes: dict[int, frozenset[Change]],
    revision: int,
) -> str:
    """Return a reason if the order of the calls ends because none of them has written `revision`, which exists."""
    if any(created_revision(call) == revision for call in calls):
        return ""
    later_calls = [call for call in blocked_calls or calls if call.answer and call.answer.revision >= revision]
    is_watched_later = not blocked_calls and max(watched_changes, default=0) >= revision
    if not later_calls and not is_watched_later:
        return ""
    answered = [(call.request, call.answer) for call in calls if call.answer and not call.answer.error]
    recorded_puts = frozenset().union(
        *(_acknowledged_puts(request, answer) for request, answer in answered),
        *(_changes_made_by_puts((call.request,)) for call in calls if call.refused),
    )
    if recorded_puts & watched_changes.get(revision, frozenset()):  # The store has repeated a write, or not refused it.
        return ""
    if _is_read_as_recorded_put(calls, revision):
        return ""
    return f"no recorded call has written revision {revision}, so the store had earlier data or another writer"


def _is_read_as_recorded_put(calls: list[RecordedCall], revision: int) -> bool:
    """Whether a read shows that `revision` has the put of a call which was refused, or was applied at another one."""
    answered = [(call, call.answer) for call in calls if call.answer and not call.answer.error]
    read_kvs = [kv for _, answer in answered for kv in _kvs_read(answer.results)]
    shown = {("put", kv.key, kv.value) for kv in read_kvs if kv.mod_revision == revision}
    known_s = min((call.end_s for call, answer in answered if answer.revision >= revision), default=math.inf)
    for call in calls:
        if call.begin_s > known_s:
            continue
        if call.refused and shown & _changes_made_by_puts((call.request,)):
            return True
        # If the very first write has a much later revision, the store had earlier data, perhaps from the same program.
        is_next = call.answer and (revision > _FIRST_WRITTEN_REVISION or call.answer.revision == revision + 1)
        if call.answer and is_next and shown & _acknowledged_puts(call.request, call.answer):
            return True
    return False


def _kvs_read(results: Iterable[OperationResult]) -> Iterator[KeyValue]:
    for result in results:
        match result:
            case RangeResult():
                yield from result.kvs or ()
            case DeleteResult():
                yield from result.previous
            case PutResult(previous=KeyValue() as previous):
                yield previous
            case TxnResult():
                yield from _kvs_read(result.results)


def _group_records_by_type(
    records: Iterable[Record],
) -> tuple[list[list[RecordedCall]], list[RecordedWatch], list[HashKvResponse]]:
    """Return the calls of each episode, the watches, and the hashes. A quiescent point ends an episode."""
    episodes: list[list[RecordedCall]] = [[]]
    watches = []
    hashes = []
    for record in records:
        match record:
            case RecordedCall():
                episodes[-1].append(record)
            case RecordedWatch():
                watches.append(record)
            case HashKvResponse():
                hashes.append(record)
            case QuiescentPoint():
                episodes.append([])
    if not episodes[-1]:
        episodes.pop()
    return episodes, watches, hashes


def _watched_changes(watches: list[RecordedWatch], report: VerificationReport) -> dict[int, frozenset[Change]]:
    """Return the changes of each revision, as all watches together report them."""
    events_by_revision: dict[int, dict[tuple[str, str], Event]] = defaultdict(dict)
    for watch in watches:
        for reply in watch.replies:
            for event in reply.events:
                kind_and_key = (event.kind, event.kv.key)
                first_report = events_by_revision[event.kv.mod_revision].setdefault(kind_and_key, event)
                if first_report.kv != event.kv:
                    report.violations.append(
                        f"watches disagree about revision {event.kv.mod_revision}: {first_report.kv} or {event.kv}"
                    )
    return {revision: event_changes(list(events.values())) for revision, events in events_by_revision.items()}


def _fully_watched_revisions(watches: list[RecordedWatch]) -> set[int]:
    """Return the revisions that a watch of all keys has covered."""
    covered: set[int] = set()
    for watch in watches:
        revisions = [event.kv.mod_revision for reply in watch.replies for event in reply.events]
        watches_all_keys = (watch.key, watch.end) == _ALL_KEYS and not watch.without
        if revisions and watches_all_keys:
            covered.update(range(watch.start_revision or min(revisions), max(revisions) + 1))
    return covered


def _linearize_episodes(
    episodes: list[list[RecordedCall]],
    watched_changes: dict[int, frozenset[Change]],
    all_changes: frozenset[Change] | None,
    replay: ReconstructedHistory,
    report: VerificationReport,
) -> Sequence[RecordedCall]:
    """Find an order of the calls in each episode, and return those with which it cannot go on.

    `all_changes` is None unless the watches cover all revisions.
    """
    state = ModelState()
    undecided: list[RecordedCall] = []  # calls of earlier episodes with an unknown outcome, which may yet take effect
    for number, episode in enumerate(episodes):
        calls = [call for call in episode if not call.refused and not _is_local_read(call)]
        if all_changes is not None:
            calls = [call for call in calls if not call.has_unknown_outcome or _may_have_happened(call, all_changes)]

        undecided, repetitions = split_off_repetitions(undecided)
        outcome = linearize([*undecided, *calls], state, watched_changes)
        if repetitions and not outcome.is_linearizable:
            outcome = linearize([*undecided, *repetitions, *calls], state, watched_changes)
            repetitions = []
        if not outcome.is_linearizable:
            report.is_linearizable = outcome.is_linearizable
            report.violations.append(f"episode {number}: {_explain_outcome(outcome)}")
            replay.extend(outcome.order)
            return outcome.blocked

        replay.extend(outcome.order)
        state = outcome.state
        undecided = [call for call in outcome.left if can_still_have_effect(call.request, state)] + repetitions
    return ()


def _is_local_read(call: RecordedCall) -> bool:
    """Whether a call reads the state of one member, which is checked against the replay."""
    return isinstance(call.request, Range) and call.request.serializable


def _may_have_happened(call: RecordedCall, all_changes: frozenset[Change]) -> bool:
    """Whether a write without a response may have been executed: a watch must show its puts, though not deletions."""
    request = call.request
    branches: tuple[tuple[Request, ...], ...] = ((request,),)
    if isinstance(request, Txn):
        branches = (request.success, request.failure)
    return any(has_writes(branch) and all_changes.issuperset(_changes_made_by_puts(branch)) for branch in branches)


def _changes_made_by_puts(operations: Iterable[Request]) -> frozenset[Change]:
    return frozenset(("put", put.key, put.value) for put in operations if isinstance(put, Put) and not put.ignore_value)


def _explain_outcome(outcome: LinearizationResult) -> str:
    why = "not linearizable" if outcome.is_linearizable is False else "the search took too long"
    lines = [f"{why}: after {len(outcome.order)} calls, at revision {outcome.state.revision}, no call matches"]
    for call in outcome.blocked[:_EXAMPLES_MAX]:
        expected = execute_request(outcome.state, call.request).answer
        is_matching = call.answer and responses_agree(expected, call.answer)
        remark = " (matches, but the next calls do not)" if is_matching else ""
        lines.append(
            f"client {call.client} on {call.member} at {call.begin_s:.6f}: {call.request} received {call.answer}, "
            f"expected {expected}{remark}"
        )
    return "; ".join(lines)


def _count_lost_writes(
    calls: list[RecordedCall],
    watched_changes: dict[int, frozenset[Change]],
    watched_revisions: set[int],
    report: VerificationReport,
) -> None:
    """Count the acknowledged writes in the report, and those of them that the watches should show but do not."""
    for call in calls:
        if call.answer is None or call.answer.error:
            continue
        puts = _acknowledged_puts(call.request, call.answer)
        if not puts:
            continue
        report.acked += 1
        revision = call.answer.revision
        if revision in watched_revisions and not puts <= watched_changes.get(revision, frozenset()):
            report.lost += 1
            if report.lost <= _EXAMPLES_MAX:
                report.violations.append(
                    f"lost: {call.request} was acknowledged as revision {revision}, which no watch shows"
                )


def _acknowledged_puts(request: Request, answer: CallResponse) -> frozenset[Change]:
    """Return the puts that a response acknowledges."""
    if isinstance(request, Txn):
        return _changes_made_by_puts(request.success if answer.succeeded else request.failure)
    return _changes_made_by_puts((request,))


def _check_read(call: RecordedCall, replay: ReconstructedHistory) -> Iterator[str]:
    """Check a serializable read, or a read at a past revision."""
    request = call.request
    answer = call.answer
    if not isinstance(request, Range) or answer is None or answer.error:
        return
    if not (request.serializable or request.revision):
        return
    call_text = f"client {call.client} on {call.member} at {call.begin_s:.6f}: {request}"
    if answer.revision > replay.last_revision or replay.write_started_s(answer.revision) > call.end_s:
        yield f"{call_text}: revision {answer.revision} did not exist yet"
        return
    expected = range_result(request, replay.select_range(request.revision or answer.revision, request.key, request.end))
    if answer.results != (expected,):
        yield f"{call_text}: read {answer.results} at revision {answer.revision}, expected {expected}"


def _check_hashes(hashes: list[HashKvResponse]) -> Iterator[str]:
    """Check that all hashes of the same revision and compact revision are equal."""
    by_revisions: dict[tuple[int, int], dict[str, int]] = defaultdict(dict)
    for record in hashes:
        hash_by_member = by_revisions[record.revision, record.compact_revision]
        if hash_by_member.setdefault(record.member, record.hash) != record.hash:
            yield f"{record.member} hashes revision {record.revision} differently each time"
    for (revision, _), hash_by_member in by_revisions.items():
        if len(set(hash_by_member.values())) > 1:
            yield f"members hash revision {revision} differently: {hash_by_member}"
