"""A ByteStream in memory, in pairs: what one end writes the other reads, in pieces of a chosen size."""

import asyncio
from contextlib import asynccontextmanager

from minik8s.kit.spdy.connection import SpdyConnection


class Pipe:
    """One end. At most `room_bytes` lie unread between the two; then `write` waits."""

    def __init__(self, piece_bytes: int = 1 << 20, room_bytes: int = 1 << 16) -> None:
        self.peer: Pipe
        self._piece_bytes = piece_bytes
        self._room_bytes = room_bytes
        self._buffer = bytearray()
        self._is_ended = False
        self._changed = asyncio.Condition()

    async def read(self) -> bytes:
        async with self._changed:
            await self._changed.wait_for(lambda: self._buffer or self._is_ended)
            data = bytes(self._buffer[: self._piece_bytes])
            del self._buffer[: self._piece_bytes]
            self._changed.notify_all()
            return data

    async def write(self, data: bytes) -> None:
        peer = self.peer
        async with peer._changed:
            if peer._is_ended:
                raise BrokenPipeError("the other end is closed")
            peer._buffer += data
            peer._changed.notify_all()
            await peer._changed.wait_for(lambda: len(peer._buffer) < self._room_bytes or peer._is_ended)

    async def close(self) -> None:
        for end in (self, self.peer):
            async with end._changed:
                end._is_ended = True
                end._changed.notify_all()


def pipe(**options) -> tuple[Pipe, Pipe]:
    """Both ends."""
    one, other = Pipe(**options), Pipe(**options)
    one.peer, other.peer = other, one
    return one, other


@asynccontextmanager
async def connected(*, client_limits=None, server_limits=None, **options):
    """(client, server): two connections that run, until the block ends."""
    ends = pipe(**options)
    client = SpdyConnection(ends[0], is_client=True, limits=client_limits)
    server = SpdyConnection(ends[1], is_client=False, limits=server_limits)
    async with asyncio.timeout(120), asyncio.TaskGroup() as group:
        group.create_task(client.run())
        group.create_task(server.run())
        yield client, server
        client.close()
        server.close()


async def read_all(stream) -> bytes:
    """Everything to the end."""
    chunks = []
    while data := await stream.read():
        chunks.append(data)
    return b"".join(chunks)
