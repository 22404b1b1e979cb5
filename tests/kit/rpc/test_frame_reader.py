"""What comes in, in whatever pieces, and errors that end a connection."""

import asyncio

import pytest

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.limits import RpcLimits
from tests.kit.rpc.peer import DEFAULT_SETTINGS, PING, Peer, run, serving


def test_http2_request_sent_byte_by_byte_is_parsed():
    async def scenario(peer, methods):
        for byte in peer.headers(1) + peer.message(1):
            peer.send(bytes((byte,)))
            await peer.writer.drain()
        assert (await peer.read(frames.DATA)).payload[5:] == b"hello"

    run(scenario)


def test_http2_padding_and_priority_are_ignored():
    async def scenario(peer, methods):
        block = peer.headers(1)[frames.HEADER_BYTES :]
        flags = frames.END_HEADERS | frames.PADDED | frames.PRIORITY_FLAG
        padded = b"\x03" + b"\x00" * 5 + block + b"\x00" * 3
        data = b"\x02" + b"\x00\x00\x00\x00\x02hi" + b"\x00" * 2
        peer.send(
            frames.encode_frame(frames.HEADERS, flags, 1, padded),
            frames.encode_frame(2, 0, 1, b"\x00" * 5),  # PRIORITY
            frames.encode_frame(frames.DATA, frames.PADDED | frames.END_STREAM, 1, data),
        )
        assert (await peer.read(frames.DATA)).payload[5:] == b"hi"

    run(scenario)


def test_header_block_is_reassembled_from_continuation_frames():
    async def scenario(peer, methods):
        block = peer.headers(1)[frames.HEADER_BYTES :]
        peer.send(
            frames.encode_frame(frames.HEADERS, 0, 1, block[:5]),
            frames.encode_frame(frames.CONTINUATION, 0, 1, block[5:9]),
            frames.encode_frame(frames.CONTINUATION, frames.END_HEADERS, 1, block[9:]),
            peer.message(1),
        )
        assert (await peer.read(frames.DATA)).payload[5:] == b"hello"

    run(scenario)


BLOCK_WITHOUT_PATH = b"\x83\x86"
ERRORS = {
    "no preface": (b"GET / HTTP/1.1\r\n\r\n", "PROTOCOL_ERROR"),
    "a huge frame": ((1 << 20).to_bytes(3, "big") + b"\x00\x00\x00\x00\x00\x01", "FRAME_SIZE_ERROR"),
    "data of no stream": (frames.encode_frame(frames.DATA, 0, 1, b"x"), "PROTOCOL_ERROR"),
    "data of stream 0": (frames.encode_frame(frames.DATA, 0, 0, b"x"), "PROTOCOL_ERROR"),
    "an even stream": (frames.encode_frame(frames.HEADERS, frames.END_HEADERS, 2, b"\x83"), "PROTOCOL_ERROR"),
    "no path": (frames.encode_frame(frames.HEADERS, frames.END_HEADERS, 1, BLOCK_WITHOUT_PATH), "PROTOCOL_ERROR"),
    "a bad block": (frames.encode_frame(frames.HEADERS, frames.END_HEADERS, 1, b"\xff\xff\xff\xff\x7f"),
                    "COMPRESSION_ERROR"),
    "all padding": (frames.encode_frame(frames.HEADERS, frames.END_HEADERS | frames.PADDED, 1, b"\x09"),
                    "PROTOCOL_ERROR"),
    "short priority": (
        frames.encode_frame(frames.HEADERS, frames.END_HEADERS | frames.PRIORITY_FLAG, 1, b"\x00"), "FRAME_SIZE_ERROR",
    ),
    "a block interrupted": (frames.encode_frame(frames.HEADERS, 0, 1, b"\x83") + PING, "PROTOCOL_ERROR"),
    "a block without beginning": (frames.encode_frame(frames.CONTINUATION, 0, 1, b"\x83"), "PROTOCOL_ERROR"),
    "a block without end": (
        frames.encode_frame(frames.HEADERS, 0, 1, b"\x83") + frames.encode_frame(frames.CONTINUATION, 0, 1,
                                                                                 b"\x00" * 9000) * 120,
        "ENHANCE_YOUR_CALM",
    ),
    "a push": (frames.encode_frame(frames.PUSH_PROMISE, 0, 1, b"\x00" * 4), "PROTOCOL_ERROR"),
    "a reset of nothing": (frames.encode_rst_stream(1, frames.ErrorCode.CANCEL), "PROTOCOL_ERROR"),
    "a short ping": (frames.encode_frame(frames.PING, 0, 0, b"x"), "FRAME_SIZE_ERROR"),
    "odd settings": (frames.encode_frame(frames.SETTINGS, 0, 0, b"x"), "FRAME_SIZE_ERROR"),
    "a huge window": (frames.encode_settings({frames.INITIAL_WINDOW_SIZE: 1 << 31}), "FLOW_CONTROL_ERROR"),
    "a tiny frame size": (frames.encode_settings({frames.MAX_FRAME_SIZE: 10}), "PROTOCOL_ERROR"),
    "an empty update": (frames.encode_window_update(0, 0), "PROTOCOL_ERROR"),
    "too large an update": (frames.encode_window_update(0, frames.WINDOW_MAX) * 2, "FLOW_CONTROL_ERROR"),
}  # fmt: skip


@pytest.mark.parametrize("error", ERRORS)
def test_protocol_error_ends_the_connection_with_its_code(error):
    data, code = ERRORS[error]

    async def main() -> None:
        async with serving() as (_, _, port):
            first = b"" if error == "no preface" else frames.PREFACE + DEFAULT_SETTINGS
            peer = await Peer.connect(port, first=first + data)
            assert (await peer.farewell())[0] == code

    asyncio.run(main())


@pytest.mark.parametrize(
    ("sent", "code"),
    [
        (lambda peer: [peer.message(1, b"x" * 900, flags=0)] * 9, "FLOW_CONTROL_ERROR"),
        (lambda peer: [peer.message(1), peer.message(1)], "STREAM_CLOSED"),
        (lambda peer: [peer.headers(1)], "PROTOCOL_ERROR"),
    ],
    ids=["beyond the window", "after the end", "a second beginning"],
)
def test_protocol_error_within_a_call_ends_the_connection(sent, code):
    async def scenario(peer, methods):
        peer.send(peer.headers(1, "Idle"), *sent(peer))
        assert (await peer.farewell())[0] == code

    run(scenario, RpcLimits(message_bytes_max=1000, window_bytes=4000))
