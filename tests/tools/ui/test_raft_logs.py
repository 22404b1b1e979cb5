"""What the page shows of the members' Raft logs, and why an entry is dropped."""

from pathlib import Path

import pytest

from tests.tools.ui.documents import Run
from tests.tools.ui.scripts import evaluate

pytestmark = pytest.mark.long


def report(run: Run, name: str, role: str, *, log: int, committed: int, terms: dict[int, int]) -> None:
    """Add a member's state. `terms` has the first index of each term."""
    run.member(name, role, max(terms), log)
    starts = [{"term": term, "index": index} for term, index in terms.items()]
    run.document["members"][-1] |= {"commitIndex": committed, "termStarts": starts}


def cut_off_leader(*, new_term_at: int) -> Run:
    """store-0 is cut off with the uncommitted entries 87 and 88, and store-1 has gone on."""
    run = Run("faults")
    run.member("store-0", "leader", 1, 86)
    run.at_s = 1
    run.component("store-0", "partitioned")
    report(run, "store-0", "leader", log=88, committed=86, terms={1: 1})
    report(run, "store-1", "leader", log=120, committed=120, terms={1: 1, 2: new_term_at})
    return run


def shown_logs(run: Run, folder: Path) -> dict[str, str]:
    """Each entry as INDEX/TERM, with a star if it conflicts."""
    views = dict(evaluate(run, "raft_logs", "logViews(timeline, endMs)", folder))
    return {
        name: " ".join(f"{entry['index']}/{entry['term']}{'*' * entry['differs']}" for entry in view["entries"])
        for name, view in views.items()
    }


def step_texts(run: Run, folder: Path) -> list[str]:
    return [step["text"] for step in evaluate(run, "partition", "partitionSteps(timeline, endMs)", folder)]


def test_logs_line_up_at_the_first_entry_that_differs_until_the_cut_ends(tmp_path: Path) -> None:
    run = cut_off_leader(new_term_at=88)
    assert shown_logs(run, tmp_path) == {
        "store-0": "86/1 87/1 88/1* 89/0 90/0",
        "store-1": "86/1 87/1 88/2* 89/2 90/2",
    }
    run.component("store-0")
    assert shown_logs(run, tmp_path)["store-1"] == "116/2 117/2 118/2 119/2 120/2"


def test_entries_of_unknown_terms_do_not_count_as_conflicts(tmp_path: Path) -> None:
    run = cut_off_leader(new_term_at=88)
    del run.document["members"][1]["termStarts"]
    assert "*" not in "".join(shown_logs(run, tmp_path).values())
    assert step_texts(run, tmp_path)[2] == "store-0 will drop any entries that conflict with those of a later leader."


@pytest.mark.parametrize(
    ("new_term_at", "ending"),
    [
        (87, "will drop entries 87 to 88: its entry 87 is from term 1, but the new leader's is from term 2."),
        (88, "is from term 2. It keeps entry 87, which had already reached store-1."),
        (89, "It keeps entries 87 to 88, which had already reached store-1."),
    ],
)
def test_explanation_says_which_uncommitted_entries_are_dropped_and_which_are_kept(
    tmp_path: Path, new_term_at: int, ending: str
) -> None:
    assert step_texts(cut_off_leader(new_term_at=new_term_at), tmp_path)[2].endswith(ending)


def test_leader_indexes_are_raised_to_those_that_a_follower_of_its_term_reports_later(tmp_path: Path) -> None:
    run = Run("faults")
    report(run, "store-0", "leader", log=90, committed=89, terms={1: 1, 2: 80})
    report(run, "store-1", "follower", log=93, committed=92, terms={1: 1, 2: 80})
    report(run, "store-2", "follower", log=99, committed=79, terms={1: 1})
    run.document["members"][-1]["term"] = 2  # It has not yet dropped its entries of term 1.
    leader, _, _ = evaluate(run, "members", "membersAt(timeline, endMs)", tmp_path)
    assert (leader["logIndex"], leader["commitIndex"]) == (93, 92)


def test_explanation_says_if_the_log_was_not_observed_during_the_partition(tmp_path: Path) -> None:
    run = Run("faults")
    run.member("store-0", "leader", 1, 0)
    run.component("store-0", "partitioned")
    run.at_s = 20
    run.component("store-0")
    assert step_texts(run, tmp_path)[0].startswith("The page has not seen its log during the cut.")
