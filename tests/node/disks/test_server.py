"""Sockets of drivers: the one who listens last is found, whatever becomes of others."""

import asyncio

from minik8s.client.csi_connection import CsiConnection
from minik8s.node.disks.identity import IdentityService
from minik8s.node.disks.server import serving
from minik8s.wire.csi import csi_pb2 as csi


def test_stopping_an_old_csi_server_keeps_the_socket_of_its_successor(tmp_path):
    socket, services = tmp_path / "plugins/disks.sock", {"csi.v1.Identity": IdentityService()}

    async def main():
        first = serving(socket, services)
        await first.__aenter__()
        async with serving(socket, services):
            await first.__aexit__(None, None, None)
            plugin = CsiConnection(str(socket))
            assert (await plugin.call(csi.ProbeRequest(), timeout_s=60)).ready.value
            assert (socket.stat().st_mode & 0o777, [*socket.parent.iterdir()]) == (0o600, [socket])
            await plugin.close()
        assert [*socket.parent.iterdir()] == []

    asyncio.run(main())
