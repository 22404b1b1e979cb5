"""Searches for an order of calls that explains all responses (linearizability), by Wing and Gong's algorithm. Pure.

A call can be next if no other remaining call ended before it started. States that were already tried are skipped. Three
facts make the search short, without missing an order:

- A call that changes nothing, and whose response matches the current state, can be placed at once.
- Each revision is created once: the write whose response has the next revision is the next to change the keys.
- A call with an unknown outcome always remains a candidate, as it may or may not be executed. It is tried last: only
  to explain a revision that is in no response, and only if a watch saw the same change there.
- A call with an unknown outcome that creates no revision (a new lease, for example) is called silent. It is placed only
  if there is no order without it: a later episode can still place it, but could not take it back.

An episode is the part of a history between two quiescent points.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

import msgspec

from minik8s.tools.verify.etcd_model import ModelState, RequestEffect, execute_request, responses_agree
from minik8s.tools.verify.history import DeleteResult, Event, Put, RecordedCall, Request, Txn

Change = tuple[str, str, str]
"""Kind, key and value of an event, without its revision."""

_STEPS_MAX = 300_000
_SILENT_CALL_LIMITS = (0, 1, 2, 4, 8)  # how many silent calls an order may have; tried one after another


class LinearizedCall(msgspec.Struct, frozen=True):
    """A call at its position in the order that explains the responses, with its effect."""

    call: RecordedCall
    step: RequestEffect


class LinearizationResult(msgspec.Struct, frozen=True):
    """The result of the search: the order that explains all responses, or the longest partial one."""

    is_linearizable: bool | None  # None if the search took too long
    order: Sequence[LinearizedCall]
    state: ModelState
    left: Sequence[RecordedCall] = ()  # calls with unknown outcome that are not placed
    blocked: Sequence[RecordedCall] = ()  # the possible next calls, none of which matches


def event_changes(events: Sequence[Event]) -> frozenset[Change]:
    """Return the changes of events without their revisions."""
    return frozenset((event.kind, event.kv.key, event.kv.value) for event in events)


def linearize(
    calls: Sequence[RecordedCall],
    state: ModelState,
    seen: Mapping[int, frozenset[Change]] | None = None,
    *,
    steps: int = _STEPS_MAX,
) -> LinearizationResult:
    """Search for an order of `calls`, starting at `state`. `seen` has the watched changes of each revision."""
    ordered = sorted(calls, key=lambda call: call.begin_s)
    unknown_count = sum(call.has_unknown_outcome for call in ordered)
    lower_limits = [limit for limit in _SILENT_CALL_LIMITS if limit < unknown_count]
    for silent_max in [*lower_limits, unknown_count]:
        outcome = _OrderSearch(ordered, state, seen or {}, silent_max).run(steps)
        if outcome.is_linearizable is not False:
            break
    return outcome


@dataclass(slots=True)
class _SearchNode:
    """A state of the search, with the calls that were placed to reach it, and the possible next calls."""

    state: ModelState
    placed: list[int]  # the indexes of the calls that this node has added to the order
    next_writes: Iterator[tuple[int, RequestEffect]]
    silent_count: int  # of the whole order so far


@dataclass(slots=True)
class _OrderSearch:
    """A depth-first search for the order of the calls in one episode."""

    calls: Sequence[RecordedCall]
    state: ModelState
    seen: Mapping[int, frozenset[Change]]  # the changes that watches have reported, by revision
    silent_max: int
    # The calls still to be placed, as a doubly linked ring of their indexes. The extra index `len(calls)` is its head.
    # A placed call keeps its own links, so that `_backtrack` can put it back in constant time.
    _next: list[int] = field(init=False)
    _previous: list[int] = field(init=False)
    _placed_mask: int = 0  # a bit for each call
    _answered_calls_left: int = field(init=False)
    _writer_by_revision: dict[int, int] = field(init=False)  # the index of the call that has created each revision
    _order: list[LinearizedCall] = field(default_factory=list)

    def __post_init__(self) -> None:
        count = len(self.calls)
        self._next = [*range(1, count + 1), 0]
        self._previous = [count, *range(count)]
        self._answered_calls_left = sum(not call.has_unknown_outcome for call in self.calls)
        self._writer_by_revision = {}
        for index, call in enumerate(self.calls):
            if revision := created_revision(call):
                self._writer_by_revision.setdefault(revision, index)

    def run(self, steps: int) -> LinearizationResult:
        """Search for at most `steps` steps. Without an order, the result has the one that explains most responses."""
        best = LinearizationResult(False, (), self.state)
        fewest_calls_left = self._answered_calls_left + 1
        visited: set[tuple[int, ModelState]] = set()
        path = [self._new_node(self.state, placed=[], silent_count=0)]
        while path:
            node = path[-1]
            if not self._answered_calls_left:
                unplaced = [self.calls[index] for index in self._remaining_calls()]
                return LinearizationResult(True, tuple(self._order), node.state, left=unplaced)
            if self._answered_calls_left < fewest_calls_left:
                fewest_calls_left = self._answered_calls_left
                best = self._partial_result(node)

            next_write = next(node.next_writes, None)
            steps -= 1
            if steps < 0:
                return LinearizationResult(None, best.order, best.state, blocked=best.blocked)
            if next_write is None:
                self._backtrack(node)
                path.pop()
                continue

            child = self._place_write(node, *next_write)
            search_state = (self._placed_mask, child.state)
            if search_state in visited:
                self._backtrack(child)
            else:
                visited.add(search_state)
                path.append(child)
        return best

    def _partial_result(self, node: _SearchNode) -> LinearizationResult:
        candidates = [self.calls[index] for index in self._candidate_calls()]
        blocked = [call for call in candidates if not call.has_unknown_outcome]
        return LinearizationResult(False, tuple(self._order), node.state, blocked=blocked)

    def _place_write(self, parent: _SearchNode, index: int, effect: RequestEffect) -> _SearchNode:
        self._place_call(index, effect)
        silent_count = parent.silent_count
        if self.calls[index].has_unknown_outcome and not effect.events:
            silent_count += 1
        return self._new_node(effect.state, [index], silent_count)

    def _new_node(self, state: ModelState, placed: list[int], silent_count: int) -> _SearchNode:
        """Create a node, and place all calls that change nothing there."""
        has_new_candidates = True
        while has_new_candidates:
            has_new_candidates = False
            for index in list(self._candidate_calls()):
                call = self.calls[index]
                if call.answer is None or index == self._writer_by_revision.get(state.revision + 1):
                    continue
                effect = execute_request(state, call.request)
                if effect.state == state and responses_agree(effect.answer, call.answer):
                    self._place_call(index, effect)
                    placed.append(index)
                    has_new_candidates = True

        next_writes = self._candidate_write_calls(state, may_be_silent=silent_count < self.silent_max)
        return _SearchNode(state, placed, next_writes, silent_count)

    def _candidate_write_calls(self, state: ModelState, *, may_be_silent: bool) -> Iterator[tuple[int, RequestEffect]]:
        """Yield the calls that can be next and change something, those with an unknown outcome last."""
        candidates = list(self._candidate_calls())
        for index in candidates:
            call = self.calls[index]
            if call.answer is not None:
                effect = execute_request(state, call.request)
                if effect.state != state and responses_agree(effect.answer, call.answer):
                    yield index, effect

        tried_requests: set[Request] = set()
        for index in candidates:
            call = self.calls[index]
            if call.answer is None and call.request not in tried_requests:
                # Equal requests can replace each other: one of them is tried, and all remain candidates.
                tried_requests.add(call.request)
                effect = execute_request(state, call.request)
                if effect.state == state:
                    continue
                if effect.events and self._explains_revision(state.revision + 1, effect):
                    yield index, effect
                if not effect.events and may_be_silent:
                    yield index, effect

    def _explains_revision(self, revision: int, effect: RequestEffect) -> bool:
        """Whether a call with an unknown outcome can have created a revision: no response has it, and watches agree."""
        if revision in self._writer_by_revision:
            return False
        watched_changes = self.seen.get(revision)
        return not watched_changes or watched_changes <= event_changes(effect.events)

    def _remaining_calls(self) -> Iterator[int]:
        head = len(self.calls)
        index = self._next[head]
        while index != head:
            yield index
            index = self._next[index]

    def _candidate_calls(self) -> Iterator[int]:
        """Yield the calls that can be next, as no other remaining call ended before they started."""
        first_end_s = float("inf")
        for index in self._remaining_calls():
            call = self.calls[index]
            if call.begin_s > first_end_s:
                return
            if not call.has_unknown_outcome:
                first_end_s = min(first_end_s, call.end_s)
            yield index

    def _place_call(self, index: int, effect: RequestEffect) -> None:
        self._next[self._previous[index]] = self._next[index]
        self._previous[self._next[index]] = self._previous[index]
        self._placed_mask |= 1 << index
        if not self.calls[index].has_unknown_outcome:
            self._answered_calls_left -= 1
        self._order.append(LinearizedCall(self.calls[index], effect))

    def _backtrack(self, node: _SearchNode) -> None:
        """Take back the calls that a node has placed. The ring is restored only in the reverse order."""
        for index in reversed(node.placed):
            self._next[self._previous[index]] = index
            self._previous[self._next[index]] = index
            self._placed_mask ^= 1 << index
            if not self.calls[index].has_unknown_outcome:
                self._answered_calls_left += 1
            self._order.pop()


def created_revision(call: RecordedCall) -> int:
    """Return the revision that only this call can have created, according to its response; 0 if there may be none."""
    answer = call.answer
    if answer is None or answer.error:
        return 0
    if any(isinstance(result, DeleteResult) and result.count for result in answer.results):
        return answer.revision
    operations: tuple[Request, ...] = (call.request,)
    if isinstance(call.request, Txn):
        operations = call.request.success if answer.succeeded else call.request.failure
    return answer.revision if any(isinstance(operation, Put) for operation in operations) else 0
