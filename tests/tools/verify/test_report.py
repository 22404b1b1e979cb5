"""The verdict on a whole history: what the checker accepts, and what it must not."""

import msgspec
import pytest

from minik8s.tools.verify.history import (
    CallResponse,
    Delete,
    DeleteResult,
    Event,
    HashKvResponse,
    KeyValue,
    Put,
    PutResult,
    QuiescentPoint,
    Range,
    RangeResult,
    RecordedCall,
    RecordedWatch,
    Txn,
    TxnResult,
    WatchResponse,
)
from minik8s.tools.verify.report import verify
from tests.tools.verify.histories import A1, ALL, call, history, ranged


@pytest.mark.parametrize("seed", range(20))
def test_a_correct_history_is_accepted_in_any_overlap_of_its_calls(seed):
    report = verify(history(seed))
    assert report.has_passed, report.violations
    assert report.episodes == 3 and report.acked > 50 and report.unknown


def test_an_acknowledged_write_that_no_watch_shows_is_counted_as_lost():
    records = history(1)
    lost = next(record for record in records if isinstance(record, RecordedCall) and isinstance(record.request, Put))
    records[records.index(lost)] = msgspec.structs.replace(lost, request=Put(lost.request.key, "never"))
    report = verify(records)
    assert report.lost == 1 and not report.has_passed


def test_hash_mismatch_between_members_is_reported_as_a_violation():
    report = verify(
        [
            *history(1),
            HashKvResponse("s2", verify(history(1)).events, 0, 1),
            HashKvResponse("s3", 9, 3, 1),
            HashKvResponse("s4", 9, 3, 2),
        ]
    )
    assert [violation for violation in report.violations if "hash" in violation]


def test_serializable_read_must_match_some_earlier_state():
    records = history(1)
    place, old = next(
        (place, record)
        for place, record in enumerate(records)
        if isinstance(record, RecordedCall) and isinstance(record.request, Range) and record.request.serializable
    )
    records[place] = msgspec.structs.replace(
        old, answer=ranged(old.answer.revision, KeyValue(old.request.key, "no", 2, 2, 1))
    )
    assert not verify(records).has_passed


def test_rejected_write_that_took_effect_is_reported_as_a_violation():
    refused = msgspec.structs.replace(call(Put("a", "1"), None, 0, 1), refused="etcdserver: no leader")
    assert not verify([refused, call(Range("a"), ranged(2, A1), 2, 3)]).has_passed


def put(key: str, value: str, revision: int, at_s: float) -> RecordedCall:
    return call(Put(key, value), CallResponse(revision, (PutResult(),)), at_s, at_s + 1)


@pytest.mark.parametrize("proof", [[], [QuiescentPoint(1)], [HashKvResponse("s0", 1, 0, 1)]], ids=str)
def test_revision_without_a_call_is_a_violation_only_in_a_history_that_is_known_to_be_complete(proof):
    report = verify([put("a", "1", 2, 0), put("a", "2", 4, 2), *proof])
    assert report.violations and bool(report.unjudged) != bool(proof)


def watch_of(*kvs: KeyValue) -> RecordedWatch:
    responses = [WatchResponse(9, kv.mod_revision, (Event("put", kv),)) for kv in kvs]
    return RecordedWatch(1, "s0", *ALL, replies=[WatchResponse(0, 1, is_created=True), *responses])


@pytest.mark.parametrize("has_later_call", [False, True])
@pytest.mark.parametrize(("value", "is_judged"), [("1", True), ("of another writer", False)])
def test_watched_change_without_a_call_accuses_the_store_only_if_it_repeats_a_put(value, is_judged, has_later_call):
    kvs = [A1, KeyValue("a", value, 2, 3, 2), *[KeyValue("b", "1", 4, 4, 1)] * has_later_call]
    report = verify([put("a", "1", 2, 0), *[put("b", "1", 4, 2)] * has_later_call, watch_of(*kvs)])
    assert report.violations and bool(report.unjudged) != is_judged


REPEATED = KeyValue("a", "1", 2, 3, 2)


@pytest.mark.parametrize(
    ("request_", "result", "is_judged"),
    [
        (Delete("a", has_previous=True), DeleteResult(1, (REPEATED,)), True),
        (Put("a", "2", has_previous=True), PutResult(REPEATED), True),
        (Put("a", "2", has_previous=True), PutResult(KeyValue("a", "other", 2, 3, 2)), False),
        (Txn(success=(Range("a"),)), TxnResult(True, (RangeResult((REPEATED,)),)), True),
    ],
)
def test_any_result_can_show_that_the_store_has_repeated_a_put(request_, result, is_judged):
    refused = msgspec.structs.replace(call(Put("b", "1"), None, 0, 1), refused="etcdserver: no leader")
    showing = call(Txn(success=(request_,)), CallResponse(4, (result,), True), 2, 3)
    report = verify([put("a", "1", 2, 0), refused, showing])
    assert report.violations and bool(report.unjudged) != is_judged
