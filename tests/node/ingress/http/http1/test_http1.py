"""HTTP/1 in both directions, byte by byte: reuse of connections, sizes, interim responses, and peers that stall."""

import asyncio
import socket

import pytest
import uvloop

from minik8s.node.endpoints.slices import ServiceEndpoint
from tests.control.apiserver.harness import scenario
from tests.node.ingress.peers import IP, OK, backend, connection, exchange, forwarding, head, request

CHUNKED = "Transfer-Encoding: chunked"
SIZES = [size + step for size in (1, 16 << 10, 64 << 10, 256 << 10, 512 << 10) for step in (-1, 0, 1)]


def test_backend_connection_is_reused_after_a_response_body_of_any_size():
    connections = []

    async def handle(reader, writer):
        connections.append(writer)
        while True:
            size = int((await head(reader)).split()[1][1:])
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%b" % (size, bytes(size)))

    async def run() -> None:
        async with backend(handle) as endpoint, forwarding(endpoint, read_timeout_s=20) as port:
            for size in [*SIZES, *range(270_000, 500_000, 10_000)]:
                response = await exchange(port, request("GET", f"/{size}"))
                assert (response[9:12], len(response.partition(b"\r\n\r\n")[2])) == (b"200", size)

    uvloop.run(run())  # Unlike asyncio's loop, it reads several times before a task gets its turn.
    assert len(connections) == 1


@scenario
async def test_pipelined_requests_are_answered_in_order():
    async def handle(reader, writer):
        while True:
            path = (await head(reader)).split()[1]
            await reader.readexactly(3 if path == b"/b" else 0)
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n" + path)

    first = b"GET /a HTTP/1.1\r\nHost: h\r\n\r\nPUT /b HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nxyz\r\n"
    async with backend(handle) as endpoint, forwarding(endpoint) as port:
        responses = await exchange(port, first + request("GET", "/c"))
    assert [part[:2] for part in responses.split(b"\r\n\r\n")[1:]] == [b"/a", b"/b", b"/c"]


@pytest.mark.parametrize(
    "first",
    [
        OK + b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nwrong",
        OK.replace(b"OK\r\n", b"OK\r\nConnection: x\r\nConnection: y, Close\r\n"),
    ],
    ids=["more than a response", "close"],
)
@scenario
async def test_backend_connection_is_not_reused_after_extra_bytes_or_connection_close(first: bytes):
    responses = [OK, first]

    async def handle(reader, writer):
        await head(reader)
        writer.write(responses.pop())
        await head(reader)

    async with backend(handle) as endpoint, forwarding(endpoint) as port:
        for _ in range(2):
            assert (await exchange(port, request("POST"))).endswith(b"\r\n\r\nok")


@pytest.mark.parametrize(("method", "status"), [("GET", b"200"), ("POST", b"502")])
@scenario
async def test_only_idempotent_requests_are_retried_when_a_reused_backend_connection_closes(method: str, status: bytes):
    async def handle(reader, writer):
        await head(reader)
        writer.write(OK)
        await head(reader)

    async with backend(handle) as endpoint, forwarding(endpoint) as port:
        await exchange(port, request())
        assert (await exchange(port, request(method)))[9:12] == status


@scenario
async def test_connect_timeout_fails_over_to_the_next_endpoint():
    async def handle(reader, writer):
        while await head(reader):
            writer.write(OK)

    with socket.create_server((IP, 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        silent = ServiceEndpoint(*full.getsockname())
        async with backend(handle) as endpoint, forwarding(endpoint, silent, endpoint, connect_timeout_s=0.5) as port:
            assert [(await exchange(port, request("POST")))[9:12] for _ in range(3)] == [b"200"] * 3


@scenario
async def test_the_read_timeout_begins_after_the_upload():
    arrived = asyncio.Event()

    async def handle(reader, writer):
        await head(reader)
        await reader.readexactly(2)
        arrived.set()
        await reader.read()

    async with backend(handle) as endpoint, forwarding(endpoint, read_timeout_s=0.05) as port:
        async with connection(port) as (reader, writer):
            writer.write(request("PUT", "/", "Content-Length: 2") + b"x")
            await asyncio.sleep(0.2)
            writer.write(b"y")
            assert (await head(reader))[9:12] == b"504"
        async with asyncio.timeout(20):
            await arrived.wait()


@scenario
async def test_a_backend_that_does_not_read_the_body_times_out():
    async with (
        backend(lambda *_: asyncio.Event().wait()) as endpoint,
        forwarding(endpoint, read_timeout_s=0.1) as port,
        connection(port) as (reader, writer),
    ):
        writer.write(request("PUT", "/", f"Content-Length: {1 << 30}") + bytes(24 << 20))
        assert (await head(reader))[9:12] == b"504"


@scenario
async def test_early_hints_are_forwarded_and_head_responses_get_no_added_content_length():
    async def handle(reader, writer):
        await head(reader)
        writer.write(b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\n\r\n")

    async with backend(handle) as endpoint, forwarding(endpoint) as port:
        hints, final, rest = (await exchange(port, request("HEAD"))).split(b"\r\n\r\n")
        assert (hints, rest) == (b"HTTP/1.1 103 Early Hints\r\nLink: </a>", b"")
        assert final.startswith(b"HTTP/1.1 200") and b"Content-Length" not in final
        assert (await exchange(port, b"GET / HTTP/1.0\r\nHost: h\r\n\r\n"))[9:12] == b"200"


@scenario
async def test_expect_100_continue_is_answered_with_100():
    async def handle(reader, writer):
        await head(reader)
        await reader.readexactly(1)
        writer.write(OK)

    async with backend(handle) as endpoint, forwarding(endpoint) as port, connection(port) as (reader, writer):
        writer.write(request("PUT", "/", "Content-Length: 1", "Expect: 100-continue"))
        assert await head(reader) == b"HTTP/1.1 100 Continue\r\n\r\n"
        writer.write(b"x")
        assert (await reader.read()).endswith(b"ok")


@pytest.mark.parametrize("begun", [b"", b"HTTP/1.1 200 OK\r\n\r\npart"], ids=["before", "within the response"])
@scenario
async def test_client_disconnect_closes_the_backend_connection(begun: bytes):
    asked, ended = asyncio.Event(), asyncio.Event()

    async def handle(reader, writer):
        await head(reader)
        writer.write(begun)
        asked.set()
        try:
            await reader.read()
        finally:
            ended.set()

    async with backend(handle) as endpoint, forwarding(endpoint, read_timeout_s=0) as port:
        async with connection(port) as (reader, writer):
            writer.write(request())
            await (head(reader) if begun else asked.wait())
        await ended.wait()


BLANKS = b" " * 300


@pytest.mark.parametrize(
    ("sent", "response", "status"),
    [
        (request("GET", "/", f"X:{BLANKS.decode()}a"), OK, b"400"),
        (request("PUT", "/", CHUNKED) + b"1;" + BLANKS + b"\r\nx\r\n0\r\n\r\n", OK, b"400"),
        (request("PUT", "/", CHUNKED) + b"1\r\nx\r\n0\r\nX:" + b"\r\n " * 300 + b"a\r\n\r\n", OK, b"400"),
        (request("PUT", "/", CHUNKED) + b"12c\r\n" + BLANKS + b"\r\n0\r\n\r\n", OK, b"200"),
        (request("PUT", "/", CHUNKED) + b"1\r\nxy\r\n0\r\n\r\n", OK, b"400"),
        (request("CONNECT"), OK, b"400"),
        (b"\x16\x03\x01", OK, b"400"),
        (request(), OK.replace(b": 2", b":" + BLANKS + b"2"), b"502"),
        (request(), OK.replace(b"OK\r\n", b"OK\r\n%b\r\n" % CHUNKED.encode()), b"502"),
        (request(), b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\n", b"502"),
    ],
    ids=range(10),
)
@scenario
async def test_malformed_messages_and_long_whitespace_runs_are_rejected(sent: bytes, response: bytes, status: bytes):
    async def handle(reader, writer):
        if CHUNKED.encode() in await head(reader):
            await reader.readuntil(b"0\r\n\r\n")
        writer.write(response)

    async with backend(handle) as endpoint, forwarding(endpoint) as port:
        assert (await exchange(port, sent))[9:12] == status


@scenario
async def test_upgraded_connection_relays_all_bytes_including_early_data():
    received = asyncio.get_running_loop().create_future()

    async def handle(reader, writer):
        await head(reader)
        writer.write(b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\nConnection: upgrade\r\n\r\nhello")
        received.set_result(await reader.read())

    async with backend(handle) as endpoint, forwarding(endpoint) as port, connection(port) as (reader, writer):
        writer.write(b"GET / HTTP/1.1\r\nHost: h\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\nearly")
        assert b"\r\nUpgrade: x\r\n" in await head(reader)
        assert await reader.readexactly(5) == b"hello"
        writer.write(bytes(1 << 20))
        writer.write_eof()
        assert await received == b"early" + bytes(1 << 20)


@scenario
async def test_the_response_to_a_refused_upgrade_is_complete():
    async def handle(reader, writer):
        await head(reader)
        writer.write(b"HTTP/1.1 403 Forbidden\r\nContent-Length: 100000\r\n\r\n" + bytes(100_000))

    async with backend(handle) as endpoint, forwarding(endpoint) as port:
        response = await exchange(port, request("GET", "/", "Connection: upgrade", "Upgrade: x"))
    assert response.endswith(b"\r\n\r\n" + bytes(100_000))


@pytest.mark.parametrize("loop_factory", [uvloop.new_event_loop, asyncio.new_event_loop])
@pytest.mark.parametrize("length", [b"Content-Length: 2\r\n", b""], ids=["with a length", "until the close"])
def test_response_to_an_upload_that_the_backend_does_not_read_reaches_the_client(loop_factory, length: bytes):
    async def main():
        loop = asyncio.get_running_loop()
        with socket.create_server((IP, 0)) as listener:
            listener.setblocking(False)
            async with (
                forwarding(ServiceEndpoint(*listener.getsockname())) as port,
                connection(port) as (reader, writer),
            ):
                writer.write(request("PUT", "/", f"Content-Length: {64 << 20}") + bytes(32 << 20))
                server, _ = await loop.sock_accept(listener)
                with server:
                    await loop.sock_recv(server, 100)
                    server.send(b"HTTP/1.0 401 Unauthorized\r\n%b\r\nno" % length)
                    server.shutdown(socket.SHUT_WR)
                assert (await head(reader))[9:12] == b"401"
                assert await reader.read() == (b"no" if length else b"2\r\nno\r\n0\r\n\r\n")

    with asyncio.Runner(loop_factory=loop_factory) as runner:
        runner.run(main())


@scenario
async def test_bytes_of_a_target_that_are_not_ascii_are_escaped():
    heads = []

    async def handle(reader, writer):
        heads.append(await head(reader))
        writer.write(OK)

    async with backend(handle) as endpoint, forwarding(endpoint) as port:
        assert (await exchange(port, request("GET", "/é?q=é")))[9:12] == b"200"
    assert heads[0].startswith(b"GET /%C3%A9?q=%C3%A9 HTTP/1.1\r\n")


@scenario
async def test_refusal_quotes_an_invalid_line_as_text():
    async with forwarding() as port:
        response = await exchange(port, request("GET", "/a b"))
    assert response.endswith(b"illegal request line: 'GET /a b HTTP/1.1'\n")
