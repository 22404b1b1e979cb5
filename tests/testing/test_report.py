"""What the report of a failed test shows of its pods."""

import pytest

from minik8s.testing.report import event_line, is_well, pod_line

UNSCHEDULED = {"type": "PodScheduled", "status": "False", "message": "0/1 nodes are available."}


@pytest.mark.parametrize(
    ("status", "line"),
    [
        ({}, "pod/a is not ready: Pending"),
        ({"phase": "Pending", "conditions": [UNSCHEDULED]}, "pod/a is not ready: Pending (0/1 nodes are available.)"),
        (
            {"phase": "Running", "containerStatuses": [{"name": "c", "state": {"waiting": {"reason": "BackOff"}}}]},
            "pod/a is not ready: Running (c BackOff)",
        ),
    ],
)
def test_report_shows_why_a_pod_is_not_ready(status: dict, line: str) -> None:
    pod = {"metadata": {"name": "a"}, "status": status}
    assert not is_well(pod)
    assert pod_line(pod) == line


def test_succeeded_pod_is_not_reported() -> None:
    assert is_well({"status": {"phase": "Succeeded", "conditions": [{"type": "Ready", "status": "False"}]}})


def test_repeated_event_is_shown_as_one_line_with_its_count() -> None:
    about = {"kind": "Pod", "name": "a"}
    event = {"type": "Warning", "reason": "BackOff", "message": "Back-off\n", "count": 3, "involvedObject": about}
    assert event_line(event) == "Warning BackOff pod/a: Back-off (x3)"
