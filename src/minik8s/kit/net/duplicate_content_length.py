"""Lets HTTP clients accept responses that contain the same Content-Length several times, as Go's clients do.

Used by `http_client` for all sessions. aiohttp's parser refuses such responses; different lengths remain an error.
"""

import re
from functools import partial
from typing import Any

import aiohttp
from aiohttp.client_proto import ResponseHandler

_LENGTH = re.compile(rb"\r\ncontent-length:[ \t]*([0-9]+)[ \t]*(?=\r\n)", re.IGNORECASE)  # Content-Length: 42


def accept_repeated_lengths(connector: aiohttp.BaseConnector) -> None:
    """Changes how the connections of a connector read responses.

    There is no public way to do so.
    """
    inner: Any = connector
    inner._factory = partial(_LengthMergingProtocol, loop=inner._loop)


def without_repeated_length(data: bytes) -> bytes:
    """Removes equal Content-Length headers except for the first one from the beginning of a response."""
    head, end, body = data.partition(b"\r\n\r\n")
    lengths = _LENGTH.findall(head + b"\r\n") if end else []
    if len(lengths) < 2 or len(set(lengths)) > 1:
        return data

    first = _LENGTH.search(head + b"\r\n")
    assert first
    later_headers = _LENGTH.sub(b"", head[first.end() :] + b"\r\n").removesuffix(b"\r\n")
    return head[: first.end()] + later_headers + end + body


class _LengthMergingProtocol(ResponseHandler):
    """The protocol of a client connection, which corrects the head of each response before it is parsed."""

    def data_received(self, data: bytes) -> None:
        is_head = self._payload is None or self._payload.is_eof()
        if is_head and data.startswith(b"HTTP/1."):
            data = without_repeated_length(data)
        super().data_received(data)
