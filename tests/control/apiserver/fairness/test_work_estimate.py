"""Seats of a request."""

import pytest

from minik8s.api.request import Request
from minik8s.control.apiserver.fairness.priority_and_fairness import AdaptiveRetryAfter
from minik8s.control.apiserver.fairness.work_estimate import estimate_seats, needs_seat_estimate


def asked(verb="list", name="", **query):
    return Request(verb, "", "v1", "pods", "a", name, query=query)


@pytest.mark.parametrize(
    ("request_", "seats"),
    [
        (asked(), 10),
        (asked(limit="100"), 2),
        (asked(limit="500", **{"continue": "x"}), 10),
        (asked(resourceVersion="7", resourceVersionMatch="Exact"), 60),
        (asked(limit="100", resourceVersion="7", labelSelector="a=b"), 30),
        (asked("watch"), 10),
        (asked("watch", resourceVersion="7"), None),
        (asked("watch", resourceVersion="7", sendInitialEvents="true"), 10),
        (asked(name="a"), None),
        (asked(fieldSelector="metadata.name=a"), None),
        (asked("get", name="a"), None),
    ],
)
def test_large_lists_take_more_seats(request_, seats):
    assert needs_seat_estimate(request_) == (seats is not None)
    if seats:
        assert estimate_seats(request_, objects=3000, object_bytes=2000, most=0) == seats
        assert estimate_seats(request_, objects=3000, object_bytes=2000, most=8) == min(seats, 8)
        assert estimate_seats(request_, objects=0, object_bytes=0, most=8) == 1


def test_retry_after_grows_with_repeated_rejections():
    patience = AdaptiveRetryAfter()
    delays_s = [patience.record_rejection(second) for second in range(12) for _ in range(40)]
    assert sorted(set(delays_s)) == [1, 2, 4, 8]
    assert [patience.record_rejection(100 + 40 * number) for number in range(9)] == [7, 6, 5, 4, 3, 2, 1, 1, 1]
