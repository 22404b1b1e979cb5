"""What headers say of a call and of its end."""

import pytest

from minik8s.kit.rpc import frames
from tests.kit.rpc.peer import run


@pytest.mark.parametrize(
    ("method", "data", "expected"),
    [
        ("Fail", "50 % größer".encode(), ("11", "50 %25 gr%C3%B6%C3%9Fer")),
        ("Break", b"x", ("13", "internal error in /test.Service/Break")),
        ("Nothing", b"x", ("12", "unknown method /test.Service/Nothing")),
    ],
)
def test_failed_call_gets_a_trailers_only_response_with_grpc_status(method, data, expected):
    async def scenario(peer, methods):
        peer.send(peer.headers(1, method), peer.message(1, data))
        fields = await peer.fields(1)
        assert (fields["grpc-status"], fields["grpc-message"]) == expected
        peer.send(peer.headers(3), peer.message(3))  # and the connection goes on
        assert (await peer.read(frames.DATA)).payload[5:] == b"hello"

    run(scenario)


@pytest.mark.parametrize(
    ("more", "status"), [({"verb": "GET"}, "405"), ({"content_type": "text/plain"}, "415")], ids=["GET", "text"]
)
def test_non_grpc_request_gets_an_http_status(more, status):
    async def scenario(peer, methods):
        peer.send(peer.headers(1, flags=frames.END_STREAM, **more))
        assert (await peer.fields(1))[":status"] == status

    run(scenario)
