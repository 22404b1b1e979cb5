"""Guesses whether another writer has made a change that fits a call. Pure.

These are all of the guesses about authors. Each one can only turn a mistake into a note, and none applies to a program
that is the only writer of its keys. The shape of a value is the value without its numbers.
"""

import re
import sys
from collections import Counter, defaultdict
from collections.abc import Sequence

from minik8s.tools.verify.call_bounds import PlacedCall
from minik8s.tools.verify.history import Event, Put, Txn
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.surplus_changes import Surplus, is_late
from minik8s.tools.verify.write_effects import keys_written, rounds_of, writes_in

_RETRY_MIN_S = 0.05  # A call that meets a fault is rarely faster.
_NUMBER = re.compile(r"(?<!\d)\d{1,13}(?!\d)")  # Two writers do not choose a longer one by chance, not even as a time.


class OtherWriters:
    """What a run shows of other writers."""

    def __init__(
        self, account: StoreAccount, start_revision: int, calls: Sequence[PlacedCall], surpluses: Sequence[Surplus]
    ) -> None:
        self._account = account
        self._start_revision = start_revision
        self._own_puts: Counter[tuple[str, str]] = Counter()
        for placed in calls:
            writes = writes_in(rounds_of(placed.call))
            self._own_puts.update({(put.key, put.value) for put in writes if isinstance(put, Put)})
        self._own_values: dict[str, set[str]] = defaultdict(set)  # by shape
        for _, value in self._own_puts:
            self._own_values[_NUMBER.sub("0", value)].add(value)
        self._constant_numbers: dict[str, list[str | None]] = {}  # by shape

        self._by_shape: Counter[str | None] = Counter()  # the number of revisions that no call accounts for
        self._shared_shapes: set[str | None] = set()
        self._shared_keys: set[tuple[str, str | None]] = set()  # with the shape
        if any(placed.call.outcome == "unknown" and account.deleted_keys(placed.revision) for placed in calls):
            self._shared_shapes.add(None)  # That deletion can be another writer's.
        for surplus in surpluses:
            if surplus.owner:
                continue
            self._by_shape.update({_shape(change) for change in surplus.changes})
            if not surplus.suspects:
                self._add_foreign(surplus.changes)

    def can_have_made(self, surplus: Surplus) -> bool:
        """Whether chance explains as well that changes fit their likeliest call."""
        placed = surplus.suspects[0]
        writes = writes_in(rounds_of(placed.call))
        own_puts = {(put.key, put.value) for put in writes if isinstance(put, Put)}
        puts = [
            change
            for change in surplus.changes
            if change.kind == "put" and (change.kv.key, change.kv.value) in own_puts
        ]
        if puts:
            return all(self._can_be_chance(placed, change) for change in puts)
        # Without a value, only a whole revision that fits is a sign.
        is_whole = any(
            len(keys_written(self._account, request, surplus.revision)) == len(surplus.changes)
            for request in rounds_of(placed.call)
        )
        return not is_whole or surplus.changes[0].kind == "put" or self._can_be_chance(placed, surplus.changes[0])

    def _add_foreign(self, changes: Sequence[Event]) -> None:
        for change in changes:
            if change.kind == "delete" or change.kv.value in self._own_values.get(_shape(change) or "", ()):
                self._shared_shapes.add(_shape(change))
            elif self._is_like_ours(change.kv.value):
                self._shared_keys.add((change.kv.key, _shape(change)))

    def _is_like_ours(self, value: str) -> bool:
        """Whether a value lacks a number that sets it apart, as the 2 does in "w2-17" if we only write "w1-…"."""
        shape = _NUMBER.sub("0", value)
        if shape not in self._own_values:
            return False
        if shape not in self._constant_numbers:
            rows = [_NUMBER.findall(own) for own in self._own_values[shape]]
            columns = [set(column) for column in zip(*rows, strict=True)]
            self._constant_numbers[shape] = [min(own) if len(own) == 1 < len(rows) else None for own in columns]
        pairs = zip(_NUMBER.findall(value), self._constant_numbers[shape], strict=True)
        return all(own in (None, number) for number, own in pairs)

    def _can_be_chance(self, placed: PlacedCall, change: Event) -> bool:
        call = placed.call
        key, value, shape = change.kv.key, change.kv.value, _shape(change)
        if shape in self._shared_shapes or (key, shape) in self._shared_keys:
            return True
        is_deletion = change.kind == "delete"
        has_condition = isinstance(call.request, Txn) and bool(call.request.compare)
        if is_deletion and (has_condition or call.outcome != "failed"):  # Any other deleter leaves the same trace.
            return True

        has_returned = is_late(placed, change.kv.mod_revision)
        is_count = bool(call.earlier) or (shape == "0" and (has_condition or call.outcome == "failed"))
        is_common = is_deletion or is_count or self._own_puts[key, value] > 1
        if is_common and (has_returned or call.end_s - call.begin_s < _RETRY_MIN_S):
            return True
        # Two programs that count write the same values. Nothing hints at a second one if the key is otherwise at rest.
        revisions = self._account.changed_revisions(key, "", self._start_revision, sys.maxsize)
        if is_count and any(revision not in (placed.revision, change.kv.mod_revision) for revision in revisions):
            return True
        # A rival for the same values tends to show more than once.
        may_have_rival = is_common or has_condition or (has_returned and call.outcome == "ok")
        return may_have_rival and self._by_shape[shape] > 1


def _shape(change: Event) -> str | None:
    """Return None for a deletion."""
    return _NUMBER.sub("0", change.kv.value) if change.kind == "put" else None
