"""What the logs of the supervisor and the store members report."""

import pytest

from minik8s.tools.timeline.component_logs import component_history, parse_log_lines

LOG = """\
2026-01-02T00:00:01.000Z INFO supervisor started component=store-0 pid=7 command="minik8s.cli.store --name store-0"
2026-01-02T00:00:02.000Z INFO store.raft.node raft started member=store-0 term=1 log=5 commit=4
2026-01-02T00:00:03.000Z INFO store.raft.leadership became raft leader member=store-0 term=2
Traceback (most recent call last):
2026-01-02T00:00:04.000Z WARNING supervisor component ended component=store-0 why="signal SIGKILL" restart_in_s=0.1
2026-01-02T00:00:05.000Z INFO supervisor started component=store-0 pid=8
"""


def test_logs_report_elections_exits_and_restarts() -> None:
    history = component_history(parse_log_lines(LOG))
    start_ms = history.components[0].at_ms
    assert [(mark.at_ms - start_ms, mark.type, mark.component, mark.text) for mark in history.marks] == [
        (2000, "election", "store-0", "store-0 became the leader of the store (term 2)"),
        (3000, "exit", "store-0", "store-0 ended: signal SIGKILL"),
        (4000, "restart", "store-0", "store-0 was started again"),
    ]
    assert history.marks[1].until_ms == start_ms + 4000
    assert [(each.state, each.restarts) for each in history.components] == [
        ("running", 0),
        ("stopped", 0),
        ("running", 1),
    ]
    assert [(each.role, each.term) for each in history.members] == [("follower", 1), ("leader", 2), ("down", 2)]


@pytest.mark.parametrize("message", ["stopping signal=SIGTERM", "removed from the plan component=store-0"])
def test_member_that_is_stopped_on_purpose_is_neither_down_nor_a_follower(message: str) -> None:
    log = (
        f"{LOG}2026-01-02T00:00:06.000Z INFO supervisor {message}\n"
        "2026-01-02T00:00:07.000Z INFO store.raft.leadership lost raft leadership member=store-0 term=2\n"
    )
    assert component_history(parse_log_lines(log)).members[-1].role == "stopped"


@pytest.mark.parametrize(
    ("message", "text"),
    [
        ("dropped uncommitted entries first=87 last=88 term=2", "dropped its uncommitted entries 87 to 88, and"),
        ("dropped uncommitted entries first=87 last=87 term=2", "dropped its uncommitted entry 87, and"),
        ("installing a snapshot index=900 was=86", "replaced its log by the leader's snapshot"),
    ],
)
def test_entries_that_a_member_has_replaced_get_a_mark(message: str, text: str) -> None:
    line = f"2026-01-02T00:00:06.000Z INFO store.raft.node {message} member=store-0"
    (mark,) = component_history(parse_log_lines(line)).marks
    assert (mark.type, mark.component) == ("log", "store-0")
    assert text in mark.text
