"""The checksummed frames of log and snapshot files."""

import pytest

from minik8s.store.raft.errors import LogCorrupt
from minik8s.store.raft.frames import (
    HEAD_BYTES,
    decode_frame_at,
    encode_frame,
    encode_frame_header,
    payload_length,
    read_frame_header,
)
from tests.store.raft.bytes import PATH

FRAME = encode_frame(7, b"abc")


@pytest.mark.parametrize(
    ("data", "length", "decoded"),
    [
        pytest.param(FRAME + b"next", 3, (7, b"abc"), id="whole"),
        pytest.param(encode_frame(7, b""), 0, (7, b""), id="empty"),
        pytest.param(FRAME[:-1] + b"x", 3, None, id="damaged payload"),
        pytest.param(encode_frame_header(7, 3, 0), 3, None, id="missing payload whose checksum fits"),
        pytest.param(FRAME[: HEAD_BYTES - 1], None, None, id="short header"),
        pytest.param(b"\2" + FRAME[1:], None, None, id="damaged header"),
    ],
)
def test_only_the_intact_parts_of_a_frame_are_decoded(data, length, decoded):
    assert (payload_length(b"before" + data, 6), decode_frame_at(b"before" + data, 6)) == (length, decoded)


@pytest.mark.parametrize(
    ("data", "why"),
    [(FRAME, "found frame 7, expected 8"), (b"\2" + FRAME[1:], "the header of a frame is damaged")],
    ids=["number", "damage"],
)
def test_header_that_is_damaged_or_out_of_order_is_refused(data, why):
    with pytest.raises(LogCorrupt, match=f"byte 40: {why}"):
        read_frame_header(PATH, 40, data, 8)
