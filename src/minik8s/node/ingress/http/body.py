"""Streams the body of a request from the client to a backend, within the limits of size and time."""

import asyncio
from collections.abc import AsyncIterator

from minik8s.node.ingress.http.exchange import IncomingRequestBody

PAUSE_S = 60.0  # nginx's client_body_timeout


class RequestBody:
    """The body of a request, read in chunks. If it is incomplete, `error_status` has the HTTP status for the client."""

    def __init__(self, content: IncomingRequestBody, *, size_max: int, pause_s: float | None = PAUSE_S) -> None:
        """`size_max` is in bytes; 0: no limit."""
        self._pause_s = pause_s
        self._content = content
        self._size_max = size_max
        self.has_begun = False
        self.error_status = 0

    async def __aiter__(self) -> AsyncIterator[bytes]:
        """Yields the chunks; once. Raises OSError, or ValueError if the body is too large."""
        self.has_begun = True
        size = 0
        while True:
            try:
                async with asyncio.timeout(self._pause_s):
                    chunk = await self._content.readany()
            except OSError as error:
                self.error_status = 408 if isinstance(error, TimeoutError) else 400
                raise
            if not chunk:
                return
            size += len(chunk)
            if self._size_max and size > self._size_max:
                self.error_status = 413
                raise ValueError("the body is too large")
            yield chunk
