"""The interface of the connection between a client and the API server: single requests and watches.

transport_grpc and transport_rest implement it. Within an API server, its handler does.
"""

from collections.abc import AsyncIterator
from typing import Protocol

from minik8s.api.request import Request, Response, WatchEvent

TIMEOUT_S = 65.0
"""How long a request waits for its response. An API server may take 60 s, as for slow webhooks, and then says so."""


class WatchStream(Protocol):
    """The events of one watch. Ends without an error when the server ends the watch. Raises StatusError if it fails."""

    def __aiter__(self) -> AsyncIterator[WatchEvent]: ...

    async def request_progress(self) -> None:
        """Request a BOOKMARK event at the newest revision."""

    async def close(self) -> None:
        """End the watch. Has no effect if it has ended."""


class Transport(Protocol):
    """The interface of a connection to an API server, for single requests and watches."""

    async def call(self, request: Request) -> Response:
        """Send a single request. Raises StatusError; with the reason Timeout, the outcome is unknown."""

    async def watch(self, request: Request) -> WatchStream:
        """Open a watch. Raises StatusError if the server rejects it."""

    async def close(self) -> None:
        """Close all connections."""
