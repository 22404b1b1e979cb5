"""Limits the calls without a response that the search of an episode has to consider. Pure.

Such a call may be executed at any later time, so it is carried from episode to episode. If the search looked at all of
them in each step, its time would grow with the square of the history's length.
"""

from collections import Counter
from collections.abc import Iterable

from minik8s.tools.verify.etcd_model import ModelState
from minik8s.tools.verify.history import Compact, Compare, Range, RecordedCall, Request, Txn

_EQUAL_CALLS_MAX = 2


def can_still_have_effect(request: Request, state: ModelState) -> bool:
    """Whether a request could change `state`, or any later state."""
    if isinstance(request, Compact):
        return request.revision > state.compact_revision
    if isinstance(request, Txn):
        can_succeed = not any(_fails_from_now_on(compare, state) for compare in request.compare)
        return has_writes(request.failure) or (can_succeed and has_writes(request.success))
    return has_writes((request,))


def has_writes(requests: Iterable[Request]) -> bool:
    """Whether any of the requests is more than a read."""
    return any(not isinstance(request, Range) for request in requests)


def split_off_repetitions(calls: Iterable[RecordedCall]) -> tuple[list[RecordedCall], list[RecordedCall]]:
    """Return the first few calls with each request, and the further ones, which an episode rarely needs."""
    counts: Counter[Request] = Counter()
    first: list[RecordedCall] = []
    further: list[RecordedCall] = []
    for call in calls:
        counts[call.request] += 1
        if counts[call.request] <= _EQUAL_CALLS_MAX:
            first.append(call)
        else:
            further.append(call)
    return first, further


def _fails_from_now_on(compare: Compare, state: ModelState) -> bool:
    """Whether a comparison asks for a past revision of a key. A key never gets such a revision back."""
    if compare.target != "mod" or compare.result != "equal" or not 0 < int(compare.value) <= state.revision:
        return False
    return all(kv.mod_revision != compare.value for kv in state.select_range(compare.key, compare.end))
