"""Histories as clients of a correct store may have seen them, and how to spoil one."""

import random

import msgspec

from minik8s.tools.verify.etcd_model import ModelState, execute_request
from minik8s.tools.verify.history import (
    CallResponse,
    Compare,
    Delete,
    HashKvResponse,
    KeyValue,
    Put,
    QuiescentPoint,
    Range,
    RangeResult,
    RecordedCall,
    RecordedWatch,
    Request,
    Txn,
    WatchResponse,
)

ALL = ("\0", "\0")
A1 = KeyValue("a", "1", 2, 2, 1)


def call(request: Request, answer: CallResponse | None, begin_s: float, end_s: float) -> RecordedCall:
    return RecordedCall(1, "s0", begin_s, end_s, request, answer)


def ranged(revision: int, *kvs: KeyValue) -> CallResponse:
    return CallResponse(revision, (RangeResult(kvs),))


def history(seed: int, *, count: int = 300, episode: int = 100) -> list:
    """What clients of a correct store may have seen: calls that overlap, some answers lost, and two watches."""
    rng = random.Random(seed)
    state, now_s, replies, records = ModelState(), 0.0, [WatchResponse(0.0, 1, is_created=True)], []
    for number in range(1, count + 1):
        key = rng.choice("abcd")
        request: Request = rng.choice(
            [
                Put(key, str(number)),
                Put(key, str(number)),
                Delete(key),
                Range(*ALL),
                Range(key, serializable=True),
                Txn((Compare(key, "version", 0),), (Put(key, str(number)),), (Range(key), Delete(key))),
            ]
        )
        if not number % episode:
            request = Put("guard", str(number))
        taken = execute_request(state, request)
        state, now_s = taken.state, now_s + 1
        is_lost = rng.random() < 0.05 and number % episode and not isinstance(request, Range)
        # A call takes effect at `now_s`; it began up to two others before, and ended up to two after.
        before, after = (rng.uniform(0, 2), rng.uniform(0, 2)) if number % episode else (0.1, 0.1)
        begin_s, end_s = now_s - before, now_s + after
        if number % episode in (1, 2, episode - 1, episode - 2):
            begin_s, end_s = now_s - 0.1, now_s + 0.1
        records.append(RecordedCall(number % 3, "s0", begin_s, end_s, request, None if is_lost else taken.answer))
        if taken.events:
            replies.append(WatchResponse(now_s, state.revision, taken.events))
        if not number % 10:
            replies.append(WatchResponse(now_s, state.revision))
        if not number % episode:
            records.append(QuiescentPoint(number))
    records.append(RecordedWatch(1, "s0", *ALL, start_revision=1, has_previous=True, replies=tuple(replies)))
    records.append(RecordedWatch(2, "s1", *ALL, start_revision=1, has_previous=True, replies=tuple(replies)))
    return records + [HashKvResponse(name, state.revision, -1, 7) for name in ("s0", "s1")]


def spoiled(records: list, change) -> list:
    """With one watch's messages changed."""
    watch = next(record for record in records if isinstance(record, RecordedWatch))
    place = records.index(watch)
    return [
        *records[:place],
        msgspec.structs.replace(watch, replies=tuple(change(list(watch.replies)))),
        *records[place + 1 :],
    ]


def with_events(replies: list[WatchResponse]) -> list[int]:
    return [place for place, reply in enumerate(replies) if reply.events]


def skip(replies: list[WatchResponse]) -> list[WatchResponse]:
    del replies[with_events(replies)[5]]
    return replies
