"""Responses with the same Content-Length several times, as some servers send them."""

import asyncio

import aiohttp
import pytest

from minik8s.kit.net.duplicate_content_length import without_repeated_length
from minik8s.kit.net.http_client import open_session

START = b"HTTP/1.1 200 OK\r\n"


@pytest.mark.parametrize(
    ("heads", "kept"),
    [
        (b"Content-Length: 2\r\nContent-Length: 2\r\n", b"Content-Length: 2\r\n"),
        (b"Content-Length: 2\r\nC: d\r\ncontent-length:2 \r\nE: f\r\n", b"Content-Length: 2\r\nC: d\r\nE: f\r\n"),
        (b"Content-Length: 2\r\nContent-Length: 3\r\n", None),
        (b"Content-Length: 2\r\nX-Content-Length: 2\r\n", None),
        (b"", None),
    ],
)  # fmt: skip
def test_identical_content_length_headers_are_merged_into_one(heads, kept):
    body = b"\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\n"
    assert without_repeated_length(START + heads + body) == START + (heads if kept is None else kept) + body


def test_client_reads_consecutive_responses_with_duplicate_content_length():
    async def serve(reader, writer):
        while await reader.readline():
            await reader.readuntil(b"\r\n\r\n")
            writer.write(START + b"Content-Length: 2\r\nContent-Length: 2\r\n\r\nok")

    async def main():
        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        port = server.sockets[0].getsockname()[1]
        async with server, open_session(aiohttp.TCPConnector(limit=1)) as session:
            for _ in range(3):
                async with session.get(f"http://127.0.0.1:{port}/") as response:
                    assert await response.text() == "ok"

    asyncio.run(main())
