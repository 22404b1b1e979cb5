"""Undoes the `Content-Encoding: gzip` with which some proxies in front of registries answer, although nobody asked."""

import zlib
from collections.abc import AsyncIterator

import aiohttp

CHUNK_BYTES = 256 * 1024


def is_gzip(response: aiohttp.ClientResponse) -> bool:
    """Returns whether the response says that its body is compressed."""
    return response.headers.get("Content-Encoding", "").lower() in ("gzip", "x-gzip")


async def decompressed_chunks(response: aiohttp.ClientResponse) -> AsyncIterator[bytes]:
    """Yields the body in chunks of a limited size. Raises ClientError, also if the data is damaged."""
    decompressor = zlib.decompressobj(16 + zlib.MAX_WBITS)
    async for received in response.content.iter_chunked(CHUNK_BYTES):
        try:
            chunk = decompressor.decompress(received, CHUNK_BYTES)
            while chunk:
                yield chunk
                chunk = decompressor.decompress(decompressor.unconsumed_tail, CHUNK_BYTES)
        except zlib.error as error:
            raise aiohttp.ClientPayloadError(f"gzip: {error}") from error
        if decompressor.eof:
            return


async def read_document(response: aiohttp.ClientResponse, size_bytes_max: int) -> bytes | None:
    """Returns the whole body, decompressed; None if it is larger than the limit. Raises ClientError."""
    body = bytearray()
    async for chunk in decompressed_chunks(response) if is_gzip(response) else response.content.iter_any():
        body += chunk
        if len(body) > size_bytes_max:
            return None
    return bytes(body)
