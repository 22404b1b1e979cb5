"""The list of members: its majorities, and its form in the log."""

import msgspec
import pytest

from minik8s.store.raft.cluster_configuration import decode_entry, encode_entry
from minik8s.store.raft.errors import MemberExists
from tests.store.raft.cores import config_of, configuration_of


@pytest.mark.parametrize(("voters", "quorum"), [("a", 1), ("ab", 2), ("abc", 2), ("abcd", 3), ("abcde", 3)])
def test_majority_is_more_than_half_of_the_voters(voters, quorum):
    configuration = configuration_of(voters, "xy")
    assert configuration.is_majority(set(voters[:quorum]))
    assert not configuration.is_majority({*voters[: quorum - 1], "x", "y"})


def test_entry_with_a_name_that_is_no_utf_8_is_a_decode_error():
    with pytest.raises(msgspec.DecodeError):
        decode_entry(encode_entry(configuration_of("L")).replace(b"L", b"\xff"))


def test_member_that_joins_begins_as_the_only_learner():
    assert config_of("L", "LFG", joins=True).initial_configuration == configuration_of("FG", "L")


@pytest.mark.parametrize(("name", "address"), [("L", ("X", 1)), ("X", ("L", 1))])
def test_new_member_needs_a_name_and_an_address_of_its_own(name, address):
    with pytest.raises(MemberExists):
        configuration_of("L").with_member(name, address, learner=True)
