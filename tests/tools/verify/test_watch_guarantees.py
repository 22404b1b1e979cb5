"""What a watch may not do."""

import msgspec
import pytest

from minik8s.tools.verify.history import KeyValue, WatchResponse
from minik8s.tools.verify.report import verify
from tests.tools.verify.histories import history, skip, spoiled, with_events


def repeat(replies: list[WatchResponse]) -> list[WatchResponse]:
    place = with_events(replies)[5]
    return replies[: place + 1] + replies[place:]


def reorder(replies: list[WatchResponse]) -> list[WatchResponse]:
    one, two = with_events(replies)[5:7]
    replies[one], replies[two] = replies[two], replies[one]
    return replies


def reorder_within(replies: list[WatchResponse]) -> list[WatchResponse]:
    one, two = with_events(replies)[5:7]
    both = msgspec.structs.replace(replies[two], events=replies[two].events + replies[one].events)
    return [*replies[:one], both, *replies[two + 1 :]]


def split(replies: list[WatchResponse]) -> list[WatchResponse]:
    """One revision in two messages."""
    place = next(place for place, reply in enumerate(replies) if reply.events)
    events = replies[place].events
    replies[place : place + 1] = [msgspec.structs.replace(replies[place], events=events)] * 2
    return replies


def hurry(replies: list[WatchResponse]) -> list[WatchResponse]:
    """Progress ahead of the events."""
    place = with_events(replies)[5]
    replies.insert(place, WatchResponse(replies[place].at_s, replies[place].revision))
    return replies


def forget(replies: list[WatchResponse]) -> list[WatchResponse]:
    """A wrong previous value."""
    place = next(place for place, reply in enumerate(replies) if reply.events and reply.events[0].previous)
    wrong = msgspec.structs.replace(replies[place].events[0], previous=KeyValue("a", "wrong", 2, 2, 1))
    replies[place] = msgspec.structs.replace(replies[place], events=(wrong, *replies[place].events[1:]))
    return replies


@pytest.mark.parametrize(
    "change, words",
    [
        (skip, "skipped"),
        (repeat, "repeated"),
        (reorder, "skipped"),
        (reorder_within, "reordered"),
        (split, "repeated"),
        (hurry, "skipped"),
        (forget, "previous value"),
    ],
)
def test_watch_violations_are_reported(change, words):
    report = verify(spoiled(history(1), change))
    assert report.is_linearizable and not report.has_passed
    assert len(report.violations) == 1 and words in report.violations[0]
