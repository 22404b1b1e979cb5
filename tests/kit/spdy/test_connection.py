"""Two ends of a SPDY connection, and peers that are neither polite nor ours."""

import asyncio

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.kit.spdy import frames, headers
from minik8s.kit.spdy.connection import SpdyConnection
from minik8s.kit.spdy.frames import ControlFrame
from minik8s.kit.spdy.limits import SpdyLimits
from minik8s.kit.spdy.stream import StreamReset
from tests.kit.spdy.link import connected, pipe, read_all


async def echo_stream(stream) -> None:
    while data := await stream.read():
        await stream.write(data)
    await stream.half_close()


async def echo(connection: SpdyConnection) -> None:
    """Give every stream back what it brings."""
    async with asyncio.TaskGroup() as group:
        while stream := await connection.accept_stream():
            group.create_task(echo_stream(stream))


@pytest.mark.parametrize("piece_bytes", [1, 7, 100_000])
def test_streams_are_multiplexed_and_finish_independently(piece_bytes):
    async def main():
        async with connected(piece_bytes=piece_bytes) as (client, server), asyncio.TaskGroup() as group:
            group.create_task(echo(server))
            streams = [await client.open_stream({"streamType": name}) for name in ("stdin", "stdout")]
            for stream in streams:
                await stream.write(stream.headers["streamType"].encode())
            await streams[0].half_close()
            assert await read_all(streams[0]) == b"stdin"
            await streams[1].write(b" goes on")
            await streams[1].half_close()
            assert await read_all(streams[1]) == b"stdout goes on"
            client.close()

    asyncio.run(main())


def test_twenty_megabytes_are_echoed_intact_over_a_slow_link():
    async def main():
        async with connected(piece_bytes=50_000) as (client, server), asyncio.TaskGroup() as group:
            group.create_task(echo(server))
            stream = await client.open_stream({})
            sent = bytes(range(256)) * 4096 * 20

            async def send():
                await stream.write(sent)
                await stream.half_close()

            group.create_task(send())
            assert await read_all(stream) == sent
            client.close()

    asyncio.run(main())


def test_unread_stream_does_not_block_other_streams():
    async def main():
        limits = SpdyLimits(window_bytes=10_000)
        async with connected(server_limits=limits) as (client, server):
            ignored, other = await client.open_stream({}), await client.open_stream({})
            await server.accept_stream()
            taken = await server.accept_stream()
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.05):
                    await ignored.write(b"x" * 1_000_000)
            await other.write(b"still here")
            assert await taken.read() == b"still here"

    asyncio.run(main())


def test_a_hundred_streams_share_a_slow_link_with_pings():
    """They wait for room one after another: together they would look like a peer that takes no answers."""

    async def main():
        limits = SpdyLimits(unsent_bytes_max=400_000)
        async with (
            connected(server_limits=limits, piece_bytes=20_000) as (client, server),
            asyncio.TaskGroup() as group,
        ):

            async def serve(stream):
                await stream.write(b"x" * 50_000)
                await stream.half_close()

            async def fetch():
                stream = await client.open_stream({})
                assert len(await read_all(stream)) == 50_000
                await stream.half_close()

            fetching = [group.create_task(fetch()) for _ in range(100)]
            for _ in fetching:
                group.create_task(serve(await server.accept_stream()))
            while not all(task.done() for task in fetching):
                client.send(frames.encode_ping(1))
                await asyncio.sleep(0)

    asyncio.run(main())


def test_data_of_a_stream_reset_right_after_syn_reply_is_readable():
    async def main():
        near, far = pipe()
        client = SpdyConnection(near, is_client=True)
        async with asyncio.timeout(120), asyncio.TaskGroup() as group:
            group.create_task(client.run())
            opening = group.create_task(client.open_stream({}))
            await far.read()
            reply = frames.encode_syn_reply(1, headers.HeaderBlockEncoder().encode({}))
            await far.write(
                reply + frames.encode_data(1, b"brief") + frames.encode_rst_stream(1, frames.ResetStatus.CANCEL)
            )
            assert await (await opening).read() == b"brief"
            await far.close()

    asyncio.run(main())


def test_lost_connection_raises_stream_reset_instead_of_eof():
    async def main():
        ends = pipe()
        server = SpdyConnection(ends[1], is_client=False)
        async with asyncio.TaskGroup() as group:
            group.create_task(server.run())
            await ends[0].write(
                frames.encode_syn_stream(1, headers.HeaderBlockEncoder().encode({})) + frames.encode_data(1, b"half")
            )
            stream = await server.accept_stream()
            await ends[0].close()
            assert await stream.read() == b"half"
            with pytest.raises(StreamReset):
                await stream.read()

    asyncio.run(main())


def answers_to(wire: bytes, limits: SpdyLimits | None = None, *, enough: int = 2) -> list[ControlFrame]:
    """Control frames, after the first SETTINGS, that a server answers before it ends or has sent `enough`."""

    async def main() -> list[ControlFrame]:
        near, far = pipe()
        server = SpdyConnection(far, is_client=False, limits=limits)
        decoder, found = frames.FrameDecoder(), []
        async with asyncio.timeout(120), asyncio.TaskGroup() as group:
            running = group.create_task(server.run())
            sending = group.create_task(near.write(wire))
            while len(found) <= enough and (data := await near.read()):
                found += [frame for frame in decoder.feed(data) if isinstance(frame, ControlFrame)]
            sending.cancel()
            running.cancel()
        return found[1:]

    return asyncio.run(main())


def test_a_ping_is_answered_and_streams_beyond_the_limit_are_refused():
    encoder = headers.HeaderBlockEncoder()
    wire = frames.encode_ping(1) + b"".join(
        frames.encode_syn_stream(number, encoder.encode({})) for number in (1, 3, 5)
    )
    answers = answers_to(wire, SpdyLimits(streams_max=2), enough=4)
    assert [answer.kind for answer in answers] == [frames.PING, frames.SYN_REPLY, frames.SYN_REPLY, frames.RST_STREAM]
    assert answers[-1].payload == bytes.fromhex("00000005 00000003")


def test_rapid_reset_does_not_bypass_the_stream_limit():
    encoder = headers.HeaderBlockEncoder()
    wire = b"".join(
        frames.encode_syn_stream(number, encoder.encode({}))
        + frames.encode_rst_stream(number, frames.ResetStatus.CANCEL)
        for number in range(1, 100, 2)
    )
    kinds = [answer.kind for answer in answers_to(wire, SpdyLimits(streams_max=3), enough=50)]
    assert kinds.count(frames.SYN_REPLY) == 3
    assert kinds.count(frames.RST_STREAM) == 47


@pytest.mark.parametrize(
    "wire",
    [
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        frames.encode_syn_stream(2, headers.HeaderBlockEncoder().encode({})),
        frames.encode_syn_stream(1, b"garbage"),
        b"\x80\x03\x00\x06\x00\x00\x00\x00",
    ],
    ids=["HTTP", "a stream of our own numbers", "a bad header block", "a ping without a number"],
)
def test_protocol_violation_gets_goaway_and_is_disconnected(wire):
    assert [(answer.kind, answer.uint31_at(4)) for answer in answers_to(wire)] == [(frames.GOAWAY, 1)]


def test_peer_that_does_not_read_is_disconnected():
    async def main():
        near, far = pipe(room_bytes=1000)
        server = SpdyConnection(far, is_client=False, limits=SpdyLimits(unsent_bytes_max=50_000, close_timeout_s=0.05))
        async with asyncio.timeout(120), asyncio.TaskGroup() as group:
            group.create_task(server.run())
            with pytest.raises(BrokenPipeError):
                while True:
                    await near.write(frames.encode_ping(1) * 1000)

    asyncio.run(main())


def test_idle_connection_is_closed_after_the_idle_timeout():
    async def main():
        async with connected(server_limits=SpdyLimits(idle_s=0.02)) as (client, _):
            assert await client.accept_stream() is None

    asyncio.run(main())


@settings(max_examples=50, deadline=None)
@given(st.binary(max_size=300), st.booleans())
def test_arbitrary_bytes_end_the_connection_cleanly(garbage, is_framed):
    """Also garbage within a frame that looks right."""
    if is_framed and len(garbage) > 1:
        garbage = b"\x80\x03\0" + bytes([garbage[0] % 10]) + len(garbage).to_bytes(4, "big") + garbage

    async def main():
        near, far = pipe()
        server = SpdyConnection(far, is_client=False)
        async with asyncio.timeout(120), asyncio.TaskGroup() as group:
            group.create_task(server.run())
            await near.write(garbage)
            await near.close()

    asyncio.run(main())
