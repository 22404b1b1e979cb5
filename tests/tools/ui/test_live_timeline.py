"""Pages get what happens in parts, each change with its request."""

import asyncio
import json
from typing import Any

from minik8s.api.redaction import Redactor
from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.tools.timeline.document import ObjectIdentity, Timeline, TimelineMarker, TimelineObjectChange
from minik8s.tools.ui.live_timeline import LiveTimeline

OBJECT = ObjectIdentity(id=0, kind="Pod", api_version="v1", resource="pods", namespace="a", name="b", uid="1")
AT = "2026-01-02T03:04:05.678901Z"


class _Time:
    """A clock that a test moves."""

    now_ms = 1000.0

    def __call__(self) -> float:
        return self.now_ms


def _parts(live: LiveTimeline, after: int, count: int) -> list[dict[str, Any]]:
    async def read() -> list[dict[str, Any]]:
        stream = live.stream_updates(after)
        return [json.loads((await anext(stream))[1]) for _ in range(count)]

    return asyncio.run(read())


def test_change_is_held_back_briefly_until_its_audit_request_arrives() -> None:
    time = _Time()
    live = LiveTimeline(Timeline(cluster="", start_ms=0, end_ms=1000), time, Redactor(b""), has_requests=True)
    live.add_object(OBJECT)
    live.add_change(TimelineObjectChange(at_ms=1000, revision=5, object=0, type="create", value={}), None)
    live.add_change(TimelineObjectChange(at_ms=1000, revision=6, object=0, type="delete"), None)
    live.flush()
    request = LoggedRequest("create", "pods", "a", "b", "alice", code=201, at=AT, ended_at=AT, revisions=(5,))
    live.add_request(request)
    live.flush()
    time.now_ms = 5000
    live.flush()
    first, second, third = _parts(live, 0, 3)
    assert "changes" not in first
    assert [(each["revision"], each["request"]) for each in second["changes"]] == [(5, 0)]
    assert second["requests"][0]["user"] == "alice"
    assert [each["revision"] for each in third["changes"]] == [6]


def test_changes_of_one_object_are_published_in_revision_order() -> None:
    time = _Time()
    live = LiveTimeline(Timeline(cluster="", start_ms=0, end_ms=1000), time, Redactor(b""), has_requests=True)
    live.add_object(OBJECT)
    for revision in (5, 6):
        live.add_change(TimelineObjectChange(at_ms=1000, revision=revision, object=0, type="update", patch={}), None)
    for revision, user in ((6, "bob"), (5, "alice")):
        live.add_request(LoggedRequest("patch", "pods", "a", "b", user, at=AT, revisions=(revision,)))
        live.flush()
        time.now_ms += 1000
    timeline = json.loads(live.encode_with_update_number()[1])
    authors = [(each["revision"], timeline["requests"][each["request"]]["user"]) for each in timeline["changes"]]
    assert authors == [(5, "alice"), (6, "bob")]


def test_incremental_updates_do_not_repeat_the_initial_timeline() -> None:
    live = LiveTimeline(Timeline(cluster="", start_ms=0, end_ms=1000), _Time(), Redactor(b""), has_requests=False)
    live.add_object(OBJECT)
    position, document = live.encode_with_update_number()
    live.add_mark(TimelineMarker(at_ms=1, type="note", text="later"))
    live.flush()
    assert len(json.loads(document)["objects"]) == 1
    assert "objects" not in _parts(live, position, 1)[0]


def test_ended_fault_replaces_its_open_timeline_mark() -> None:
    live = LiveTimeline(Timeline(cluster="", start_ms=0, end_ms=1000), _Time(), Redactor(b""), has_requests=False)
    live.add_mark(TimelineMarker(at_ms=1, type="fault", component="store-0", text="paused"))
    live.add_mark(TimelineMarker(at_ms=1, until_ms=2, type="fault", component="store-0", text="paused"))
    position, document = live.encode_with_update_number()
    assert position == 1 and [mark["untilMs"] for mark in json.loads(document)["marks"]] == [2]


def test_update_stream_ends_for_a_client_that_has_missed_updates() -> None:
    live = LiveTimeline(Timeline(cluster="", start_ms=0, end_ms=1000), _Time(), Redactor(b""), has_requests=False)

    async def read(after: int) -> list[tuple[int, bytes]]:
        return [part async for part in live.stream_updates(after)]

    assert asyncio.run(read(7)) == []
    live.close()
    assert asyncio.run(read(0)) == []
