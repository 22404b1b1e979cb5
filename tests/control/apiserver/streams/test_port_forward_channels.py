"""port-forward through the apiserver: by channels, and by SPDY in a WebSocket."""

import asyncio

import aiohttp
import pytest

from minik8s.kit.spdy.connection import SpdyConnection
from tests.control.apiserver.harness import scenario
from tests.control.apiserver.streams.node import PODS, V4, stage

pytestmark = pytest.mark.long
PATH = f"{PODS}/p/portforward"


@scenario
async def test_websocket_port_forward_has_a_data_and_an_error_channel_per_port(world):
    async with stage(world) as n1:
        async with n1.session.ws_connect(PATH, protocols=[V4], params={"ports": "8080,1"}) as socket:
            heads = [await socket.receive_bytes() for _ in range(4)]
            assert sorted(heads) == [b"\x00\x90\x1f", b"\x01\x90\x1f", b"\x02\x01\x00", b"\x03\x01\x00"]
            assert {await socket.receive_bytes() for _ in range(2)} == {b"\x008080:", b"\x03connection refused"}
            await socket.send_bytes(b"\x02nobody there")
            await socket.send_bytes(b"\x09no such channel")
            await socket.send_bytes(b"\x00bye")
            assert [message.data async for message in socket] == [b"\x00bye"]
        assert n1.asked == [("/portForward/default/p?port=8080&port=1", ["portforward.k8s.io"])]
        for ports, why in (({}, 'query parameter "ports" is required'), ({"ports": "0"}, 'port "0" must be between')):
            with pytest.raises(aiohttp.WSServerHandshakeError) as caught:
                await n1.session.ws_connect(PATH, protocols=[V4], params=ports)
            assert caught.value.status == 400, why


class Tunnel:
    """A WebSocket of the client's as a ByteStream."""

    def __init__(self, socket):
        self._socket = socket

    async def read(self):
        message = await self._socket.receive()
        return message.data if message.type is aiohttp.WSMsgType.BINARY else b""

    async def write(self, data):
        await self._socket.send_bytes(data)

    async def close(self):
        await self._socket.close()


@scenario
async def test_port_forward_tunnels_spdy_over_websocket(world):
    async with stage(world) as n1:
        socket = await n1.session.ws_connect(PATH, protocols=["SPDY/3.1+portforward.k8s.io", V4])
        assert socket.protocol == "SPDY/3.1+portforward.k8s.io"
        connection = SpdyConnection(Tunnel(socket), is_client=True)
        async with asyncio.TaskGroup() as group:
            group.create_task(connection.run())
            for number in ("1", "2"):
                headers = {"port": "80", "requestid": number}
                await (await connection.open_stream({"streamtype": "error", **headers})).half_close()
                data = await connection.open_stream({"streamtype": "data", **headers})
                await data.write(b"x" * 100_000 + b"bye")
                received = b""
                while chunk := await data.read():
                    received += chunk
                assert received == b"80:" + b"x" * 100_000 + b"bye"
            connection.close()
