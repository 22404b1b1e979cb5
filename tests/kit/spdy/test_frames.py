"""SPDY's frames and header blocks, as moby/spdystream writes and reads them."""

import contextlib
import zlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.kit.spdy import frames, headers
from minik8s.kit.spdy.frames import ControlFrame, DataFrame, SpdyProtocolError
from minik8s.kit.spdy.headers import DICTIONARY


def decode(data: bytes, piece_bytes: int = 1 << 20) -> list[DataFrame | ControlFrame]:
    decoder = frames.FrameDecoder()
    pieces = (data[place : place + piece_bytes] for place in range(0, len(data), piece_bytes))
    return [frame for piece in pieces for frame in decoder.feed(piece)]


@pytest.mark.parametrize(
    ("frame", "wire", "parsed"),
    [
        (frames.encode_data(1, b"hi"), "00000001 00000002 6869", DataFrame(1, b"hi", False)),
        (frames.encode_data(3, b"", is_last=True), "00000003 01000000", DataFrame(3, b"", True)),
        (frames.encode_ping(7), "80030006 00000004 00000007", ControlFrame(frames.PING, 0, b"\0\0\0\7")),
        (
            frames.encode_goaway(5, 0),
            "80030007 00000008 00000005 00000000",
            ControlFrame(frames.GOAWAY, 0, b"\0\0\0\5\0\0\0\0"),
        ),
        (
            frames.encode_rst_stream(9, 5),
            "80030003 00000008 00000009 00000005",
            ControlFrame(3, 0, b"\0\0\0\x09\0\0\0\5"),
        ),
    ],
    ids=["data", "end of data", "ping", "goaway", "reset"],
)
def test_frame_encoding_matches_the_specification(frame, wire, parsed):
    assert frame == bytes.fromhex(wire)
    assert decode(frame) == [parsed]


def joined(found: list[DataFrame | ControlFrame]) -> list[object]:
    """Data of one stream in a row as one: how it was cut says nothing."""
    merged: list[object] = []
    for frame in found:
        last = merged[-1] if merged else None
        if (
            isinstance(frame, DataFrame)
            and isinstance(last, DataFrame)
            and last.stream_id == frame.stream_id
            and not last.is_last
        ):
            merged[-1] = DataFrame(frame.stream_id, last.payload + frame.payload, frame.is_last)
        else:
            merged.append(frame)
    return merged


@given(
    st.lists(
        st.one_of(
            st.builds(frames.encode_data, st.integers(1, 9), st.binary(max_size=300), is_last=st.booleans()),
            st.builds(frames.encode_ping, st.integers(0, frames.ID_MAX)),
            st.builds(frames.encode_syn_reply, st.integers(1, 9), st.binary(max_size=300)),
        ),
        max_size=8,
    ),
    st.integers(1, 40),
)
def test_frames_decode_the_same_for_any_chunking_of_the_input(sent, piece_bytes):
    wire = b"".join(sent)
    assert joined(decode(wire, piece_bytes)) == joined(decode(wire))


@given(st.binary(max_size=400))
def test_arbitrary_bytes_give_frames_or_a_protocol_error(wire):
    with contextlib.suppress(SpdyProtocolError):
        decode(wire, 7)


def test_a_huge_data_frame_is_passed_on_piece_by_piece():
    found = decode(frames.encode_data(1, b"x" * 1_000_000, is_last=True), 10_000)
    assert max(len(frame.payload) for frame in found) <= 10_000
    assert [frame.is_last for frame in found].index(True) == len(found) - 1


@pytest.mark.parametrize("wire", ["80020001 00000000", "80030001 00ffffff"], ids=["SPDY/2", "a control frame of 16 MB"])
def test_invalid_frame_is_an_immediate_protocol_error(wire):
    with pytest.raises(SpdyProtocolError):
        decode(bytes.fromhex(wire))


def test_initial_window_size_is_parsed_from_a_settings_frame():
    (settings,) = decode(frames.encode_initial_window(4096))
    assert frames.parse_initial_window(settings) == 4096
    others = ControlFrame(frames.SETTINGS, 0, bytes.fromhex("00000001 00000004 00000064"))
    assert frames.parse_initial_window(others) is None
    with pytest.raises(SpdyProtocolError):
        frames.parse_initial_window(ControlFrame(frames.SETTINGS, 0, b"\x7f\xff\xff\xff"))


def packed(plain: bytes) -> bytes:
    packer = zlib.compressobj(zdict=DICTIONARY)
    return packer.compress(plain) + packer.flush(zlib.Z_SYNC_FLUSH)


@pytest.mark.parametrize(
    ("block", "why"),
    [
        (b"not zlib at all", "not valid zlib"),
        (packed(b"\0" * 10_000_000), "bytes or more"),
        (packed(b"\0\0\0\2" + b"\0\0\0\1a" + b"\0\0\0\1b"), "wrong length"),
        (packed(b"\0\0\0\1" + b"\0\0\0\1a" + b"\0\0\1\0b"), "wrong length"),
        (packed(b"\0\0"), "wrong length"),
    ],
    ids=["garbage", "a bomb", "too few", "too short", "no count"],
)
def test_invalid_header_block_is_a_protocol_error(block, why):
    with pytest.raises(SpdyProtocolError, match=why):
        headers.HeaderBlockDecoder().decode(block)
