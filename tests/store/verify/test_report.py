"""The verdict on a whole history: what the checker accepts, and what it must not."""

import msgspec
import pytest

from minik8s.store.verify.history import HashKvResponse, KeyValue, Put, Range, RecordedCall
from minik8s.store.verify.report import verify
from tests.store.verify.histories import A1, call, history, ranged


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
