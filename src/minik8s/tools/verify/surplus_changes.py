"""Finds the calls that can have made the changes which no call accounts for. Pure.

It only collects facts: order, revisions and values. `surplus_verdicts` decides what follows from them.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import groupby, islice

from minik8s.tools.verify.call_bounds import PlacedCall
from minik8s.tools.verify.history import Delete, Event, Put, Range, Txn, in_range
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.true_answers import is_answer_at, needs_no_change, states
from minik8s.tools.verify.write_effects import keys_written, reported_operations, rounds_of, writes_in

_CANDIDATES_MAX = 64  # of the calls with a change's key and value, those that began last before it
_SUSPECTS_MAX = 5


@dataclass(frozen=True, slots=True)
class Surplus:
    """The changes of one revision that no call accounts for. All lists of calls have the likeliest one first."""

    revision: int
    changes: Sequence[Event]
    owner: PlacedCall | None
    """The call that accounts for the other changes of the revision."""
    suspects: Sequence[PlacedCall]
    """The calls whose requests make these changes, although their callers were told otherwise."""
    partial_suspects: Sequence[PlacedCall]
    """The open calls that have one of these changes, but whose conditions or other writes do not fit."""
    idle_deletions: Sequence[PlacedCall]
    """The open deletions that have no change, if the revision only deletes. Their code can have sent other keys."""


class SurplusFinder:
    """Looks up the calls that fit a change."""

    def __init__(
        self, account: StoreAccount, calls: Sequence[PlacedCall], owners: Mapping[tuple[int, str], PlacedCall]
    ):
        self._account = account
        self._owners = owners
        self._have_shown: set[PlacedCall] = set()  # Each call can show only one change as its own.
        # All lists are sorted by floor. None stands for a deletion, and for a put that keeps the value.
        self._calls_by_write: dict[tuple[str, str | None], list[PlacedCall]] = defaultdict(list)
        self._range_deletions: list[PlacedCall] = []
        self._idle_deletions: list[PlacedCall] = []
        for placed in sorted(calls, key=lambda placed: placed.floor):
            if isinstance(placed.call.request, Delete) and placed.call.layer == "program" and not placed.revision:
                self._idle_deletions.append(placed)
            for write in set(writes_in(rounds_of(placed.call))):
                if isinstance(write, Delete) and write.end:
                    self._range_deletions.append(placed)
                elif isinstance(write, Delete) or write.ignore_value:
                    self._calls_by_write[write.key, None].append(placed)
                else:
                    self._calls_by_write[write.key, write.value].append(placed)

    def find(self, unclaimed: Sequence[Event]) -> Iterator[Surplus]:
        """Yield the surplus of each revision, unless a call that fits has shown its caller what has become of them."""
        for revision, group in groupby(unclaimed, key=lambda change: change.kv.mod_revision):
            changes = list(group)
            keys = {change.kv.key for change in changes}
            candidates = sorted(self._calls_before(changes), key=lambda placed: _likelihood(placed, revision))[::-1]
            showing = (placed for placed in candidates if self._reads_after(placed, revision, keys))
            if author := next((placed for placed in showing if self._fits(placed, revision, keys)), None):
                self._have_shown.add(author)
                continue
            owners = (self._owners.get((revision, change.kv.key)) for change in self._account.changes_at(revision))
            owner = next(filter(None, owners), None)
            # A revision is one request, so the late attempt of another call is no part of the owner's.
            in_time = (placed for placed in candidates if not (owner and is_late(placed, revision)))
            suspects = list(islice((placed for placed in in_time if self._fits(placed, revision, keys)), _SUSPECTS_MAX))
            partial = [] if owner else [placed for placed in candidates if _has_part(placed, changes)]
            if any(placed not in suspects and self._lacks_change(placed) for placed in partial):
                suspects = []  # That call is wrong in any case, and it explains the change without a second mistake.
            partial.sort(key=lambda placed: (not self._lacks_change(placed), placed.revision > 0))
            is_deletion = not owner and all(change.kind == "delete" for change in changes)
            idle = _last_before(self._idle_deletions, revision)[::-1] if is_deletion else []
            idle = [placed for placed in idle if revision <= placed.ceiling or placed.call.outcome != "ok"]
            yield Surplus(revision, changes, owner, suspects, partial, idle)

    def _calls_before(self, changes: Sequence[Event]) -> list[PlacedCall]:
        groups = [self._calls_by_write.get((change.kv.key, None), []) for change in changes]
        puts = [change.kv for change in changes if change.kind == "put"]
        groups += [self._calls_by_write.get((kv.key, kv.value), []) for kv in puts]
        if len(puts) < len(changes):
            groups.append(self._range_deletions)
        calls: list[PlacedCall] = []
        for group in groups:
            calls += _last_before(group, changes[0].kv.mod_revision)
        return list(dict.fromkeys(calls))

    def _reads_after(self, placed: PlacedCall, revision: int, keys: set[str]) -> bool:
        """Whether a transaction has not written, but has read a changed key at a revision or later, as a retry does."""
        call = placed.call
        if placed.revision or placed in self._have_shown or call.outcome != "ok" or not isinstance(call.request, Txn):
            return False
        reads = [read for read in reported_operations(call) if isinstance(read, Range) and read.revision <= 0]
        if not call.answer.results or not any(in_range(key, read.key, read.end) for read in reads for key in keys):
            return False
        last = call.answer.revision or placed.ceiling
        later_states = states(self._account, call.request, revision, last)
        return revision <= last and any(is_answer_at(self._account, call, state) for state in later_states)

    def _lacks_change(self, placed: PlacedCall) -> bool:
        """Whether the program's code has acknowledged a write for which the store has no change."""
        call = placed.call
        is_unexplained = call.layer == "program" and call.outcome == "ok" and not placed.revision
        return is_unexplained and not needs_no_change(self._account, placed)

    def _fits(self, placed: PlacedCall, revision: int, keys: set[str]) -> bool:
        """Whether a round of a call makes some of the changes, and none that another call has."""
        for request in rounds_of(placed.call):
            written = keys_written(self._account, request, revision)
            if written and keys.issuperset(written):
                return True
        return False


def is_late(placed: PlacedCall, revision: int) -> bool:
    """Whether a revision came after a call had returned with a certain outcome."""
    return revision > placed.ceiling and placed.call.outcome != "unknown"


def _last_before(calls: list[PlacedCall], revision: int) -> list[PlacedCall]:
    stop = bisect_left(calls, revision, key=lambda placed: placed.floor)
    return calls[max(0, stop - _CANDIDATES_MAX) : stop]


def _likelihood(placed: PlacedCall, revision: int) -> tuple[bool, bool, float]:
    """Order the calls for the report, which names the others, too. A retry makes a call slow, and comes last."""
    call = placed.call
    is_after_own_change = 0 < placed.revision < revision and call.answer.revision > 0
    return not is_late(placed, revision), not is_after_own_change, call.end_s - call.begin_s


def _has_part(placed: PlacedCall, changes: Sequence[Event]) -> bool:
    if is_late(placed, changes[0].kv.mod_revision):
        return False
    return any(_is_change_of(write, change) for write in writes_in(rounds_of(placed.call)) for change in changes)


def _is_change_of(write: Put | Delete, change: Event) -> bool:
    """Whether a write, taken by itself, makes a change."""
    if isinstance(write, Delete):
        return change.kind == "delete" and in_range(change.kv.key, write.key, write.end)
    return change.kind == "put" and (write.key, write.value) == (change.kv.key, change.kv.value)
