"""Messages that are bad, too large or never whole."""

import pytest

from minik8s.kit.rpc import frames
from tests.kit.rpc.peer import SMALL, run


@pytest.mark.parametrize(
    ("data", "status", "text"),
    [
        (b"\x01\x00\x00\x00\x00", "12", 'grpc: Decompressor is not installed for grpc-encoding "gzip"'),
        (b"\x00\x7f\xff\xff\xff", "8", "grpc: received message larger than max (2147483647 vs. 1000)"),
        (b"\x00\x00\x00", "13", "grpc: a unary call has one request message"),
        (b"", "13", "grpc: a unary call has one request message"),
        (b"\x00\x00\x00\x00\x01a\x00\x00\x00\x00\x01b", "13", "grpc: a unary call has one request message"),
    ],
    ids=["compressed", "too large", "cut short", "nothing", "two"],
)
def test_invalid_grpc_message_fails_its_call_but_not_the_connection(data, status, text):
    async def scenario(peer, methods):
        peer.send(peer.headers(1, grpc_encoding="gzip"), frames.encode_frame(frames.DATA, frames.END_STREAM, 1, data))
        fields = await peer.fields(1)
        assert (fields["grpc-status"], fields["grpc-message"]) == (status, text)
        peer.send(peer.headers(3), peer.message(3))
        assert (await peer.read(frames.DATA)).payload[5:] == b"hello"

    run(scenario, SMALL)


def test_too_many_bytes_of_incomplete_requests_close_the_connection():
    async def scenario(peer, methods):
        for stream_id in (1, 3, 5):
            begun = b"\x00\x00\x00\x03\x00" + b"x" * 700
            peer.send(peer.headers(stream_id), frames.encode_frame(frames.DATA, 0, stream_id, begun))
        assert await peer.farewell() == ("ENHANCE_YOUR_CALM", "incomplete requests are too large")

    run(scenario, SMALL)


def test_too_many_bytes_of_unread_messages_close_the_connection():
    async def scenario(peer, methods):
        peer.send(peer.headers(1), *[peer.message(1, b"x" * 900, flags=0)] * 2)
        assert await peer.farewell() == ("ENHANCE_YOUR_CALM", "incomplete requests are too large")

    run(scenario, SMALL)
