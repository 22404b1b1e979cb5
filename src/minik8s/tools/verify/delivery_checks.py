"""Checks the events that the caller of a watch has got against the store's account. Pure.

A watch owes its caller each change once and in order, until the caller closes it or is told of a failure. It may lag,
so it counts as silent only if its caller has waited for a change for a long time.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from minik8s.tools.verify.history import Event, in_range
from minik8s.tools.verify.mistakes import (
    Culprit,
    Mistake,
    MistakeKind,
    culprit_of,
    describe_range,
    describe_revisions,
    describe_source,
    quote,
)
from minik8s.tools.verify.revision_bounds import RevisionCeilings, RevisionFloors
from minik8s.tools.verify.run_format import RunEnd, WatchDelivery, WatchEnd, WatchStart
from minik8s.tools.verify.store_account import StoreAccount

_CLIENT_TIMEOUT_S = 30.0  # By default, the store's client tries this long before it tells its caller.
_LAG_WORTH_A_NOTE_S = 1.0


@dataclass(slots=True)
class ProgramWatch:
    """The records of one watch. Without an end, its caller has waited until the end of the run."""

    start: WatchStart
    deliveries: list[WatchDelivery] = field(default_factory=list)
    end: WatchEnd | None = None

    @property
    def name(self) -> str:
        return f"watch of {describe_range(self.start.key, self.start.end)}{describe_source(self.start.source)}"


@dataclass(slots=True)
class DeliveryChecker:
    """Checks watches, and collects its results. `own_puts` tells which revisions the program has written later."""

    account: StoreAccount
    floors: RevisionFloors
    own_puts: RevisionCeilings
    run_end: RunEnd
    timeout_s: float
    mistakes: list[Mistake] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    unjudged: list[str] = field(default_factory=list)

    def check(self, watch: ProgramWatch) -> None:
        start = watch.start
        delivered = [(delivery.at_s, event) for delivery in watch.deliveries for event in delivery.events]
        if not delivered and watch.end and watch.end.reason == "error":
            return
        if not all(event.kv.mod_revision and in_range(event.kv.key, start.key, start.end) for _, event in delivered):
            self.unjudged.append(f"the {watch.name} has events without a revision, or of keys outside its range")
            return

        first = self._first_due_revision(watch, delivered)
        last = self.run_end.revision
        if not self.account.covers(start.key, start.end, min(first - 1, last), last):
            self.unjudged.append(f"the store no longer had all changes that the {watch.name} had to deliver")
            return
        changes = self.account.events(start.key, start.end, first - 1, last)
        due = [change for change in changes if change.kind not in start.without]
        missed = self._check_order(watch, delivered, due, first)
        if missed and not (watch.end and watch.end.reason == "error"):
            self._check_silence(watch, delivered, missed)

    def _first_due_revision(self, watch: ProgramWatch, delivered: list[tuple[float, Event]]) -> int:
        """Return from which revision on the watch must deliver every change."""
        start = watch.start
        if start.start_revision > 0:
            return max(start.start_revision, 2)  # Revision 1 is the empty store.
        # A member's "now" can lie before writes that have returned, so a watch may deliver some of them.
        earliest = self.floors.before(start.at_s) + 1
        created = next((delivery.created_revision for delivery in watch.deliveries if delivery.created_revision), 0)
        if created:
            return max(earliest, created + 1)
        if delivered:
            return max(earliest, delivered[0][1].kv.mod_revision)
        # Nothing tells when the watch has opened, so it gets the time that it may take to resume.
        return self.floors.next_after(start.at_s + self.timeout_s) + 1

    def _check_order(
        self, watch: ProgramWatch, delivered: list[tuple[float, Event]], due: list[Event], first: int
    ) -> list[Event]:
        """Report gaps, repeats and wrong events. Returns the changes after the last delivered revision."""
        start = watch.start
        seen: set[tuple[int, str]] = set()
        everything = {_place(event) for _, event in delivered}
        position = 0  # in `due`: all changes before it were delivered, or are reported
        previous_s = start.at_s
        was_repeat = False
        newest = 0
        for at_s, event in delivered:
            revision = event.kv.mod_revision
            is_repeat = _place(event) in seen or revision < start.start_revision
            if is_repeat and not was_repeat:
                text = f"delivered revision {revision} of {quote(event.kv.key)} again, or before its start revision."
                self._add(MistakeKind.WATCH_REPEAT, watch, text, previous_s, at_s)
            elif not is_repeat and first <= revision <= self.run_end.revision and not self._is_true(event):
                text = f"delivered a change of {quote(event.kv.key)} at revision {revision} that the store lacks."
                self._add(MistakeKind.WRONG_ANSWER, watch, text, previous_s, at_s)
            was_repeat = is_repeat
            seen.add(_place(event))
            newest = max(newest, revision)

            skipped = []
            while position < len(due) and due[position].kv.mod_revision < revision:
                if _place(due[position]) not in seen:
                    skipped.append(due[position])
                position += 1
            if skipped:
                verb = "has put off" if everything.issuperset(map(_place, skipped)) else "has skipped"
                revisions = describe_revisions(sorted({change.kv.mod_revision for change in skipped}))
                text = f"{verb} {revisions}, and went on with revision {revision}."
                self._add(MistakeKind.WATCH_GAP, watch, text, previous_s, at_s)
            previous_s = at_s
        return [change for change in due[position:] if change.kv.mod_revision > newest]

    def _is_true(self, event: Event) -> bool:
        change = self.account.changes.get(_place(event))
        if change is None or change.kind != event.kind:
            return False
        return event.kind == "delete" or change.kv.value == event.kv.value

    def _check_silence(self, watch: ProgramWatch, delivered: list[tuple[float, Event]], missed: list[Event]) -> None:
        start = watch.start
        end = watch.end
        last_s = delivered[-1][0] if delivered else start.at_s
        due_s = max(last_s, self.floors.first_known_s(missed[0].kv.mod_revision))
        waited_s = (end.at_s if end and end.reason == "closed" else self.run_end.at_s) - due_s
        revisions = describe_revisions(sorted({change.kv.mod_revision for change in missed}))
        after = f"after revision {delivered[-1][1].kv.mod_revision}" if delivered else "at all"
        timeout_s = max(self.timeout_s, _CLIENT_TIMEOUT_S) if start.layer == "client" else self.timeout_s
        # A bare stream stays with its member, so it is the program that has to notice when that one fails.
        culprit: Culprit = "store" if start.layer == "client" else "program"

        if end and end.reason == "ended":
            is_still_writing = any(self._own_puts_after(end.at_s, missed))
            text = f"ended without an error, and delivered nothing {after}. It has missed {revisions}."
            if is_still_writing or waited_s >= timeout_s:
                self._add(MistakeKind.WATCH_SILENT, watch, text, last_s, end.at_s, culprit)
            else:
                self.notes.append(f"The {watch.name} {text} That is no mistake if it was meant to end.")
        elif waited_s >= timeout_s:
            text = f"delivered nothing {after}, although its caller waited {waited_s:.1f} s. It has missed {revisions}."
            self._add(MistakeKind.WATCH_SILENT, watch, text, last_s, due_s, culprit)
        elif waited_s >= _LAG_WORTH_A_NOTE_S:
            self.notes.append(
                f"At its end, the {watch.name} was {waited_s:.1f} s behind. It counts as silent after {timeout_s:g} s."
            )

    def _own_puts_after(self, at_s: float, changes: list[Event]) -> Iterator[Event]:
        """Yield the puts among `changes` that follow a put which the program has begun after a time."""
        ceiling = self.own_puts.at(at_s)
        return (change for change in changes if change.kind == "put" and change.kv.mod_revision > ceiling)

    def _add(
        self,
        kind: MistakeKind,
        watch: ProgramWatch,
        text: str,
        begin_s: float,
        end_s: float,
        culprit: Culprit | None = None,
    ) -> None:
        culprit = culprit or culprit_of(watch.start.layer)
        self.mistakes.append(Mistake(kind, culprit, f"{watch.name} {text}", begin_s, end_s))


def _place(event: Event) -> tuple[int, str]:
    return event.kv.mod_revision, event.kv.key
