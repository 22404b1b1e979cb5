"""What the lanes of the timeline show. The canvas hides that from a browser test, so Node.js computes them."""

from pathlib import Path

import pytest

from tests.tools.ui.documents import Run
from tests.tools.ui.scripts import evaluate

pytestmark = pytest.mark.long


def spans_of(run: Run, lane: str, folder: Path) -> list[dict]:
    lanes = evaluate(run, "lanes", "lanesOf(timeline)", folder)
    return next(shown["spans"] for shown in lanes if shown["name"] == lane)


def test_member_is_red_while_it_is_cut_off(tmp_path: Path) -> None:
    run = Run("cut")
    run.member("store-0", "follower", 1, 5)
    for run.at_s, state in ((1, "running"), (2, "partitioned"), (3, "running")):
        run.component("store-0", state)
    spans = [(span["text"], span["color"]) for span in spans_of(run, "Store", tmp_path)]
    assert spans == [("follower", "follower"), ("partitioned", "bad"), ("follower", "follower")]


@pytest.mark.parametrize("role", ["down", "deposed"])
def test_silent_leader_leads_only_until_its_end_or_its_successor_is_known(tmp_path: Path, role: str) -> None:
    run = Run("kill")
    run.member("store-0", "leader", 1, 5)
    run.at_s = 1
    if role == "down":
        run.component("store-0", "stopped")
    else:
        run.member("store-1", "leader", 2, 6)
    assert [span["text"] for span in spans_of(run, "Store", tmp_path) if span["row"] == 0] == ["leader, term 1", role]


def test_only_a_lasting_fault_reaches_the_end_of_the_axis(tmp_path: Path) -> None:
    run = Run("stop")
    run.mark("fault", "", "moved the time")
    run.mark("fault", "store-0", "killed store-0")
    run.document["marks"][-1]["mayBeLonger"] = True
    assert [span["untilMs"] for span in spans_of(run, "Faults", tmp_path)] == [run.now_ms(), None]
