"""A member whose flags decide who votes must name all members that its data knows."""

from types import SimpleNamespace

import pytest

from minik8s.store.raft.cluster_configuration import encode_entry
from minik8s.store.raft.errors import MembersNotInFlags
from minik8s.store.raft.identity import StoreIdentity, check_peers
from minik8s.store.raft.journal import Journal
from minik8s.store.raft.messages import CommandBatch, encode_batch
from tests.store.raft.members import config_of_a


def check(names, *, joins=False, commit_index=1):
    """The state knows c. The log has an entry of b, a change of the members at 3, and an entry of d."""
    of_b, of_d = (encode_batch(CommandBatch(name, 1, 1, [])) for name in "bd")
    journal = Journal()
    for index, entry in enumerate([b"\1", of_b, encode_entry(config_of_a("abcd").initial_configuration), of_d], 1):
        journal.add(entry, index, 1)
    journal.setRaftCommitIndex(commit_index)
    check_peers(config_of_a(names, joins=joins), journal, SimpleNamespace(started_members=lambda: ["c"]))


@pytest.mark.parametrize("remedy", [{"names": "abc"}, {"names": "a", "joins": True}, {"names": "a", "commit_index": 3}])
def test_flags_must_name_the_first_members_unless_the_log_decides_who_votes(remedy):
    with pytest.raises(MembersNotInFlags, match="also has b, c:"):
        check("a")
    check(**remedy)


def test_store_without_an_identity_has_no_cluster_id_and_takes_no_token():
    assert (StoreIdentity().cluster_id(is_alone=True), StoreIdentity().take_token("other")) == (0, False)
