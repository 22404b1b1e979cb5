"""Injected faults in a timeline."""

import pytest

from minik8s.cluster.faults.fault_log import LoggedFault
from minik8s.timeline.component_logs import ComponentHistory
from minik8s.timeline.document import TimelineMarker
from minik8s.timeline.faults import fault_marks, in_cluster_time


@pytest.mark.parametrize(
    ("fault", "marks"),
    [
        (LoggedFault("a", 1.0, "killed store-0", "store-0"), [("fault", None)]),
        (
            LoggedFault("a", 1.0, "killed store-0", "store-0", until_s=3.0, writes_after_s=0.5),
            [("fault", 3000.0), ("outage", 1500.0)],
        ),
        (LoggedFault("a", 1.0, "killed dns", "dns", until_s=3.0, writes_after_s=0.5), [("fault", 3000.0)]),
        (
            LoggedFault("a", 1.0, "killed apiserver-0", "apiserver-0", until_s=40.0, no_writes_for_s=30.0),
            [("fault", 40_000.0), ("outage", 31_000.0)],
        ),
        (LoggedFault("a", 1.0, moved_s=60.0), []),
    ],
)
def test_injected_fault_and_its_outage_each_get_a_timeline_mark(
    fault: LoggedFault, marks: list[tuple[str, float | None]]
) -> None:
    assert [(each.type, each.until_ms) for each in fault_marks([fault])] == marks


def test_log_timestamps_are_shifted_by_cluster_clock_skips() -> None:
    marks = [
        TimelineMarker(at_ms=at_ms, until_ms=at_ms + 1000, type="exit", text="") for at_ms in (1000.0, 5000.0, 9000.0)
    ]
    skips = [LoggedFault("a", 6.0, moved_s=60.0), LoggedFault("b", 8.0, moved_s=3600.0)]
    moved = in_cluster_time(ComponentHistory(marks), skips)
    assert [(mark.at_ms, mark.until_ms) for mark in moved.marks] == [
        (1000, 2000),
        (5000, 66_000),
        (3_669_000, 3_670_000),
    ]
