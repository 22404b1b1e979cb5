"""Limits the memory that the headers of HTTP requests take, before anything is known about their clients.

aiohttp limits each header, and their number, but not their sum.
"""

import asyncio
from typing import Any, cast

from aiohttp import EMPTY_PAYLOAD, StreamReader, web

from minik8s.control.apiserver.request.memory_budget import MemoryBudget, Reservation

HEADER_BYTES_MAX = 1024 * 1024  # as upstream: of all headers and the request line, which may have a script for exec
_HEADER_COPIES = 3  # aiohttp keeps the bytes and the text
_UNSENT_BYTES_MAX = 64 * 1024  # With more in the buffer of TLS, a response waits for its client.
_TOO_LARGE = b"431 Request Header Fields Too Large"
_NO_MEMORY = b"429 Too Many Requests\r\nRetry-After: 1"


class HeaderLimitingProtocol(web.RequestHandler):
    """aiohttp's protocol for one connection, which it closes if headers are too large, or do not fit the budget."""

    def __init__(self, server: web.Server, budget: MemoryBudget, **options: Any) -> None:
        loop = asyncio.get_running_loop()
        super().__init__(server, loop=loop, max_line_size=HEADER_BYTES_MAX, max_field_size=HEADER_BYTES_MAX, **options)
        self._memory = Reservation(budget, self.abort)
        self._last_body: StreamReader = EMPTY_PAYLOAD
        # The bytes of a read in which a request begins or its headers end are not counted.
        self._header_bytes = 0  # of the request that is arriving
        self.last_header_bytes = 0  # of the one before it
        self._queued_header_bytes = 0  # of those that wait behind another one (pipelining)

    def abort(self) -> None:
        """Closes the connection, and drops what its client has not read."""
        if self.transport:
            self.transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        super().connection_made(transport)
        cast(asyncio.Transport, transport).set_write_buffer_limits(_UNSENT_BYTES_MAX)

    def connection_lost(self, exc: BaseException | None) -> None:
        self._memory.release()
        super().connection_lost(exc)

    def data_received(self, data: bytes) -> None:
        is_header = self._last_body.is_eof() and not self._upgraded and self._payload_parser is None
        request_count = self._request_count
        super().data_received(data)
        if self._request_count != request_count:
            _, self._last_body = self._messages[-1]
            is_queued = self._request_in_progress or len(self._messages) > 1
            self._queued_header_bytes = self._queued_header_bytes + self._header_bytes if is_queued else 0
            self.last_header_bytes = self._header_bytes
            self._header_bytes = 0
        elif is_header:
            self._header_bytes += len(data)

        if self._header_bytes > HEADER_BYTES_MAX:
            self._refuse(_TOO_LARGE)
        elif not self._memory.try_hold("headers", _HEADER_COPIES * (self._header_bytes + self._queued_header_bytes)):
            self._refuse(_NO_MEMORY)

    def _refuse(self, status: bytes) -> None:
        self._header_bytes = 0
        if self.transport and not self._request_in_progress and not self._messages:
            self.transport.write(b"HTTP/1.1 %b\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % status)
            self._parser = None  # It has the headers so far, and closing TLS can take half a minute.
            self._memory.release()
            self.force_close()
        else:
            self.abort()
