"""Searches for an order of calls that explains all responses (linearizability), by Wing and Gong's algorithm. Pure.

A call can be next if no other remaining call ended before it started. States that were already tried are skipped. Three
facts make the search short, without missing an order:

- A call that changes nothing, and whose response matches the current state, can be placed at once.
- Each revision is created once: the write whose response has the next revision is the next to change the keys.
- A call with an unknown outcome always remains a candidate, as it may or may not be executed. It is tried last: only
  to explain a revision that is in no response, and only if a watch saw the same change there.
- If such a call creates no revision (a new lease, for example), it is placed only if there is no order without it. It
  can still be placed later, but not removed in a later episode, whose responses may decide.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

import msgspec

from minik8s.store.verify.etcd_model import ModelState, RequestEffect, execute_request, responses_agree
from minik8s.store.verify.history import DeleteResult, Event, Put, RecordedCall, Request, Txn

Change = tuple[str, str, str]
"""Kind, key and value of an event, without its revision."""

_STEPS_MAX = 300_000
_SILENT = (0, 1, 2, 4, 8)  # limits for unknown calls without a revision, tried in this order


class LinearizedCall(msgspec.Struct, frozen=True):
    """A call at its position in the order that explains the responses, with its effect."""

    call: RecordedCall
    step: RequestEffect


class LinearizationResult(msgspec.Struct, frozen=True):
    """The result of the search: the order that explains all responses, or the longest partial one."""

    is_linearizable: bool | None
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
    """Search for an order of `calls`, starting at `state`. `seen` contains the changes of revisions that watches
    reported."""
    ordered = sorted(calls, key=lambda call: call.begin_s)
    unknown = sum(call.has_unknown_outcome for call in ordered)
    for silent in (*(number for number in _SILENT if number < unknown), unknown):
        outcome = _OrderSearch(ordered, state, seen or {}, silent).run(steps)
        if outcome.is_linearizable is not False:
            break
    return outcome


@dataclass(slots=True)
class _SearchNode:
    """A state of the search, with the calls that were placed to reach it, and the possible next calls."""

    state: ModelState
    placed: list[int]
    ways: Iterator[tuple[int, RequestEffect]]
    silent: int
    """The number of unknown calls without a revision that were placed so far."""


@dataclass(slots=True)
class _OrderSearch:
    """A depth-first search for the order of the calls in one episode."""

    calls: Sequence[RecordedCall]
    state: ModelState
    seen: Mapping[int, frozenset[Change]]
    silent_max: int
    _next: list[int] = field(init=False)  # a ring of the calls still to be placed; its head is the last element
    _previous: list[int] = field(init=False)
    _mask: int = 0
    _answers_left: int = field(init=False)
    _writers: dict[int, int] = field(init=False)
    _order: list[LinearizedCall] = field(default_factory=list)

    def __post_init__(self) -> None:
        count = len(self.calls)
        self._next = [*range(1, count + 1), 0]
        self._previous = [count, *range(count)]
        self._answers_left = sum(not call.has_unknown_outcome for call in self.calls)
        self._writers = {}
        for index, call in enumerate(self.calls):
            if revision := _created_revision(call):
                self._writers.setdefault(revision, index)

    def run(self, steps: int) -> LinearizationResult:
        best = LinearizationResult(False, (), self.state)
        fewest = self._answers_left + 1
        visited: set[tuple[int, ModelState]] = set()
        path = [self._new_node(self.state, [], 0)]
        while path:
            node = path[-1]
            if not self._answers_left:
                left = [self.calls[index] for index in self._remaining_calls()]
                return LinearizationResult(True, tuple(self._order), node.state, left)
            if self._answers_left < fewest:
                fewest = self._answers_left
                blocked = [
                    self.calls[index] for index in self._candidate_calls() if not self.calls[index].has_unknown_outcome
                ]
                best = LinearizationResult(False, tuple(self._order), node.state, (), blocked)
            way = next(node.ways, None)
            steps -= 1
            if way is None or steps < 0:
                if steps < 0:
                    return LinearizationResult(None, best.order, best.state, (), best.blocked)
                self._backtrack(node)
                path.pop()
                continue
            index, taken = way
            self._place_call(index, taken)
            is_silent = self.calls[index].has_unknown_outcome and not taken.events
            after = self._new_node(taken.state, [index], node.silent + is_silent)
            mark = (self._mask, taken.state)
            if mark in visited:
                self._backtrack(after)
            else:
                visited.add(mark)
                path.append(after)
        return best

    def _new_node(self, state: ModelState, placed: list[int], silent: int) -> _SearchNode:
        """Create a node, and place all calls that change nothing there."""
        is_more = True
        while is_more:
            is_more = False
            for index in list(self._candidate_calls()):
                call = self.calls[index]
                if call.answer is None or index == self._writers.get(state.revision + 1):
                    continue
                taken = execute_request(state, call.request)
                if taken.state == state and responses_agree(taken.answer, call.answer):
                    self._place_call(index, taken)
                    placed.append(index)
                    is_more = True
        return _SearchNode(
            state, placed, self._candidate_write_calls(state, may_be_silent=silent < self.silent_max), silent
        )

    def _candidate_write_calls(self, state: ModelState, *, may_be_silent: bool) -> Iterator[tuple[int, RequestEffect]]:
        """Yield the calls that can be next and change something, those with an unknown outcome last."""
        candidates = list(self._candidate_calls())
        for index in candidates:
            call = self.calls[index]
            if call.answer is not None:
                taken = execute_request(state, call.request)
                if taken.state != state and responses_agree(taken.answer, call.answer):
                    yield index, taken
        has_known_writer = state.revision + 1 in self._writers
        seen = self.seen.get(state.revision + 1)
        tried: set[Request] = set()
        for index in candidates:
            call = self.calls[index]
            if call.answer is None and call.request not in tried:
                # Equal requests can replace each other: one of them is tried, and all remain candidates.
                tried.add(call.request)
                taken = execute_request(state, call.request)
                if taken.state == state or not (taken.events or may_be_silent):
                    continue
                if taken.events and (has_known_writer or (seen and not seen <= event_changes(taken.events))):
                    continue
                yield index, taken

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

    def _place_call(self, index: int, taken: RequestEffect) -> None:
        self._next[self._previous[index]] = self._next[index]
        self._previous[self._next[index]] = self._previous[index]
        self._mask |= 1 << index
        self._answers_left -= not self.calls[index].has_unknown_outcome
        self._order.append(LinearizedCall(self.calls[index], taken))

    def _backtrack(self, node: _SearchNode) -> None:
        for index in reversed(node.placed):
            self._next[self._previous[index]] = index
            self._previous[self._next[index]] = index
            self._mask ^= 1 << index
            self._answers_left += not self.calls[index].has_unknown_outcome
            self._order.pop()


def _created_revision(call: RecordedCall) -> int:
    """Return the revision that only this call can have created, according to its response; 0 if there may be none."""
    answer = call.answer
    if answer is None or answer.error:
        return 0
    if any(isinstance(result, DeleteResult) and result.count for result in answer.results):
        return answer.revision
    operations = (call.request,)
    if isinstance(call.request, Txn):
        operations = call.request.success if answer.succeeded else call.request.failure  # type: ignore[assignment]
    return answer.revision if any(isinstance(operation, Put) for operation in operations) else 0
