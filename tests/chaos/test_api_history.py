"""What clients of the API saw, as `minik8s verify` reads it: right where they saw what is true, and found out else."""

from minik8s.tools.verify import history as h
from minik8s.tools.verify.report import VerificationReport, verify
from tests.chaos.api_history import of_store

ALL = ("\0", "\0")


def kv(value: str, revision: int) -> h.KeyValue:
    return h.KeyValue("a", value, mod_revision=revision)


def call(begin_s: float, request: h.Request, answer: h.CallResponse | None) -> h.RecordedCall:
    return h.RecordedCall(1, "m", begin_s, begin_s + 0.5, request, answer)


def put(begin_s: float, value: str, revision: int, *, after: int = 0) -> h.RecordedCall:
    condition = h.Compare("a", "mod", after) if after else h.Compare("a", "version", 0)
    return call(begin_s, h.Txn((condition,), (h.Put("a", value),)), h.CallResponse(revision, (h.PutResult(),), True))


def listed(begin_s: float, revision: int, *kvs: h.KeyValue) -> h.RecordedCall:
    return call(begin_s, h.Range(*ALL), h.CallResponse(revision, (h.RangeResult(kvs),)))


def deleted(begin_s: float, after: int) -> h.RecordedCall:
    request = h.Txn((h.Compare("a", "mod", after),), (h.Delete("a"),))
    return call(begin_s, request, h.CallResponse(0, (h.DeleteResult(1),), True))


def watched(*events: tuple[str, str, int]) -> h.RecordedWatch:
    replies = [h.WatchResponse(99, revision, (h.Event(kind, kv(value, revision)),)) for kind, value, revision in events]
    return h.RecordedWatch(1, "m", *ALL, start_revision=10, replies=tuple(replies))


def judge(*records: h.Record) -> VerificationReport:
    return verify(of_store(records))


WATCH = watched(("put", "x", 20), ("put", "y", 25), ("delete", "y", 31), ("put", "z", 40))
CALLS = (put(1, "x", 20), put(2, "y", 25, after=20), deleted(3, after=25), listed(4, 37), put(5, "z", 40))


def test_revision_gaps_from_other_writers_are_accepted() -> None:
    report = judge(*CALLS, listed(6, 44, kv("z", 40)), WATCH)
    assert report.has_passed, report.violations
    assert (report.acked, report.episodes) == (3, 6)


def test_stale_read_and_lost_write_are_detected() -> None:
    assert judge(*CALLS, listed(6, 37), WATCH).is_linearizable is False
    assert judge(*CALLS, put(6, "lost", 45, after=40), listed(7, 50, kv("z", 40)), WATCH).is_linearizable is False
