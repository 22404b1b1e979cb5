"""What an API server remembers of its latest writes."""

import msgspec

from minik8s.api.fault_injection.request_filter import add_revision_annotation
from minik8s.api.request import Request
from minik8s.api.written_revisions import RecordedWrites
from minik8s.control.apiserver.recent_writes import RecentWrites
from minik8s.kit.time.clock import SystemClock


def write(recent: RecentWrites, revision: int, resource: str = "secrets") -> None:
    request = Request("update", "", "v1", resource, "shop", "db", body=b"password")
    if revision:
        add_revision_annotation(request.annotations, revision)
    recent.add("alice", request)


def revisions(recent: RecentWrites, after: int) -> list[str]:
    return [write.revisions for write in msgspec.json.decode(recent.encode(after), type=RecordedWrites).writes]


def test_reader_gets_each_write_once_and_all_after_a_restart() -> None:
    recent = RecentWrites(SystemClock())
    for revision in (7, 8, 9):
        write(recent, revision)
    assert [revisions(recent, after) for after in (0, 2, 3, 50)] == [["7", "8", "9"], ["9"], [], ["7", "8", "9"]]


def test_contents_heartbeats_and_writes_without_a_revision_are_not_kept() -> None:
    recent = RecentWrites(SystemClock())
    write(recent, 0)
    write(recent, 7, "leases")
    write(recent, 8)
    assert revisions(recent, 0) == ["8"] and b"password" not in recent.encode(0)
