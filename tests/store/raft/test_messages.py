"""Messages between members: any bytes give a value or a named error."""

import contextlib

import msgspec
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from minik8s.store.raft import cluster_configuration, messages


@pytest.mark.long
@settings(max_examples=1000, deadline=None)
@given(st.binary(max_size=200))
@example(b"\x94\xd9\t\x00\x00\x00\x00\x00\x00\x00\x00\x80")  # found: a name that is not UTF-8
@example(b"\x91\x81\xd9\t\x00\x00\x00\x00\x00\x00\x00\x00\x80")
def test_arbitrary_bytes_decode_as_a_raft_message_or_raise_a_decode_error(data):
    for decode in (messages.decode_message, messages.decode_batch, cluster_configuration.decode_entry):
        for prefix in (b"", b"\0", b"\2"):
            with contextlib.suppress(msgspec.DecodeError):
                decode(prefix + data)


def test_messages_keep_the_tags_by_which_members_of_other_releases_know_them():
    released = """
        PeerHandshake AppendEntries AppendEntriesReply RequestVote VoteGranted StaleTerm PreVote PreVoteReply
        ProposeBatch ProposalRefused ConfirmLeadership LeadershipConfirmed ReadRequest ReadReply TimeoutNow
        SnapshotChunk SnapshotChunkAck MembershipChange MembershipChangeReply
    """
    for tag, name in enumerate(released.split(), start=1):
        assert getattr(messages, name).__struct_config__.tag == tag, name


@pytest.mark.parametrize("kind", [messages.ConfirmLeadership, messages.LeadershipConfirmed])
def test_only_probes_and_their_responses_count_missed_heartbeats(kind):
    probe = messages.ConfirmLeadership.probe(1, 3)
    assert (kind(1, probe.round).missed_heartbeats, kind(1, 3).missed_heartbeats) == (3, 0)


def test_name_that_is_not_utf_8_is_a_decode_error():
    hello = messages.encode(messages.PeerHandshake(3, "", "?", "a"))
    batch = messages.encode_batch(messages.CommandBatch("?", 1, 1, []))
    for decode, data in ((messages.decode_message, hello), (messages.decode_batch, batch)):
        assert decode(data)
        with pytest.raises(msgspec.DecodeError):
            decode(data.replace(b"?", b"\xff"))
