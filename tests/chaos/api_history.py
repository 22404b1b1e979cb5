"""What clients of the API saw of one namespace's ConfigMaps, as the history of a store that holds nothing else. Pure.

The API tells of an object when it changed last, and no more; and other objects change between. So revisions are counted
anew among the changes of these, and what the API does not say is taken from what its watches reported.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator

import msgspec

from minik8s.tools.verify import history as h


def of_store(records: Iterable[h.Record]) -> Iterator[h.Record]:
    """The history for `minik8s verify`, of calls and watches in any order."""
    found = list(records)
    calls = sorted((one for one in found if isinstance(one, h.RecordedCall)), key=lambda call: call.begin_s)
    watches = [one for one in found if isinstance(one, h.RecordedWatch)]
    numbers = _Numbers(calls, watches)
    last_end_s = 0.0
    for call in calls:
        # No call is open here: what is before and after can be judged one by one.
        if last_end_s and call.begin_s > last_end_s:
            yield h.QuiescentPoint(0)
        last_end_s = max(last_end_s, call.end_s)
        yield numbers.call(call)
    yield from map(numbers.watch, watches)


class _Numbers:
    """Revisions of the API ↔ those among the changes that are listed here."""

    def __init__(self, calls: list[h.RecordedCall], watches: list[h.RecordedWatch]) -> None:
        events = {
            event.kv.mod_revision: event for watch in watches for reply in watch.replies for event in reply.events
        }
        written = {call.answer.revision for call in calls if call.answer and _has_put(call)}
        self._revisions = sorted(events.keys() | written)
        self._known: dict[tuple[str, int], h.KeyValue] = {}
        self._ends: dict[str, list[int]] = defaultdict(list)  # of each key: when it was deleted
        alive: dict[str, h.KeyValue] = {}
        for revision in sorted(events):
            kind, kv = events[revision].kind, events[revision].kv
            if kind == "delete":
                alive.pop(kv.key, None)
                self._ends[kv.key].append(revision)
                continue
            old = alive.get(kv.key)
            number = self.number(revision)
            created, version = (old.create_revision, old.version + 1) if old else (number, 1)
            alive[kv.key] = h.KeyValue(kv.key, kv.value, created, number, version)
            self._known[kv.key, revision] = alive[kv.key]

    def number(self, revision: int) -> int:
        """That of the last change up to `revision`; 1 is the empty store."""
        return bisect_right(self._revisions, revision) + 1

    def call(self, call: h.RecordedCall) -> h.RecordedCall:
        request, answer = call.request, call.answer
        if answer:
            revision = answer.revision
            if isinstance(request, h.Txn) and isinstance(request.success[0], h.Delete):
                # The answer to a deletion does not say when it was: the first end after the version that was named.
                ends, last = self._ends[request.success[0].key], int(request.compare[0].value)
                later = bisect_left(ends, last)
                revision = ends[later] if later < len(ends) else 0
            answer = msgspec.structs.replace(
                answer, revision=self.number(revision), results=tuple(map(self._result, answer.results))
            )
        if isinstance(request, h.Txn):
            compare = tuple(map(self._compare, request.compare))
            request = msgspec.structs.replace(request, compare=compare)
        return msgspec.structs.replace(call, request=request, answer=answer)

    def watch(self, watch: h.RecordedWatch) -> h.RecordedWatch:
        replies = tuple(
            msgspec.structs.replace(
                reply, revision=self.number(reply.revision), events=tuple(map(self._event, reply.events))
            )
            for reply in watch.replies
        )
        start = self.number(watch.start_revision - 1) + 1
        return msgspec.structs.replace(watch, start_revision=start, replies=replies)

    def _compare(self, compare: h.Compare) -> h.Compare:
        if compare.target != "mod":
            return compare
        return msgspec.structs.replace(compare, value=self.number(int(compare.value)))

    def _result(
        self, result: h.RangeResult | h.DeleteResult | h.PutResult
    ) -> h.RangeResult | h.DeleteResult | h.PutResult:
        if isinstance(result, h.RangeResult) and result.kvs is not None:
            return h.RangeResult(tuple(map(self._kv, result.kvs)))
        return result

    def _event(self, event: h.Event) -> h.Event:
        if event.kind == "delete":
            return h.Event("delete", h.KeyValue(event.kv.key, mod_revision=self.number(event.kv.mod_revision)))
        return h.Event("put", self._kv(event.kv))

    def _kv(self, kv: h.KeyValue) -> h.KeyValue:
        """With its first revision and its version; one that no watch reported has none, and fits nowhere."""
        known = self._known.get((kv.key, kv.mod_revision))
        if known and known.value == kv.value:
            return known
        return h.KeyValue(kv.key, kv.value, 0, self.number(kv.mod_revision))


def _has_put(call: h.RecordedCall) -> bool:
    return isinstance(call.request, h.Txn) and isinstance(call.request.success[0], h.Put)
