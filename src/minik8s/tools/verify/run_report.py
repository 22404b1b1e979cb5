"""Judges a program's run by the store's account of its keys. Pure.

records ─▶ store_account ─▶ call_bounds ─┬─▶ write_claims ─┬─▶ answer_checks
                                         │                 └─▶ surplus_changes ─▶ surplus_verdicts
                                         └─▶ delivery_checks
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from minik8s.tools.verify.answer_checks import AnswerChecker
from minik8s.tools.verify.blanked_conditions import without_blanked_conditions
from minik8s.tools.verify.call_bounds import CallBounds, PlacedCall, Sighting
from minik8s.tools.verify.delivery_checks import DeliveryChecker, ProgramWatch
from minik8s.tools.verify.history import Range
from minik8s.tools.verify.mistakes import Mistake, MistakeKind, describe_call, describe_request
from minik8s.tools.verify.revision_bounds import RevisionCeilings
from minik8s.tools.verify.run_format import (
    FollowedSpan,
    ProgramCall,
    RecordedFault,
    RecordingProblem,
    RunEnd,
    RunRecord,
    RunStart,
    StoreChanges,
    StoreSnapshot,
    UnrecordedMethod,
    WatchDelivery,
    WatchEnd,
    WatchStart,
    named_ranges,
)
from minik8s.tools.verify.single_causes import SingleCause, propose_single_causes
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.surplus_changes import SurplusFinder
from minik8s.tools.verify.surplus_verdicts import SETTLE, WRAP, SurplusVerdicts
from minik8s.tools.verify.write_claims import WriteClaims
from minik8s.tools.verify.write_effects import reported_operations, reported_puts, writes_in

WATCH_TIMEOUT_S = 5.0
ONLY_WRITER = "only the recorded calls write the program's keys. If others do, too, record with `only_writer=False`"
OWN_VALUES = "nobody else writes the program's values, or makes its deletions"
_WRONG_ANSWERS_MAX = 1000  # Each can take a long search, and more of them would tell nothing new.
_PUTS_FOR_WRONG_STORE_MIN = 3
_REJUDGED_CALLS_MAX = 20_000  # in all tries of `single_causes`, so a longer run gets fewer tries


@dataclass(slots=True)
class RunReport:
    """The verdict on a run. It has passed only if there are no mistakes, and nothing is left unjudged."""

    calls: int = 0
    acked: int = 0
    """The number of acknowledged writes."""
    failed: int = 0
    unknown: int = 0
    watches: int = 0
    events: int = 0
    foreign: int = 0
    """The number of changes by other writers."""
    mistakes: list[Mistake] = field(default_factory=list)
    unjudged: list[str] = field(default_factory=list)
    """The reasons why the run, or a part of it, cannot be judged."""
    notes: list[str] = field(default_factory=list)
    assumptions: list[str] = field(default_factory=list)
    """What the verdict takes for granted."""
    faults: list[RecordedFault] = field(default_factory=list)

    @property
    def has_passed(self) -> bool:
        return not self.mistakes and not self.unjudged


class _Run(NamedTuple):
    """What a history has besides its calls."""

    start: RunStart
    end: RunEnd
    account: StoreAccount
    watches: Sequence[ProgramWatch]
    unrecorded: Sequence[UnrecordedMethod]
    watch_timeout_s: float


class _Judgement(NamedTuple):
    """A report, and the places that it has given the calls."""

    calls: Sequence[PlacedCall]
    report: RunReport


def judge_run(records: Iterable[RunRecord], *, watch_timeout_s: float = WATCH_TIMEOUT_S) -> RunReport:
    """Check a whole run. A watch is silent if its caller has waited `watch_timeout_s` for a change."""
    by_type: dict[type, list[Any]] = defaultdict(list)
    for record in records:
        by_type[type(record)].append(record)
    calls: list[ProgramCall] = sorted(by_type[ProgramCall], key=lambda call: call.end_s)
    watches = _group_watches(by_type[WatchStart], by_type[WatchDelivery], by_type[WatchEnd])
    report = _count(calls, watches)
    report.faults = by_type[RecordedFault]
    report.unjudged = list(dict.fromkeys(problem.text for problem in by_type[RecordingProblem]))
    unrecorded: list[UnrecordedMethod] = by_type[UnrecordedMethod]
    if unrecorded:
        names = ", ".join(sorted({method.name for method in unrecorded}))
        report.notes.append(f"These methods were called, but are not recorded, and so not checked: {names}.")
    if not calls and not watches:
        report.unjudged.append("the history has no calls")
        return report
    if not by_type[RunEnd]:
        report.unjudged.append('the history has no line of the type "end", so the run or its recording was cut short')
        return report

    start: RunStart = by_type[RunStart][0]
    end: RunEnd = by_type[RunEnd][-1]
    if end.revision < start.revision:
        report.unjudged.append("the run ends at a lower revision than it starts, as after a restore of the store")
        return report
    spans: list[FollowedSpan] = by_type[FollowedSpan]
    changes: list[StoreChanges] = by_type[StoreChanges]
    account = StoreAccount(by_type[StoreSnapshot], [event for batch in changes for event in batch.events], spans)
    if account.contradictions:
        # The account cannot be the measure of the program then.
        texts = [f"An independent watch has missed a change: {text}." for text in account.contradictions]
        report.mistakes = [Mistake(MistakeKind.WATCH_GAP, "store", text) for text in texts]
        return report
    if not spans and report.unjudged:
        return report

    calls = without_blanked_conditions(calls, report.notes)
    store_sightings = [(batch.at_s, batch.revision) for batch in changes]

    def place_calls(calls: Sequence[ProgramCall], *, expects_losses: bool) -> CallBounds:
        return CallBounds(
            account,
            calls,
            first=start.revision,
            last=end.revision,
            store_sightings=store_sightings,
            watch_sightings=_sightings_of_watches(watches),
            expects_losses=expects_losses,
        )

    run = _Run(start, end, account, watches, unrecorded, watch_timeout_s)

    def judge(calls: Sequence[ProgramCall]) -> _Judgement:
        bounds = place_calls(calls, expects_losses=False)
        verdict = _judge_placed_calls(run, bounds, deepcopy(report))
        # The mistakes prove that the calls are not all right. Lost writes may explain the same facts with fewer.
        if verdict.mistakes and (loss_bounds := place_calls(calls, expects_losses=True)).lost_ceilings:
            with_losses = _judge_placed_calls(run, loss_bounds, deepcopy(report))
            if with_losses.mistakes and len(with_losses.mistakes) <= len(verdict.mistakes):
                return _Judgement(loss_bounds.calls, with_losses)
        return _Judgement(bounds.calls, verdict)

    first = judge(calls)
    return _with_fewest_mistakes(account, first, judge) if start.only_writer else first.report


def _with_fewest_mistakes(
    account: StoreAccount, current: _Judgement, judge: Callable[[Sequence[ProgramCall]], _Judgement]
) -> RunReport:
    """Return the report in which no further `single_causes` take the place of several mistakes."""
    best = current.report
    causes: list[SingleCause] = []
    tries_left = _REJUDGED_CALLS_MAX // max(1, len(current.calls))
    proposals = propose_single_causes(account, current.calls, best.mistakes)
    while tries_left and len(current.report.mistakes) > 1 and (cause := next(proposals, None)):
        tries_left -= 1
        trial = judge([cause.real_call if placed.call is cause.call else placed.call for placed in current.calls])
        remaining = trial.report.mistakes
        accuses_proposal = any(mistake.call is other.real_call for mistake in remaining for other in (*causes, cause))
        if accuses_proposal or len(remaining) >= len(current.report.mistakes) or trial.report.unjudged != best.unjudged:
            continue
        # A cause that only takes the place of one mistake is kept, because it can save one together with the next.
        current = trial
        causes.append(cause)
        proposals = propose_single_causes(account, current.calls, remaining)
        if len(causes) + len(remaining) < len(best.mistakes):
            assumed = [cause.mistake._replace(is_assumed=True) for cause in causes]
            best = replace(trial.report, mistakes=[*assumed, *remaining])
    return best


def _judge_placed_calls(run: _Run, bounds: CallBounds, report: RunReport) -> RunReport:
    """Add the findings about the calls and the watches to a report, and return it."""
    start, end, account, watches, unrecorded, watch_timeout_s = run
    claims = WriteClaims(account, bounds.calls, end.revision)
    covered = _covered_calls(bounds.calls, account, start, end, report)
    unproven = _judge_answers(covered, account, bounds, start, report)
    _judge_surplus(covered, account, claims, start, end, report, unrecorded)
    _report_unseen_writes(run, report)
    _report_contradictions(unproven, start, report)
    _note_repetition_by_caller(covered, report)

    if watches:
        own_puts = bounds.ceilings
        if start.only_writer:
            puts = [(placed.call.begin_s, placed.revision) for placed in covered if _is_applied_put(placed)]
            own_puts = RevisionCeilings(end.revision, puts)
        checker = DeliveryChecker(account, bounds.floors(), own_puts, end, watch_timeout_s)
        for watch in watches:
            checker.check(watch)
        report.mistakes += checker.mistakes
        report.notes += checker.notes
        report.unjudged += checker.unjudged
    if report.mistakes and (reason := _find_mismatch(covered, account, start, report)):
        report.mistakes = []
        report.unjudged.append(reason)
    report.assumptions = _assumptions(covered, start)
    return report


def _group_watches(
    starts: Sequence[WatchStart], deliveries: Sequence[WatchDelivery], ends: Sequence[WatchEnd]
) -> list[ProgramWatch]:
    watches = {start.id: ProgramWatch(start) for start in starts}
    for delivery in sorted(deliveries, key=lambda delivery: delivery.at_s):
        watches[delivery.id].deliveries.append(delivery)
    for end in reversed(ends):  # The first end counts.
        watches[end.id].end = end
    return list(watches.values())


def _count(calls: Sequence[ProgramCall], watches: Sequence[ProgramWatch]) -> RunReport:
    outcomes = Counter(call.outcome for call in calls)
    return RunReport(
        calls=len(calls),
        acked=sum(call.outcome == "ok" and bool(writes_in(reported_operations(call))) for call in calls),
        failed=outcomes["failed"],
        unknown=outcomes["unknown"],
        watches=len(watches),
        events=sum(len(delivery.events) for watch in watches for delivery in watch.deliveries),
    )


def _sightings_of_watches(watches: Sequence[ProgramWatch]) -> Iterator[Sighting]:
    for watch in watches:
        for delivery in watch.deliveries:
            if delivery.events:
                yield delivery.at_s, delivery.events[-1].kv.mod_revision


def _judge_answers(
    calls: Sequence[PlacedCall], account: StoreAccount, bounds: CallBounds, start: RunStart, report: RunReport
) -> list[Mistake]:
    """Report the wrong answers, and return those that are wrong only by the program's word about its writes."""
    checker = AnswerChecker(account)
    unproven = []
    for placed in calls:
        if placed.call.outcome != "ok" or not (mistake := checker.check(placed)):
            continue
        is_proven = _is_proven(mistake, placed, account, bounds, checker)
        if is_proven or (mistake.culprit == "program" and start.only_writer):
            report.mistakes.append(mistake._replace(is_assumed=not is_proven))
        else:
            unproven.append(mistake)
        if len(report.mistakes) >= _WRONG_ANSWERS_MAX:
            break

    if checker.permitted_stale_reads:
        report.notes.append(
            f"Stale reads that do not count, because the caller asked for serializable ones: "
            f"{checker.permitted_stale_reads}."
        )
    for noted, subject in (
        (checker.later_revisions, "Writes that state a revision at which they were in effect, but not their own"),
        (checker.earlier_rounds, "Updates of which an earlier round was applied, and not the last one"),
    ):
        if noted:
            report.notes.append(f"{subject}: {len(noted)}. For example, {describe_call(noted[0])}.")
    return unproven


def _report_unseen_writes(run: _Run, report: RunReport) -> None:
    """Without a prefix, the account lacks the keys that only unrecorded methods write."""
    if run.start.prefixes or report.unjudged or not any(method.can_write for method in run.unrecorded):
        return
    seen = {revision for revision, _ in run.account.changes if run.start.revision < revision <= run.end.revision}
    if unseen_count := run.end.revision - run.start.revision - len(seen):
        report.unjudged.append(
            f"some methods are not recorded, and {unseen_count} revisions have changed keys that no recorded call "
            f"names. {WRAP}, or name the `prefix` of the program's keys"
        )


def _report_contradictions(unproven: Sequence[Mistake], start: RunStart, report: RunReport) -> None:
    """Without another writer, such answers show a mistake, but not whose it is. So the run must not pass."""
    if not unproven:
        return
    example = unproven[0].text
    if start.only_writer and not report.mistakes:
        report.unjudged.append(
            "either the program has acknowledged a write too early or stated a false revision, or the store is wrong: "
            + example.removesuffix(".")
        )
    else:
        report.notes.append(
            f"Answers that contradict what the program's own code has reported: {len(unproven)}. "
            f"For example, {example}" + ("" if start.only_writer else f" {SETTLE}")
        )


def _is_proven(
    mistake: Mistake, placed: PlacedCall, account: StoreAccount, bounds: CallBounds, checker: AnswerChecker
) -> bool:
    """Whether an answer is also wrong within the bounds that the store proves. A program is held to its own word."""
    floor, ceiling = bounds.proven(placed.call)
    if (floor, ceiling) == (placed.floor, placed.ceiling):
        return True
    if mistake.culprit == "program":
        if ceiling <= placed.ceiling:
            return True
        floor = placed.floor
    widened = PlacedCall(placed.call, floor, max(floor, ceiling), placed.revision)
    if not placed.revision and floor < placed.floor:
        WriteClaims(account, [widened], widened.ceiling)
    return checker.is_wrong(widened)


def _judge_surplus(
    calls: Sequence[PlacedCall],
    account: StoreAccount,
    claims: WriteClaims,
    start: RunStart,
    end: RunEnd,
    report: RunReport,
    unrecorded: Sequence[UnrecordedMethod],
) -> None:
    unclaimed = [change for place, change in account.changes.items() if place not in claims.owners]
    during_run = [change for change in unclaimed if start.revision < change.kv.mod_revision <= end.revision]
    if not during_run:
        return
    surpluses = list(SurplusFinder(account, calls, claims.owners).find(during_run))
    can_write = any(method.can_write for method in unrecorded)
    verdicts = SurplusVerdicts(
        account, start, calls, surpluses, has_all_calls=not report.unjudged, has_unrecorded_methods=can_write
    )
    # A call with a wrong change often has a wrong answer, too. That is one mistake.
    accused = {(id(mistake.call), mistake.culprit) for mistake in verdicts.mistakes if mistake.call}
    report.mistakes = [mistake for mistake in report.mistakes if (id(mistake.call), mistake.culprit) not in accused]
    report.mistakes += verdicts.mistakes
    report.notes += verdicts.notes
    report.unjudged += verdicts.unjudged
    report.foreign = verdicts.foreign


def _covered_calls(
    calls: Sequence[PlacedCall], account: StoreAccount, start: RunStart, end: RunEnd, report: RunReport
) -> list[PlacedCall]:
    """Return the calls that the account can judge, and report the others."""
    covered = []
    uncovered = []
    for placed in calls:
        call = placed.call
        if isinstance(call.request, Range) and call.outcome != "ok":
            continue
        # Only the recorder is known to read the last revision after all calls.
        is_after_end = call.answer.revision > end.revision and call.layer == "program" and not start.has_account
        if is_after_end or not _is_covered(placed, account):
            uncovered.append(call)
        else:
            covered.append(placed)
    if uncovered:
        report.unjudged.append(
            f"the store's changes are missing for {len(uncovered)} of the calls, the first of which is "
            f"{describe_call(uncovered[0])}. The store was compacted before they were read, or the calls have "
            "revisions after the end of the run"
        )
    return covered


def _is_covered(placed: PlacedCall, account: StoreAccount) -> bool:
    for key, range_end, past_revision in named_ranges(placed.call.request):
        first, last = (past_revision, past_revision) if past_revision > 0 else (placed.floor, placed.ceiling)
        if not account.covers(key, range_end, first, last):
            return False
    return True


def _note_repetition_by_caller(calls: Sequence[PlacedCall], report: RunReport) -> None:
    """Note a put that was applied without an acknowledgement, and that another call has applied, too."""
    unknown = {placed.call.request for placed in calls if placed.call.outcome == "unknown" and placed.revision}
    if not unknown:
        return
    for placed in filter(_is_applied_put, calls):
        if placed.call.request in unknown:
            report.notes.append(
                f"{describe_request(placed.call.request)} was applied despite an unknown outcome, and again by a later "
                "call. If that call is a retry, record the function that retries, so that this counts as a mistake."
            )
            return


def _is_applied_put(placed: PlacedCall) -> bool:
    return placed.call.outcome == "ok" and placed.revision > 0 and bool(reported_puts(placed.call))


def _assumptions(calls: Sequence[PlacedCall], start: RunStart) -> list[str]:
    assumptions = [ONLY_WRITER] if start.only_writer else []
    # A put that does not state its revision passes because the store has its value, whoever has written that.
    has_unstated_put = any(not placed.call.answer.revision and _is_applied_put(placed) for placed in calls)
    if has_unstated_put and not start.only_writer:
        assumptions.append(OWN_VALUES)
    return assumptions


def _find_mismatch(calls: Sequence[PlacedCall], account: StoreAccount, start: RunStart, report: RunReport) -> str:
    """Return a reason if the history does not seem to have the keys and values as the store has them."""
    for placed in calls:
        if placed.revision or placed.call.outcome != "ok" or start.has_account:
            continue
        for put in reported_puts(placed.call):
            key, value = (text.encode().decode("latin-1") for text in (put.key, put.value))
            if (key, value) != (put.key, put.value) and account.put_count(key, value):
                return f"{describe_call(placed.call)} has its key or value as text, and not as bytes decoded as Latin-1"
    missing_count = sum(mistake.kind is MistakeKind.MISSING for mistake in report.mistakes)
    if start.only_writer or missing_count < _PUTS_FOR_WRONG_STORE_MIN or any(map(_is_applied_put, calls)):
        return ""
    return (
        "the store has none of the acknowledged puts. Either all are lost, or this is another store, or the program "
        "changes the keys or the values after they are recorded. With `only_writer=True`, they count as lost"
    )
