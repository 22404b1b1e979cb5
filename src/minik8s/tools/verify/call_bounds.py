"""Gives each call the revisions between which it has taken effect: its floor and its ceiling. Pure.

The store's own responses and events prove such bounds. What the program's code reports narrows them, but can be false,
and a put that is recognized only by its value can be another writer's. So `proven` has the bounds without those.
The narrow bounds hold if all calls are right. If that has led to a contradiction, `lost_writes` says which are not.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

from minik8s.tools.verify.history import Put, Range, Txn
from minik8s.tools.verify.lost_writes import LostWrites
from minik8s.tools.verify.revision_bounds import RevisionCeilings, RevisionFloors
from minik8s.tools.verify.run_format import ProgramCall
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.write_effects import (
    is_in_effect,
    keys_written,
    possible_revisions,
    reported_operations,
    reported_puts,
    reports_change,
    rounds_of,
    writes_in,
)

Sighting = tuple[float, int]
"""A time, and a revision that existed then."""


@dataclass(slots=True, eq=False)
class PlacedCall:
    """A call with its place among the store's revisions."""

    call: ProgramCall
    floor: int
    ceiling: int = 0
    revision: int = 0  # at which its write was applied; 0 if there is none


class CallBounds:
    """Places the calls of a run, which must be sorted by their ends. The run spans the revisions `first` to `last`."""

    def __init__(
        self,
        account: StoreAccount,
        calls: Sequence[ProgramCall],
        *,
        first: int,
        last: int,
        store_sightings: Sequence[Sighting],
        watch_sightings: Iterable[Sighting],
        expects_losses: bool = False,
    ) -> None:
        self.lost_ceilings: dict[int, int] = {}
        """The ceilings of the calls that are taken for lost, by the `id` of the call."""
        self._account = account
        self._calls = calls
        self._first = first
        self._last = last
        self._store_sightings = store_sightings
        self._sightings = [*store_sightings, *watch_sightings]
        self._sightings += [(call.end_s, call.answer.revision) for call in calls if self._has_credible_revision(call)]
        floors = self.floors()
        self.calls = [PlacedCall(call, floors.before(call.begin_s)) for call in calls]

        self._writes = [(placed.call, revision) for placed in self.calls if (revision := self._own_revision(placed))]
        self.ceilings = RevisionCeilings(last, [(call.begin_s, revision) for call, revision in self._writes])
        self._add_unstated_revisions(LostWrites(account, calls, first) if expects_losses else None)

    def floors(self) -> RevisionFloors:
        return self._floors_of(self._sightings)

    def proven(self, call: ProgramCall) -> tuple[int, int]:
        """Return the floor and the ceiling of a call by the word of the store alone, and by counts."""
        floors, ceilings = self._proven_bounds
        return floors.before(call.begin_s), self.lost_ceilings.get(id(call), ceilings.at(call.end_s))

    @cached_property
    def _proven_bounds(self) -> tuple[RevisionFloors, RevisionCeilings]:
        responses = [(call.end_s, call.answer.revision) for call in self._calls if self._proves_revision(call)]
        writes = [(call.begin_s, revision) for call, revision in self._writes if call.layer != "program"]
        return self._floors_of([*self._store_sightings, *responses]), RevisionCeilings(self._last, writes)

    @cached_property
    def _put_counts(self) -> Counter[tuple[str, str]]:
        """The number of calls that have tried to put each key and value."""
        counts: Counter[tuple[str, str]] = Counter()
        for call in self._calls:
            counts.update({(put.key, put.value) for put in writes_in(rounds_of(call)) if isinstance(put, Put)})
        return counts

    def _floors_of(self, sightings: Iterable[Sighting]) -> RevisionFloors:
        return RevisionFloors(self._first, [sighting for sighting in sightings if sighting[1] <= self._last])

    def _has_credible_revision(self, call: ProgramCall) -> bool:
        """Whether a call states a revision that others can be held to. A false one would make them look stale."""
        return call.answer.revision > 0 and (self._proves_revision(call) or not reports_change(call))

    def _proves_revision(self, call: ProgramCall) -> bool:
        """Whether the revision in an answer is that of the call's change, or else the store's word about a read."""
        if call.layer != "program" and not reports_change(call):
            return True
        return bool(keys_written(self._account, call.request, call.answer.revision))

    def _own_revision(self, placed: PlacedCall) -> int:
        """Return a revision that cannot have existed when a call began, because the call has written it; or else 0."""
        call = placed.call
        stated = call.answer.revision
        if call.outcome != "ok" or not reports_change(call):
            return 0
        is_stated = stated > placed.floor and keys_written(self._account, call.request, stated)
        if is_stated and call.layer != "program":
            return stated
        for put in reported_puts(call):
            # A program may skip a put whose value the key has already, for example from another of its calls.
            if put.ignore_value or self._put_counts[put.key, put.value] > 1:
                continue
            if is_stated:
                return stated
            if self._account.put_count(put.key, put.value) == 1 and not is_in_effect(self._account, put, placed.floor):
                return next(self._account.put_revisions(put.key, put.value, placed.floor, self._last), 0)
        return 0

    def _add_unstated_revisions(self, losses: LostWrites | None) -> None:
        """Set the ceilings, and raise the floors by the writes whose answers state no revision."""
        floors = RevisionFloors(0)
        for placed in self.calls:
            call = placed.call
            placed.floor = max(placed.floor, floors.before(call.begin_s))
            placed.ceiling = max(placed.floor, self.ceilings.at(call.end_s))
            if call.outcome != "ok" or call.answer.revision or not (revision := self._earliest_effect(placed)):
                continue
            if losses and call.layer == "program" and (after := losses.lost_before(call, placed.floor, revision)):
                placed.ceiling = self.lost_ceilings[id(call)] = after - 1
            else:
                floors.add(call.end_s, revision)
                self._sightings.append((call.end_s, revision))

    def _earliest_effect(self, placed: PlacedCall) -> int:
        """Return the first revision at which an acknowledged write can have taken effect; 0 if it needed none."""
        if isinstance(placed.call.request, Range):
            return 0
        operations = reported_operations(placed.call)
        certain = writes_in(operation for operation in operations if not isinstance(operation, Txn))
        if all(is_in_effect(self._account, write, placed.floor) for write in certain):
            return 0
        writes = writes_in((*operations, *placed.call.earlier))
        return next(possible_revisions(self._account, writes, placed.floor, placed.ceiling), 0)
