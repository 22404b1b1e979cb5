"""Gives each write of a program its change in the store's account. Pure.

This is a maximum matching of calls and changes. A call takes the revision that it states, or else the first free change
of its last round. If none is free, other calls move to other changes that fit them. So a call stays without a change
(`answer_checks`), or a change without a call (`surplus_changes`), only if no other assignment would avoid that.
The search has one limit: it does not move two calls out of the same revision at once.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from minik8s.tools.verify.call_bounds import PlacedCall
from minik8s.tools.verify.history import Operation, Put, TxnResult
from minik8s.tools.verify.run_format import ProgramCall
from minik8s.tools.verify.store_account import StoreAccount
from minik8s.tools.verify.true_answers import needs_no_change
from minik8s.tools.verify.write_effects import (
    keys_written,
    possible_revisions,
    reported_operations,
    reported_results,
    reports_change,
    rounds_of,
    takes_reported_branches,
    writes_in,
)


class _Claim(NamedTuple):
    """A call, and the changes that it can have made."""

    placed: PlacedCall
    revision: int
    keys: list[str]


_Searched = dict[tuple[Operation, tuple[bool, ...]], tuple[int, int]]
"""For a request and its reported branches, the revisions between which all fitting changes were looked at."""


class WriteClaims:
    """The changes that calls account for. It sets the revision of the calls, which are sorted by their ends."""

    def __init__(self, account: StoreAccount, calls: Sequence[PlacedCall], end_revision: int) -> None:
        self.owners: dict[tuple[int, str], PlacedCall] = {}
        """The call that accounts for a change, by the revision and the key."""
        self._account = account
        self._end_revision = end_revision
        self._needs_change: dict[PlacedCall, bool] = {}
        self._allows_partial = False
        self._taken: _Searched = {}

        acknowledged = [placed for placed in calls if placed.call.outcome == "ok"]
        writes = [placed for placed in acknowledged if writes_in(reported_operations(placed.call))]
        for placed in sorted(writes, key=lambda placed: placed.call.layer == "program"):
            if reports_change(placed.call) and (claim := self._stated_claim(placed)) and not self._rivals(claim):
                self._grant(claim)
        unknown = [placed for placed in calls if placed.call.outcome == "unknown"]
        self._match(writes, unknown)
        # Only now may a call take a part of a revision, or what can be the end of a lease. These need no call.
        self._allows_partial = True
        self._taken = {}
        self._match(writes, unknown)

        for placed in writes:
            if not placed.revision and self._must_have_change(placed):  # It can have been acknowledged too early.
                self._take_free(placed, rounds_of(placed.call), end_revision)

    def _match(self, writes: Sequence[PlacedCall], unknown: Sequence[PlacedCall]) -> None:
        for placed in _without_change(writes):
            self._take_free(placed, (placed.call.request,), placed.ceiling)
        # The calls that a search has tried in vain stay stuck, until another search succeeds.
        stuck: set[PlacedCall] = set()
        searched: _Searched = {}
        for placed in filter(self._must_have_change, _without_change(writes)):
            if self._make_room(placed, stuck, searched, may_evict=True):
                stuck, searched = set(), {}
        stuck, searched = set(), {}
        for placed in _without_change([*writes, *unknown]):
            if self._take_free(placed, rounds_of(placed.call), self._last_revision(placed)):
                continue
            if self._make_room(placed, stuck, searched, may_evict=False):
                stuck, searched = set(), {}

    def _take_free(self, placed: PlacedCall, rounds: Sequence[Operation], last: int) -> bool:
        for claim in self._claims(placed, rounds, last, self._taken):
            if not self._rivals(claim):
                self._grant(claim)
                return True
        return False

    def _make_room(self, first: PlacedCall, seen: set[PlacedCall], searched: _Searched, *, may_evict: bool) -> bool:
        """Search for a chain of calls, each of which takes the change of the next one, and move them."""
        displaced_by: dict[PlacedCall, _Claim] = {}
        waiting = deque([first])
        seen.add(first)
        while waiting:
            placed = waiting.popleft()
            for claim in self._claims(placed, rounds_of(placed.call), self._last_revision(placed), searched):
                rivals = self._rivals(claim)
                if len(rivals) > 1 or rivals & seen:
                    continue
                rival = rivals.pop() if rivals else None
                if rival and not (may_evict and not self._must_have_change(rival)):
                    seen.add(rival)
                    displaced_by[rival] = claim
                    waiting.append(rival)
                    continue
                if rival:
                    self._release(rival)
                self._move_along(claim, displaced_by)
                return True
        return False

    def _move_along(self, last: _Claim, displaced_by: dict[PlacedCall, _Claim]) -> None:
        claim: _Claim | None = last
        while claim:
            self._release(claim.placed)
            self._grant(claim)
            claim = displaced_by.get(claim.placed)
        self._taken = {}

    def _claims(
        self, placed: PlacedCall, rounds: Sequence[Operation], last: int, searched: _Searched
    ) -> Iterator[_Claim]:
        """Yield what a call can have changed up to the revision `last`."""
        call = placed.call
        if call.layer != "program" and call.answer.revision:
            operations = reported_operations(call)
            if reports_change(call) or any(isinstance(write, Put) for write in writes_in(operations)):
                yield from filter(None, [self._stated_claim(placed)])
                return
        if call.earlier and self._stated_claim(placed):
            rounds = (call.request,)
        for request in rounds:
            for revision in self._revisions(placed, request, last, searched):
                claim = self._claim(placed, request, revision)
                if claim and (self._allows_partial or not self._is_partial(claim)):
                    yield claim

    def _revisions(self, placed: PlacedCall, request: Operation, last: int, searched: _Searched) -> Iterator[int]:
        """Yield the revisions that can fit a request. Thousands of equal calls need not all look at the same ones."""
        floor = placed.floor
        results = reported_results(placed.call) if _is_answered(placed.call, request) else ()
        search = (request, tuple(result.succeeded for result in results if isinstance(result, TxnResult)))
        low, high = searched.get(search, (floor, floor))
        if not low <= floor <= high:
            low = high = floor
        previous = 0
        for revision in possible_revisions(self._account, writes_in((request,)), high, last):
            if revision == previous:
                continue
            searched[search] = (low, revision)
            previous = revision
            yield revision

    def _stated_claim(self, placed: PlacedCall) -> _Claim | None:
        revision = placed.call.answer.revision
        return self._claim(placed, placed.call.request, revision) if revision > placed.floor else None

    def _claim(self, placed: PlacedCall, request: Operation, revision: int) -> _Claim | None:
        call = placed.call
        keys = keys_written(self._account, request, revision)
        if not keys or (_is_answered(call, request) and not takes_reported_branches(self._account, call, revision - 1)):
            return None
        return _Claim(placed, revision, keys)

    def _is_partial(self, claim: _Claim) -> bool:
        account = self._account
        return len(set(claim.keys)) < len(account.changes_at(claim.revision)) or account.can_be_end_of_lease(
            claim.revision
        )

    def _rivals(self, claim: _Claim) -> set[PlacedCall]:
        return {owner for key in claim.keys if (owner := self.owners.get((claim.revision, key)))}

    def _grant(self, claim: _Claim) -> None:
        claim.placed.revision = claim.revision
        for key in claim.keys:
            self.owners[claim.revision, key] = claim.placed

    def _release(self, placed: PlacedCall) -> None:
        for change in self._account.changes_at(placed.revision):
            if self.owners.get((placed.revision, change.kv.key)) is placed:
                del self.owners[placed.revision, change.kv.key]
        placed.revision = 0

    def _must_have_change(self, placed: PlacedCall) -> bool:
        if placed not in self._needs_change:
            self._needs_change[placed] = placed.call.outcome == "ok" and not needs_no_change(self._account, placed)
        return self._needs_change[placed]

    def _last_revision(self, placed: PlacedCall) -> int:
        return placed.ceiling if placed.call.outcome == "ok" else self._end_revision


def _is_answered(call: ProgramCall, request: Operation) -> bool:
    return call.outcome == "ok" and request is call.request


def _without_change(calls: Sequence[PlacedCall]) -> list[PlacedCall]:
    return [placed for placed in calls if not placed.revision]
