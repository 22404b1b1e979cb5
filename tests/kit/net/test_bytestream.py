"""Streams of bytes whose other end is gone without a word."""

import asyncio
import socket

import pytest
import uvloop

from minik8s.kit.net.bytestream import SocketStream, half_close, write_and_drain


def test_tcp_keepalive_detects_a_silent_peer():
    async def main():
        accepted = asyncio.get_running_loop().create_future()
        server = await asyncio.start_server(lambda *ends: accepted.set_result(ends), "127.0.0.1", 0)
        async with server:
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            connection = writer.get_extra_info("socket")
            stream = SocketStream(reader, writer)
            probes, interval_s = (
                connection.getsockopt(socket.IPPROTO_TCP, option)
                for option in (socket.TCP_KEEPCNT, socket.TCP_KEEPINTVL)
            )
            silence_s = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE)
            assert connection.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
            assert silence_s + probes * interval_s == 60
            (await accepted)[1].close()
            await stream.close()

    asyncio.run(main())


def test_write_after_the_connection_is_aborted_raises_connection_reset():
    async def main():
        (_, writer), (peer, other) = [await asyncio.open_connection(sock=end) for end in socket.socketpair()]
        assert half_close(writer)
        assert await peer.read() == b""
        writer.transport.abort()
        await asyncio.sleep(0)
        with pytest.raises(ConnectionResetError):
            half_close(writer)
        with pytest.raises(ConnectionResetError):
            await write_and_drain(writer, b"late")
        other.close()

    uvloop.run(main())
