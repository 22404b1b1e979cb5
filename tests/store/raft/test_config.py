"""The limits that follow from a member's settings."""

import pytest

from tests.store.raft.cores import config_of


def test_frame_has_room_for_two_batches_and_the_largest_command():
    assert 7 << 20 < config_of(max_batch_bytes=2 << 20, max_pending_bytes=3 << 20).max_frame_bytes < 8 << 20


def test_member_with_a_low_limit_for_commands_sends_and_accepts_as_much_as_one_with_a_high_limit():
    low, high = config_of(max_command_bytes=1), config_of(max_command_bytes=1 << 30)
    assert (low.max_frame_bytes, low.max_unsent_bytes) == (high.max_frame_bytes, high.max_unsent_bytes)


@pytest.mark.parametrize("chunks", [1, 1000])
def test_connection_has_room_for_a_frame_and_the_unacknowledged_chunks_of_a_snapshot(chunks):
    config = config_of(install_chunks_ahead=chunks)
    assert config.max_unsent_bytes > config.max_frame_bytes + chunks * config.install_chunk_bytes
