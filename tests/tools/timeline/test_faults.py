"""Injected faults in a timeline."""

import json
import subprocess
from pathlib import Path

import pytest

from minik8s.cluster.faults.fault_log import LoggedFault, append_fault, read_faults, record_fault
from minik8s.cluster.processes.process_identity import Process, find_process
from minik8s.tools.timeline.collect import read_components
from minik8s.tools.timeline.component_logs import ComponentHistory
from minik8s.tools.timeline.document import ComponentState, TimelineMarker
from minik8s.tools.timeline.faults import fault_marks, in_cluster_time, with_fault_states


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


def test_fault_lasts_until_it_or_its_program_has_ended(tmp_path: Path) -> None:
    def lasting() -> list[str]:
        return [mark.text for mark in fault_marks(read_faults(tmp_path)) if mark.may_be_longer]

    (tmp_path / "logs").mkdir()
    with record_fault(tmp_path, "own"):
        assert lasting() == ["own"]
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as program:
        append_fault(tmp_path, LoggedFault("a", 1.0, "other", holder=find_process(program.pid)))
        assert lasting() == ["other"]
    assert lasting() == []


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        ([("cut", 2, 4)], "1 running, 2 partitioned, 4 running, 5 paused, 7 running"),
        (
            [("delay", 2, 8), ("cut", 3, 4)],
            "1 running, 2 delayed, 3 partitioned, 4 delayed, 5 paused, 7 delayed, 8 running",
        ),
        ([("cut", 2, None)], "1 running, 5 paused, 7 running"),
    ],
    ids=["ended", "overlapping", "its program was killed"],
)
def test_past_faults_of_connections_are_states_of_their_components(
    tmp_path: Path, faults: list[tuple[str, int, int | None]], expected: str
) -> None:
    (tmp_path / "logs").mkdir()
    messages = {1: "started", 5: "component paused", 7: "component resumed"}
    lines = [f"1970-01-01T00:00:0{at_s}.000Z INFO supervisor {text} component=dns\n" for at_s, text in messages.items()]
    (tmp_path / "logs/supervisor.log").write_text("".join(lines))
    records = [
        {"id": kind, "kind": kind, "text": kind, "component": "cloud,dns", "at_s": at_s, "until_s": until_s}
        for kind, at_s, until_s in faults
    ]
    (tmp_path / "logs/faults.jsonl").write_text("\n".join(map(json.dumps, records)))
    states = read_components(tmp_path).components
    assert ", ".join(f"{state.at_ms / 1000:g} {state.state}" for state in states) == expected


def test_each_component_shows_only_its_own_faults_for_as_long_as_they_are_known_to_last():
    holder = Process(1, "holder")
    faults = [
        LoggedFault(id="a", at_s=2, until_s=5, text="", kind="cut", component="dns,proxy"),
        LoggedFault(id="b", at_s=3, holder=holder, text="", kind="delay", component="dns"),
        LoggedFault(id="c", at_s=4, text="its program was killed", kind="cut", component="ingress"),
    ]
    states = [ComponentState(at_ms=1000, name=name, state="running") for name in ("dns", "proxy", "ingress")]
    changes = [(state.at_ms / 1000, state.name, state.state) for state in with_fault_states(states, faults)[3:]]
    assert changes == [
        (2, "dns", "partitioned"),
        (2, "proxy", "partitioned"),
        (5, "dns", "delayed"),
        (5, "proxy", "running"),
    ]
