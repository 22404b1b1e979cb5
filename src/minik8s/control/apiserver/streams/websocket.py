"""A client's WebSocket as a ByteStream in which each read returns one message, and each write sends one.

As upstream, a message may have 32 MiB, because clients send whole files at once. There are no pings: the Python client
responds only while it waits for output, and would be disconnected otherwise. TCP keepalive detects lost clients.
"""

import contextlib

from aiohttp import WSMsgType, web

from minik8s.api import errors
from minik8s.kit.net.bytestream import enable_tcp_keepalive

MESSAGE_BYTES_MAX = 32 * 1024 * 1024
_CLOSE_TIMEOUT_S = 2.0  # for the client's close message


class WebSocketStream:
    """The WebSocket connection to one client.

    `open` completes the handshake; before that, an HTTP error can be sent.
    """

    def __init__(self, http: web.Request, subprotocol: str, *, is_text: bool = False) -> None:
        """Raises StatusError BadRequest unless the headers ask properly for a WebSocket."""
        self._socket = web.WebSocketResponse(
            timeout=_CLOSE_TIMEOUT_S,
            protocols=(subprotocol,) if subprotocol else (),
            compress=False,
            max_msg_size=MESSAGE_BYTES_MAX,
            decode_text=False,
        )
        if not self._socket.can_prepare(http):
            raise errors.bad_request("the request is not a WebSocket handshake of version 13")
        self._http = http
        self._message_type = WSMsgType.TEXT if is_text else WSMsgType.BINARY

    @property
    def answer(self) -> web.StreamResponse:
        """What the handler returns. aiohttp cannot finish a WebSocket whose client has left before the handshake."""
        return self._socket if self._socket.prepared else web.Response()

    async def open(self) -> None:
        """Sends 101 Switching Protocols. If the client has disconnected, later reads and writes fail."""
        with contextlib.suppress(ConnectionError):
            await self._socket.prepare(self._http)
        if self._http.transport:
            enable_tcp_keepalive(self._http.transport)

    async def read(self) -> bytes:
        """Returns the next non-empty message; b"" if the client closed the connection or violated the protocol."""
        while self._socket.prepared:
            message = await self._socket.receive()
            if message.type not in (WSMsgType.BINARY, WSMsgType.TEXT):
                return b""
            if message.data:
                return bytes(message.data)
        return b""

    async def write(self, data: bytes) -> None:
        """Sends one message. Waits while the client reads slowly. Raises OSError."""
        if not self._socket.prepared:
            raise ConnectionResetError("the client has disconnected")
        await self._socket.send_frame(data, self._message_type)

    async def close(self) -> None:
        """Closes the connection, and waits briefly for the client to do the same. May be called again."""
        if self._socket.prepared:
            await self._socket.close()
