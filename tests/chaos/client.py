"""The calls, watches and counters of `scripts/chaos store` that go through `minik8s.store.client`.

The history has what the client's caller saw: one call however often it was sent, and one watch across all members.
"""

import asyncio
import time
from dataclasses import dataclass, field
from typing import Any

import msgspec

from minik8s.store import client as api
from minik8s.tools.verify import history as h
from tests.chaos.cluster import RECOVERY_TIMEOUT_S, Cluster
from tests.chaos.recorder import Recorder
from tests.chaos.traffic import KEYS

GUARD = "guard"
_COUNTER = "cas"
_OPERATORS = {"equal": "==", "not_equal": "!=", "less": "<", "greater": ">"}
_TARGETS = {"mod": api.Compare.mod_revision, "version": api.Compare.version}


def client_arguments(cluster: Cluster, number: int) -> dict[str, Any]:
    """For a client that begins at another member than the one before it, and waits as long as the harness."""
    addresses, identity = list(cluster.address.values()), cluster.client_identity
    first = number % len(addresses)
    files = {"cacert": identity.ca_file, "cert": identity.cert_file, "key": identity.key_file} if identity else {}
    return {"endpoints": addresses[first:] + addresses[:first], "timeout_s": RECOVERY_TIMEOUT_S, **files}


def is_for_client(request: h.Request) -> bool:
    """Whether the client can make the request, and returns all that the history needs."""
    return isinstance(request, h.Put | h.Delete | h.Txn) or (isinstance(request, h.Range) and not request.revision)


async def record_call(
    recorder: Recorder, number: int, client: api.AsyncStoreClient, request: h.Request
) -> h.CallResponse | None:
    call = await _make_call(number, client, request)
    recorder.add_call(call)
    return call.answer


async def _make_call(number: int, client: api.AsyncStoreClient, request: h.Request) -> h.RecordedCall:
    if isinstance(request, h.Delete):  # Only a transaction returns its revision.
        request = h.Txn(success=(request,))
    begin_s, answer, refused = time.monotonic(), None, ""
    try:
        answer = await _call(client, request)
    except api.OutcomeUnknown:
        pass
    except api.StoreUnavailable as error:
        refused = str(error)
    except api.LeaseExpired as error:
        answer = h.CallResponse(error=str(error))
    return h.RecordedCall(number, "any", begin_s, time.monotonic(), request, answer, refused)


async def record_watch(recorder: Recorder, client: api.AsyncStoreClient, watch: h.RecordedWatch) -> None:
    """Watch until a compaction overtakes the watch, and note where to go on."""
    replies = []
    try:
        async with client.watch(watch.key, watch.end, start_revision=watch.start_revision, prev_kv=True) as changes:
            while True:
                events = tuple(map(_event, await changes.poll()))
                replies.append(h.WatchResponse(time.monotonic(), events[0].kv.mod_revision, events))
                recorder.next_revisions[watch.watcher] = events[0].kv.mod_revision + 1
    except api.Compacted as error:
        revision = recorder.next_revisions[watch.watcher] = error.compact_revision
        replies.append(h.WatchResponse(time.monotonic(), revision, is_cancelled=True, compact_revision=revision))
    finally:
        recorder.write(msgspec.structs.replace(watch, has_previous=True, replies=tuple(replies)))


@dataclass
class CompareAndSetCounter:
    """A number that clients increment by compare-and-set, without a lock. Their calls are part of the history."""

    recorder: Recorder
    acked: int = 0
    unknown: int = 0
    value: int = 0
    foreign_keys: list[str] = field(default_factory=list)

    async def increment(self, number: int, client: api.AsyncStoreClient) -> None:
        read = await record_call(self.recorder, number, client, h.Range(_COUNTER))
        if read is None:
            return
        kv = next(iter(read.results[0].kvs), None)
        is_unchanged = h.Compare(_COUNTER, "mod", kv.mod_revision if kv else 0)
        request = h.Txn((is_unchanged,), (h.Put(_COUNTER, str(int(kv.value) + 1 if kv else 1)),))
        call = await _make_call(number, client, request)
        self.recorder.add_call(call)
        self.unknown += call.has_unknown_outcome
        self.acked += bool(call.answer and call.answer.succeeded)

    async def read_result(self, cluster: Cluster) -> None:
        async with api.AsyncStoreClient(**client_arguments(cluster, 0)) as client:
            values = {kv.key.decode(): kv.value for kv in await client.range(prefix="")}
        self.value = int(values.get(_COUNTER, 0))
        self.foreign_keys = sorted(values.keys() - {*KEYS, GUARD, _COUNTER})

    def is_right(self, *, allows_unknown: bool) -> bool:
        is_exact = 0 < self.acked <= self.value <= self.acked + self.unknown
        return is_exact and not self.foreign_keys and (allows_unknown or not self.unknown)

    def as_json(self) -> dict[str, object]:
        return {"value": self.value, "acked": self.acked, "unknown": self.unknown, "foreign_keys": self.foreign_keys}


@dataclass
class LockedCounter:
    """Blocking clients in threads, which each read a number and write the next one, under one lock."""

    cluster: Cluster
    recorder: Recorder
    acked: list[int] = field(default_factory=list)
    unknown: list[int] = field(default_factory=list)
    refusals: list[str] = field(default_factory=list)
    value: int = 0
    puts: int = 0

    async def run(self, seconds: float, workers: int = 4) -> None:
        loop, end_s = asyncio.get_running_loop(), time.monotonic() + seconds
        await asyncio.gather(*(asyncio.to_thread(self._count, loop, number, end_s) for number in range(workers)))

    async def read_result(self) -> None:
        async with api.AsyncStoreClient(**client_arguments(self.cluster, 0)) as client:
            if kv := await client.get("counter"):
                self.value, self.puts = int(kv.value), kv.version

    @property
    def is_exact(self) -> bool:
        """Every put added one, no two were acknowledged for one number, and none that was refused has happened."""
        numbers = set(range(1, self.value + 1))
        is_accounted_for = set(self.acked) <= numbers <= {*self.acked, *self.unknown}
        return is_accounted_for and self.puts == self.value > 0 and len(set(self.acked)) == len(self.acked)

    def as_json(self) -> dict[str, object]:
        counts = {"acked": len(self.acked), "unknown": len(self.unknown), "refused": len(self.refusals)}
        return {"value": self.value, **counts, "exact": self.is_exact}

    def _count(self, loop: asyncio.AbstractEventLoop, number: int, end_s: float) -> None:
        with api.StoreClient(**client_arguments(self.cluster, number)) as client:
            while time.monotonic() < end_s:
                try:
                    with client.lock("lock", ttl_s=5) as lock:
                        kv, begin_s = client.get("counter"), time.monotonic()
                        value = int(kv.value) + 1 if kv else 1
                        client.put("counter", str(value), lock=lock)
                    self.acked.append(value)
                    loop.call_soon_threadsafe(self.recorder.note_write, begin_s)
                except api.OutcomeUnknown:
                    self.unknown.append(value)
                except (api.LockLost, api.StoreUnavailable) as error:
                    self.refusals.append(str(error))


async def _call(client: api.AsyncStoreClient, request: h.Request) -> h.CallResponse:
    if isinstance(request, h.Range):
        found = await client.range(request.key, request.end, serializable=request.serializable)
        return h.CallResponse(found.revision, (_range_result(found),))
    if isinstance(request, h.Put):
        return h.CallResponse(await client.put(request.key, request.value, lease=request.lease), (h.PutResult(),))
    conditions = [_TARGETS[one.target](one.key, _OPERATORS[one.result], one.value) for one in request.compare]
    result = await client.txn(conditions, [*map(_operation, request.success)], [*map(_operation, request.failure)])
    results = []
    for operation in request.success if result.succeeded else request.failure:
        if isinstance(operation, h.Range):
            results.append(_range_result(result.ranges.pop(0)))
        else:  # No transaction of the traffic has two deletions.
            results.append(h.PutResult() if isinstance(operation, h.Put) else h.DeleteResult(result.deleted))
    return h.CallResponse(result.revision, tuple(results), result.succeeded)


def _operation(operation: h.Operation) -> api.Put | api.Delete | api.Get:
    if isinstance(operation, h.Put):
        return api.Put(operation.key, operation.value, lease=operation.lease)
    return (api.Get if isinstance(operation, h.Range) else api.Delete)(operation.key, operation.end)


def _range_result(found: api.RangeResult) -> h.RangeResult:
    return h.RangeResult(tuple(map(_kv, found)))


def _event(event: api.Event) -> h.Event:
    return h.Event(event.type.lower(), _kv(event.kv), event.prev_kv and _kv(event.prev_kv))


def _kv(kv: api.KeyValue) -> h.KeyValue:
    return h.KeyValue(kv.key.decode(), kv.value.decode(), kv.create_revision, kv.mod_revision, kv.version, kv.lease)
