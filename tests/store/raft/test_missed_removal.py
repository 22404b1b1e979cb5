"""A member believes a peer that does not list it only if that peer cannot merely be behind."""

import pytest

from minik8s.store.raft.cluster_configuration import encode_entry
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.missed_removal import is_removed, unlisted_at
from tests.store.raft.cores import configuration_of
from tests.store.raft.members import config_of_a


def journal_of(*changes: str, commit_index: int, join_index: int = 0) -> Journal:
    """Return a log whose entries from 2 on are lists of members, with a letter for each."""
    journal = Journal()
    journal.add(b"\1", 1, 0)
    for index, names in enumerate(changes, 2):
        journal.add(encode_entry(configuration_of(names)), index, 1)
    journal.setRaftCommitIndex(commit_index)
    journal.join_index = join_index
    return journal


@pytest.mark.parametrize(
    ("changes", "commit_index", "expected"),
    [
        pytest.param(["bc"], 2, 2, id="removed"),
        pytest.param(["bc"], 1, 0, id="removal is not committed"),
        pytest.param(["bc", "abc"], 2, 0, id="being added again"),
        pytest.param(["abc", "bc"], 2, 0, id="removal after a committed change"),
        pytest.param([], 1, 0, id="members never changed"),
    ],
)
def test_peer_reports_only_a_committed_list(changes, commit_index, expected):
    assert unlisted_at(journal_of(*changes, commit_index=commit_index), "a") == expected


@pytest.mark.parametrize(
    ("journal", "joins", "index", "expected"),
    [
        pytest.param(journal_of(commit_index=1), False, 5, True, id="first member"),
        pytest.param(journal_of(commit_index=1), False, 0, False, id="peer cannot tell"),
        pytest.param(journal_of("bc", "abc", commit_index=3, join_index=3), True, 5, True, id="added member"),
        pytest.param(journal_of("bc", "abc", commit_index=3, join_index=3), True, 2, False, id="peer is behind"),
        pytest.param(journal_of("bc", "abc", commit_index=3), True, 3, False, id="same entry"),
        pytest.param(journal_of("bc", commit_index=2, join_index=2), True, 3, False, id="not yet added here"),
        pytest.param(journal_of("abc", commit_index=2, join_index=9), True, 5, False, id="earlier one of its name"),
        pytest.param(journal_of(commit_index=1), True, 5, False, id="new member"),
    ],
)
def test_member_is_removed_only_if_it_was_listed_at_an_earlier_entry(journal, joins, index, expected):
    assert is_removed(config_of_a("abc", joins=joins), journal, index) is expected
