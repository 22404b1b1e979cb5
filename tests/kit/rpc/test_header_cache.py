"""Header blocks, whatever the peer's table holds."""

import asyncio

import hpack
import pytest

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.client_connection import ClientConnection
from minik8s.kit.rpc.header_cache import encode_literal_field
from minik8s.kit.rpc.headers import RequestHeaderDecoder, encode_failure_trailers, encode_timeout
from minik8s.kit.rpc.limits import RpcLimits
from minik8s.kit.rpc.status import RpcError, StatusCode
from tests.kit.rpc.peer import run


def test_headers_are_decoded_correctly_as_the_hpack_dynamic_table_changes():
    """The same block means something else once the table has changed."""

    async def scenario(peer, methods):
        for number in range(40):
            stream_id = 2 * number + 1
            # Every third call brings a header of its own, which moves all others in the table.
            more = {"x_request": str(number)} if number % 3 == 0 else {}
            peer.send(peer.headers(stream_id, "Fail" if number % 2 else "Echo", **more), peer.message(stream_id))
            first = await peer.fields(stream_id)
            last = first if "grpc-status" in first else await peer.fields(stream_id)
            assert last["grpc-status"] == ("11" if number % 2 else "0")

    run(scenario)


def test_server_respects_a_smaller_hpack_table_size_of_the_client():
    async def scenario(peer, methods):
        peer.decoder.max_allowed_table_size = 100  # The decoder then fails without an update of the size.
        peer.send(frames.encode_settings({frames.HEADER_TABLE_SIZE: 100}), peer.headers(1), peer.message(1))
        assert (await peer.fields(1))[":status"] == "200"
        assert (await peer.fields(1))["grpc-status"] == "0"

    run(scenario)


def test_error_texts_do_not_pile_up_in_the_cache_of_a_client():
    async def scenario():
        decoder = ClientConnection("server", RpcLimits())._decoder
        for number in range(1000):
            text = f'jobs.batch "job-{number}" not found'
            assert decoder.decode(encode_failure_trailers(RpcError(StatusCode.NOT_FOUND, text))).text == text
        assert len(decoder._remembered) < 200

    asyncio.run(scenario())


@pytest.mark.parametrize("following", [b"", encode_timeout(1)], ids=["last", "not last"])
def test_unique_metadata_is_decoded_as_any_other_and_stays_out_of_the_cache(following):
    encoder, plain, decoder = hpack.Encoder(), RequestHeaderDecoder(), RequestHeaderDecoder("call-id")
    for number in range(300):
        fields = {":method": "POST", ":path": f"/{number // 50}", "content-type": "application/grpc"}
        block = encoder.encode(fields) + encode_literal_field(b"call-id", b"7" * number) + following
        assert decoder.decode(block) == plain.decode(block)
        assert len(decoder._remembered) <= 1


def test_call_with_23_kb_of_metadata_is_served():
    async def scenario(peer, methods):
        peer.send(peer.headers(1, x_token="a" * 3900, **{f"x_{name}": "a" * 3800 for name in "abcde"}))
        peer.send(peer.message(1))
        assert (await peer.fields(1))[":status"] == "200"

    run(scenario)
