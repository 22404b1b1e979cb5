"""HTTP/2 of clients, frame by frame: what passes, what is refused, and what does no harm."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

import pytest
from h2.settings import SettingCodes

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.header_cache import HeaderDecoder
from minik8s.node.ingress.http.connection import BackendAddress
from minik8s.node.ingress.http.http2.client import Http2Client
from minik8s.node.ingress.http.http2.connection import STREAMS_MAX
from tests.control.apiserver.harness import scenario
from tests.node.ingress.http.http2.peers import GET, POST, Client, block, h2_backend, received
from tests.node.ingress.peers import OK, backend, connection, exchange, forwarding, head, request
from tests.node.ingress.programs import EVERYTHING, IP, program, proxying, saying


@contextlib.asynccontextmanager
async def connected() -> AsyncIterator[Client]:
    async with program("a") as a, proxying(EVERYTHING, web=[a]) as port:
        reader, writer = await asyncio.open_connection(IP, port)
        yield Client(reader, writer)
        writer.close()


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, "200"),
        ({"x-a": "b"}, "200"),
        ({":path": "/?q=é"}, "200"),
        ({":authority": "other"}, "404"),
        ({":authority": "h/../i"}, "400"),
        ({":path": "/../"}, "400"),
        ({":path": "/ HTTP/1.1"}, "reset 1"),
        ({":path": "x\r\ny"}, "reset 1"),
        ({":method": "GET /x"}, "reset 1"),
        ({"x-a": "b\r\nx-c: d"}, "reset 1"),
        ({"x a": "b"}, "reset 1"),
        ({":other": "x"}, "reset 1"),
        ({"X-A": "b"}, "reset 1"),
        ({"transfer-encoding": "chunked"}, "reset 1"),
        ({"x-a": "b" * 70_000}, "reset 1"),
        ({"x-a": "b "}, "200"),
        ({"content-length": "5"}, "reset 1"),
    ],
)
@scenario
async def test_invalid_request_is_rejected_without_breaking_the_http2_connection(fields: dict[str, str], expected: str):
    async with connected() as client:
        client.send(1, GET | fields)
        assert await client.response(1) == expected
        client.send(3, GET)
        assert await client.response(3) == "200"


@pytest.mark.parametrize(("size", "expected"), [(4, "closed 1"), (5, "200"), (6, "closed 1")])
@scenario
async def test_body_that_differs_from_content_length_closes_the_connection(size: int, expected: str):
    async with connected() as client:
        client.send(1, GET | {":method": "POST", "content-length": "5"}, is_last=False)
        client.data(1, bytes(size))
        assert await client.response(1) == expected


@scenario
async def test_streams_beyond_the_limit_are_refused_and_the_others_are_served():
    async with connected() as client:
        for stream_id in range(1, 600, 2):
            client.send(stream_id, POST, is_last=False)
        assert await client.response(2 * STREAMS_MAX + 1) == "reset 7"
        client.data(1, b"x")
        assert await client.response(1) == "200"


@scenario
async def test_even_stream_id_from_a_client_closes_the_connection():
    async with connected() as client:
        client.send(2, GET)
        assert await client.response(2) == "closed 1"


@scenario
async def test_malformed_content_length_is_rejected():
    async with connected() as client:
        client.send(1, GET | {"content-length": "+5"})
        assert await client.response(1) in ("closed 1", "reset 1")  # It depends on the version of h2.


@pytest.mark.parametrize("length", [0, 100], ids=["data beyond a length of 0", "trailers after a short body"])
@scenario
async def test_content_length_mismatch_cannot_smuggle_a_request_to_the_backend(length: int):
    paths = []

    async def handle(reader, writer):
        while True:
            paths.append(path := (await head(reader)).split()[1])
            writer.write(OK)
            await reader.readexactly(length if path == b"/" else 0)

    async with backend(handle) as endpoint, forwarding(endpoint, read_timeout_s=20) as port:
        async with connection(port) as streams:
            client = Client(*streams)
            client.send(1, POST | {"content-length": str(length)}, is_last=False)
            client.data(1, request("GET", "/smuggled"), is_last=False)
            if length:
                client.send(1, {"a": "b"})
            assert await client.response(1) in ("closed 1", "reset 1")
        assert (await exchange(port, request("GET", "/next")))[9:12] == b"200"
    assert [path for path in paths if path != b"/"] == [b"/next"]


@scenario
async def test_expect_100_continue_is_answered_with_100():
    async with connected() as client:
        client.send(1, POST | {"expect": "100-continue"}, is_last=False)
        assert await client.response(1) == "100"
        client.data(1, b"x")
        assert await client.response(1) == "200"


@scenario
async def test_client_pings_and_goaway_do_not_abort_a_running_request():
    async with program("a") as a, forwarding(a) as port, connection(port) as (reader, writer):
        client = Client(reader, writer)
        client.send(1, POST, is_last=False)
        writer.write(
            10 * frames.encode_frame(frames.PING, 0, 0, bytes(8)) + frames.encode_goaway(0, frames.ErrorCode.NO_ERROR)
        )
        client.data(1, b"x")
        assert await client.response(1) == "200"


@scenario
async def test_smaller_hpack_table_size_is_acknowledged_with_a_size_update():
    async with program("a") as a, forwarding(a) as port, connection(port) as (reader, writer):
        writer.write(
            frames.PREFACE
            + frames.encode_settings({1: 0})
            + frames.encode_header_frames(frames.END_STREAM, 1, block(GET))
        )
        first = await anext(payload async for kind, _, _, payload in received(reader) if kind == frames.HEADERS)
    assert first[0] == 0x20  # RFC 7541 §6.3


def response(stream_id: int, **fields: str) -> bytes:
    headers = frames.encode_header_frames(0, stream_id, block({":status": "200", **fields}))
    return headers + frames.encode_frame(frames.DATA, frames.END_STREAM, stream_id, b"ok")


@pytest.mark.parametrize("is_early", [True, False], ids=["before the response", "for the next request"])
@scenario
async def test_goaway_from_a_backend_fails_no_request(is_early: bool):
    def respond(stream_id: int) -> bytes:
        goaway = frames.encode_goaway(1, frames.ErrorCode.NO_ERROR)
        return goaway if stream_id > 1 else (goaway if is_early else b"") + response(1)

    async with h2_backend(respond) as endpoint, forwarding(endpoint, protocol="H2C") as port:
        for _ in range(2):
            assert (await exchange(port, request("POST"))).endswith(b"\r\nok\r\n0\r\n\r\n")


@pytest.mark.parametrize(
    ("respond", "status"),
    [(lambda _: b"", b"504"), (lambda stream_id: response(stream_id, x="a\r\nb: c"), b"502")],
    ids=["silence", "line break"],
)
@scenario
async def test_silent_backend_results_in_504_and_an_invalid_response_in_502(
    respond: Callable[[int], bytes], status: bytes
):
    timeout_s = 0.05 if status == b"504" else 20
    async with h2_backend(respond) as endpoint, forwarding(endpoint, protocol="H2C", read_timeout_s=timeout_s) as port:
        assert (await exchange(port, request()))[9:12] == status


@scenario
async def test_second_backend_connection_is_opened_at_max_concurrent_streams():
    async def handle(reader, writer):
        writer.write(frames.encode_settings({SettingCodes.MAX_CONCURRENT_STREAMS: 1}))
        await reader.read()

    async with backend(handle) as endpoint:
        address = BackendAddress(endpoint.ip, endpoint.port, None, "", None)
        with contextlib.closing(Http2Client()) as client:
            first = asyncio.create_task(client.connect(address, 60))
            while (
                not client.reuse_connection(address) and not first.done()
            ):  # Takes the only stream before `first` resumes.
                await asyncio.sleep(0)
            assert await client.connect(address, 60) is not await first
            assert client.reuse_connection(address) is None


@scenario
async def test_response_without_content_loses_its_length():
    async with (
        saying(b"HTTP/1.1 204 No Content\r\nContent-Length: 4\r\n\r\n") as endpoint,
        forwarding(endpoint) as port,
        connection(port) as (reader, writer),
    ):
        Client(reader, writer).send(1, GET)
        payload = await anext(payload async for kind, _, _, payload in received(reader) if kind == frames.HEADERS)
        assert HeaderDecoder(dict).decode(payload) == {":status": "204"}
