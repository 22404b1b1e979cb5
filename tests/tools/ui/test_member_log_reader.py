"""A live page takes the time of an election from the member's log."""

from pathlib import Path

import pytest

from minik8s.tools.timeline.document import MemberState
from minik8s.tools.ui.member_log_reader import MemberLogReader


@pytest.mark.parametrize(
    ("previous_role", "previous_ms", "term", "expected_ms"),
    [("follower", 900, 2, 1000), ("follower", 1100, 2, 1100), ("follower", 900, 3, 1300), ("leader", 900, 2, 1300)],
    ids=["logged", "states keep their order", "not logged yet", "leads already"],
)
def test_leader_leads_from_the_time_that_it_has_logged(
    tmp_path: Path, previous_role: str, previous_ms: float, term: int, expected_ms: float
) -> None:
    line = "1970-01-01T00:00:01.000Z INFO store.raft.leadership became raft leader member=store-1 term=2\n"
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/store-1.log").write_text(line)
    reader = MemberLogReader(tmp_path, "store-1")
    assert reader.read_new_repairs() == []
    previous = MemberState(at_ms=previous_ms, name="store-1", role=previous_role)
    polled = MemberState(at_ms=1300, name="store-1", role="leader", term=term)
    assert reader.backdate_election(polled, previous=previous).at_ms == expected_ms


@pytest.mark.parametrize(
    ("term", "log_index", "expected"),
    [(1, 88, [(1, 2)]), (2, 90, [(1, 2), (2, 87)]), (1, 1, [])],
    ids=["polled before the last line", "polled after it", "before all lines"],
)
def test_member_gets_the_terms_that_its_log_had_when_it_was_polled(
    tmp_path: Path, term: int, log_index: int, expected: list[tuple[int, int]]
) -> None:
    line = "1970-01-01T00:00:01.000Z INFO store.raft.log_terms the raft log ends in a new term member=store-1 terms="
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/store-1.log").write_text(f"{line}1:2\n{line}1:2,2:87\n")
    reader = MemberLogReader(tmp_path, "store-1")
    reader.read_new_repairs()
    polled = MemberState(at_ms=1300, name="store-1", role="follower", term=term, log_index=log_index)
    assert [(start.term, start.index) for start in reader.with_term_starts(polled).term_starts or ()] == expected
