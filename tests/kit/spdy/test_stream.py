"""What the two ends of a stream learn of its end."""

import asyncio

import pytest

from minik8s.kit.spdy.stream import StreamReset
from tests.kit.spdy.link import connected, read_all


def test_stream_reset_is_reported_to_reader_and_writer():
    async def main():
        async with connected() as (client, server):
            stream = await client.open_stream({})
            taken = await server.accept_stream()
            await stream.write(b"last words")
            await stream.reset()
            assert await taken.read() == b"last words"
            with pytest.raises(StreamReset):
                await taken.read()
            with pytest.raises(StreamReset):
                await taken.write(b"too late")

    asyncio.run(main())


def test_write_to_a_closed_stream_raises():
    async def main():
        async with connected() as (client, server):
            stream = await client.open_stream({})
            left = await server.accept_stream()
            await left.write(b"goodbye")
            await left.half_close()
            await left.reset()
            async with asyncio.timeout(120):
                with pytest.raises(StreamReset):
                    await stream.write(b"x" * 1_000_000)
            assert await read_all(stream) == b"goodbye"

    asyncio.run(main())


def test_connection_close_delivers_finished_streams_and_resets_open_streams():
    async def main():
        async with connected() as (client, server):
            finished, open_ = await client.open_stream({}), await client.open_stream({})
            taken = [await server.accept_stream(), await server.accept_stream()]
            await finished.write(b"x" * 100_000)
            await finished.half_close()
            client.close()
            assert len(await read_all(taken[0])) == 100_000
            with pytest.raises(StreamReset):
                await taken[1].read()
            with pytest.raises(StreamReset):
                await open_.read()
            await taken[0].half_close()
            assert await server.accept_stream() is None
            with pytest.raises(ConnectionError):
                await client.open_stream({})

    asyncio.run(main())
