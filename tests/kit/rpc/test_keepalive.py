"""Pings, silence and floods."""

import asyncio
import contextlib

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.limits import RpcLimits
from tests.kit.rpc.peer import PING, Peer, run, serving


def test_ping_is_acknowledged_and_a_ping_flood_gets_goaway_too_many_pings():
    async def scenario(peer, methods):
        peer.send(PING)
        assert (await peer.read(frames.PING)).payload == b"12345678"
        peer.send(PING * 5)
        assert await peer.farewell() == ("ENHANCE_YOUR_CALM", "too_many_pings")

    run(scenario)


def test_pings_between_responses_do_not_count_as_too_many_pings():
    async def scenario(peer, methods):
        for number in range(10):
            stream_id = 2 * number + 1
            peer.send(PING, peer.headers(stream_id), peer.message(stream_id))
            await peer.read(frames.PING)
            await peer.read(frames.DATA)

    run(scenario)


def test_silent_client_is_pinged_and_then_disconnected():
    async def scenario(peer, methods):
        assert (await peer.read(frames.PING)).flags == 0
        async with asyncio.timeout(120):
            await peer.reader.read()

    run(scenario, RpcLimits(keepalive_s=0.05, keepalive_timeout_s=0.05))


def test_client_without_a_preface_is_disconnected():
    async def main() -> None:
        async with serving(RpcLimits(preface_timeout_s=0.05)) as (_, _, port):
            peer = await Peer.connect(port, first=b"PRI")
            async with asyncio.timeout(120):
                with contextlib.suppress(ConnectionResetError):  # on a machine too busy to read these bytes in time
                    assert await peer.reader.read() == b""

    asyncio.run(main())
