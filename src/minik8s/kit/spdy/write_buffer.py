"""The write buffer of a SPDY connection. Writes one batch of frames at a time."""

import asyncio

from minik8s.kit.net.bytestream import ByteStream

_ROOM_BYTES = 256 * 1024


class SpdyWriteBuffer:
    """Sends the frames of one SPDY connection in the order of the calls."""

    def __init__(self, link: ByteStream) -> None:
        self.unsent_bytes = 0
        self._link = link
        self._gathered: list[bytes] = []
        self._wake = asyncio.Event()
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._is_ended = False

    def put(self, frame: bytes) -> None:
        """Queues a frame without waiting, for frames whose number is limited otherwise. Does nothing after the end."""
        if self._is_ended:
            return
        self._gathered.append(frame)
        self.unsent_bytes += len(frame)
        self._wake.set()
        if self.unsent_bytes >= _ROOM_BYTES:
            self._has_room.clear()

    async def wait_until_writable(self) -> None:
        """Waits until there is room for more data. Raises ConnectionError if the connection is closed.

        Call `put` directly afterwards: other tasks that were waiting check again for room.
        """
        while not self._has_room.is_set():
            await self._has_room.wait()
        if self._is_ended:
            raise ConnectionResetError("the connection is closed")

    def end(self) -> None:
        """Accepts no more frames. `run` sends the remaining ones and ends."""
        self._is_ended = True
        self._wake.set()
        self._has_room.set()

    async def run(self) -> None:
        """Sends frames until `end` is called or the link breaks. The reader of the link reports the error."""
        try:
            while self._gathered or not self._is_ended:
                await self._wake.wait()
                data = b"".join(self._gathered)
                self._gathered.clear()
                if not self._is_ended:
                    self._wake.clear()
                await self._link.write(data)
                self.unsent_bytes -= len(data)
                if self.unsent_bytes < _ROOM_BYTES:
                    self._has_room.set()
        except OSError:
            self._gathered.clear()
            self.end()
