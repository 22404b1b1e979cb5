"""Asks a peer one question, on a connection of its own: for its list of the members, or for the origin of its store.

`store.joining` asks for the members before Raft starts. That question is a handshake with the token ROSTER_QUERY.

`transport` asks each peer for its origin while it has no connection to that peer.
"""

import asyncio
import ssl
from collections.abc import Callable
from typing import cast

import msgspec

from minik8s.kit.crypto.subject import identity_of_peer
from minik8s.kit.process.log import get_logger
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.messages import ROSTER_QUERY, Message, OriginQuery, OriginReply, PeerHandshake, decode_message
from minik8s.store.raft.peer_protocol import LENGTH_BYTES, agreed_protocol, encode_with_length

log = get_logger(__name__)

_Question = Callable[[asyncio.Transport], Message | None]
"""Returns the message to send on a new connection; None if that peer is not to be asked."""


async def query_roster(
    config: RaftConfig, context: ssl.SSLContext | None, *, peer: str, address: tuple[str, int]
) -> Message | None:
    """Return the first message of the peer at `address`; None if it sends none in time."""

    def question(transport: asyncio.Transport) -> Message:
        version = agreed_protocol(config, transport)
        return PeerHandshake(version=version, token=ROSTER_QUERY, sender=config.name, receiver=peer, is_blank=True)

    host, port = address
    try:
        return await _ask(config, context, address, question)
    except (OSError, ValueError, OverflowError) as error:  # Addresses are input from clients.
        log_failure = log.warning if isinstance(error, ssl.SSLError) else log.debug
        log_failure("cannot ask a peer for the members", address=f"{host}:{port}", why=str(error))
        return None


async def query_origin(
    config: RaftConfig, context: ssl.SSLContext | None, *, peer: str, address: tuple[str, int], token: str
) -> str:
    """Return the origin of the store at `address`; "" if it has none, or no acceptable peer answers in time."""

    def question(transport: asyncio.Transport) -> Message | None:
        if config.identity and identity_of_peer(transport).user != peer:
            return None
        return OriginQuery(token)

    try:
        answer = await _ask(config, context, address, question)
    except Exception:  # The address is input from a client. The task that dials it reports the error.
        return ""
    return answer.origin if isinstance(answer, OriginReply) else ""


async def _ask(
    config: RaftConfig, context: ssl.SSLContext | None, address: tuple[str, int], question: _Question
) -> Message | None:
    """Return the answer; None if the peer closes without one. Raises the errors of connecting, and TimeoutError."""
    host, port = address
    query = _Query(question, config.max_frame_bytes)
    try:
        async with asyncio.timeout(config.hello_timeout_s):
            await asyncio.get_running_loop().create_connection(
                lambda: query, host, port, ssl=context, server_hostname=host if context else None
            )
            await query.ended.wait()
    finally:
        query.end()
    return query.answer


class _Query(asyncio.Protocol):
    """A connection that sends the question, and reads one message."""

    def __init__(self, question: _Question, frame_bytes_max: int) -> None:
        self._question = question
        self._frame_bytes_max = frame_bytes_max
        self._transport: asyncio.Transport | None = None
        self._buffer = bytearray()
        self.answer: Message | None = None
        self.ended = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        if message := self._question(self._transport):
            self._transport.write(encode_with_length(message))
        else:
            self.end()

    def data_received(self, data: bytes) -> None:
        if self.ended.is_set():
            return
        self._buffer += data
        frame_bytes = LENGTH_BYTES + int.from_bytes(self._buffer[:LENGTH_BYTES], "little")
        is_incomplete = len(self._buffer) < frame_bytes
        # An oversized frame is not waited for: what has arrived of it is decoded at once.
        if is_incomplete and frame_bytes <= self._frame_bytes_max:
            return
        try:
            self.answer = decode_message(bytes(self._buffer[LENGTH_BYTES:frame_bytes]))
        except msgspec.DecodeError as error:
            log.debug("a peer is no member of this store", why=str(error))
        self.end()

    def connection_lost(self, error: Exception | None) -> None:
        self.ended.set()

    def end(self) -> None:
        self.ended.set()
        if self._transport:
            self._transport.abort()
