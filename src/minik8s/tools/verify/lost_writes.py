"""Finds the acknowledged writes that are lost, in a run whose calls cannot all be right. Pure.

A write that states no revision is taken to have the next change with its value. If it is lost, and the program writes
that value again, this change is a later call's, and all following calls would be shifted and look wrong. So calls are
counted against changes: a write is lost if that is a shorter explanation than the changes which it would leave behind.
"""

import math
from bisect import bisect_right
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from minik8s.tools.verify.history import Event, Put
from minik8s.tools.verify.run_format import ProgramCall
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.write_effects import reported_operations, rounds_of, writes_in

_Effect = tuple[str, str | None]
"""A key with the value that it gets, or with None if it is deleted."""

_LEFT_BEHIND_MAX = 16  # More of them would not change the decision.


class LostWrites:
    """Pairs changes with calls, in the store's order. It must be asked about the calls in the order of their ends."""

    def __init__(self, account: StoreAccount, calls: Sequence[ProgramCall], start_revision: int) -> None:
        self._changes = [change for change in account.changes.values() if change.kv.mod_revision > start_revision]
        self._position = 0  # The changes before it are paired, or left over.
        self._not_begun = deque(sorted(calls, key=lambda call: call.begin_s))
        self._unpaired: dict[_Effect, list[ProgramCall]] = defaultdict(list)
        self._latest_begin_s = -math.inf  # of the paired calls
        # The acknowledged calls that are not paired yet, less the changes that are not.
        self._balance = Counter(effect for call in calls if call.outcome == "ok" for effect in _effects_of(call))
        self._balance.subtract(map(_effect_of, self._changes))

    def lost_before(self, call: ProgramCall, floor: int, revision: int) -> int:
        """Return the first change after a call if it is lost; 0 if it is better explained by `revision`."""
        self._add_calls(call.begin_s)
        self._pair_changes(floor)
        self._add_calls(call.end_s)
        left_behind = list(islice(self._changes_without_call(revision), _LEFT_BEHIND_MAX))
        if not left_behind or not self._is_loss_shorter(call, left_behind):
            self._pair_changes(revision)
            return 0
        for effect in _effects_of(call):
            self._balance[effect] -= 1
            self._unpaired[effect] = [other for other in self._unpaired[effect] if other is not call]
        return left_behind[0].kv.mod_revision

    def _is_loss_shorter(self, call: ProgramCall, left_behind: Iterable[Event]) -> bool:
        """Compare first the mistakes that the counts do not prove in any case, and then all mistakes."""
        effects = set(map(_effect_of, left_behind))
        unproven_repetitions = sum(self._balance[effect] >= 0 for effect in effects)
        unproven_losses = 0 if any(self._balance[effect] > 0 for effect in _effects_of(call)) else 1
        return (unproven_losses, 1) < (unproven_repetitions, len(effects))

    def _add_calls(self, until_s: float) -> None:
        while self._not_begun and self._not_begun[0].begin_s < until_s:
            call = self._not_begun.popleft()
            for effect in _effects_of(call):
                self._unpaired[effect].append(call)

    def _pair_changes(self, last: int) -> None:
        for change in self._changes_up_to(last):
            self._position += 1
            effect = _effect_of(change)
            calls = self._possible_authors(effect)
            author = min(calls, key=lambda call: (call.outcome != "ok", call.end_s), default=None)
            if author:
                calls.remove(author)
                self._latest_begin_s = max(self._latest_begin_s, author.begin_s)
            if not author or author.outcome != "ok":
                self._balance[effect] += 1

    def _changes_without_call(self, revision: int) -> Iterator[Event]:
        counts: Counter[_Effect] = Counter()
        for change in self._changes_up_to(revision - 1):
            effect = _effect_of(change)
            counts[effect] += 1
            if counts[effect] > len(self._possible_authors(effect)):
                yield change

    def _possible_authors(self, effect: _Effect) -> list[ProgramCall]:
        """Return the unpaired calls with an effect. One that has ended before a paired call began gets no change."""
        calls = self._unpaired[effect]
        possible = [call for call in calls if call.outcome != "ok" or call.end_s >= self._latest_begin_s]
        self._balance[effect] -= len(calls) - len(possible)
        self._unpaired[effect] = possible
        return possible

    def _changes_up_to(self, last: int) -> Iterator[Event]:
        stop = bisect_right(self._changes, last, key=lambda change: change.kv.mod_revision)
        return map(self._changes.__getitem__, range(self._position, stop))


def _effects_of(call: ProgramCall) -> set[_Effect]:
    if call.outcome == "failed":
        return set()
    writes = writes_in(reported_operations(call) if call.outcome == "ok" else rounds_of(call))
    return {(write.key, write.value if isinstance(write, Put) else None) for write in writes}


def _effect_of(change: Event) -> _Effect:
    return change.kv.key, change.kv.value if change.kind == "put" else None
