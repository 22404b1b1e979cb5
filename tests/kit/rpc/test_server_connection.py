"""HTTP/2 by hand: what a peer may do, what it is told when it may not, and what a hostile one gains."""

import asyncio

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from minik8s.kit.rpc import frames
from minik8s.kit.rpc.limits import RpcLimits
from tests.helpers.waiting import until
from tests.kit.rpc.peer import PING, SMALL, Peer, run, serving


def test_unary_call_gets_headers_message_and_ok_trailers():
    async def scenario(peer, methods):
        peer.send(peer.headers(1), peer.message(1))
        assert (await peer.fields(1))[":status"] == "200"
        assert (await peer.read(frames.DATA)).payload == b"\x00\x00\x00\x00\x05hello"
        assert (await peer.fields(1))["grpc-status"] == "0"

    run(scenario)


def test_further_calls_wait_while_the_running_ones_take_too_much_memory():
    async def scenario(peer, methods):
        peer.send(peer.headers(1, "Wait"), peer.message(1, bytes(10_000)))
        await until(lambda: methods.begun)
        peer.send(peer.headers(3), peer.message(3))
        assert (await peer.read(frames.PING, frames.HEADERS)).kind == frames.PING, "it shows that it is alive"
        assert not methods.echoed
        methods.release.set()
        assert (await peer.fields(3))[":status"] == "200"

    run(scenario, RpcLimits(running_bytes_max=20_000))


def test_client_disconnect_cancels_all_its_calls():
    async def main() -> None:
        async with serving() as (methods, _, port):
            peer = await Peer.connect(port)
            peer.send(*(peer.headers(stream_id, "Idle") for stream_id in (1, 3, 5)), peer.headers(7), peer.message(7))
            await peer.read(frames.DATA)
            peer.writer.transport.abort()
            async with asyncio.timeout(120):
                await until(lambda: methods.cancelled >= 3)

    asyncio.run(main())


def test_call_beyond_max_concurrent_streams_gets_refused_stream():
    async def scenario(peer, methods):
        for stream_id in (1, 3, 5, 7):
            peer.send(peer.headers(stream_id, "Wait"), peer.message(stream_id))
        frame = await peer.read(frames.RST_STREAM)
        assert (frame.stream_id, frame.payload[3]) == (7, frames.ErrorCode.REFUSED_STREAM)
        methods.release.set()
        assert (await peer.fields(1))[":status"] == "200"

    run(scenario, SMALL)


def test_call_beyond_the_limit_of_the_server_is_refused_until_another_client_leaves():
    async def main() -> None:
        async with serving(RpcLimits(server_calls_max=2)) as (methods, _, port):
            first, second = await Peer.connect(port), await Peer.connect(port)
            first.send(first.headers(1, "Wait"), first.message(1), first.headers(3, "Wait"), first.message(3))
            await until(lambda: methods.begun == 2)
            second.send(second.headers(1), second.message(1))
            refusal = await second.read(frames.RST_STREAM, frames.HEADERS)
            assert (refusal.kind, refusal.payload[3]) == (frames.RST_STREAM, frames.ErrorCode.REFUSED_STREAM)
            first.writer.transport.abort()
            await until(lambda: methods.cancelled == 2)
            second.send(second.headers(3), second.message(3))
            assert (await second.fields(3))[":status"] == "200"

    asyncio.run(main())


def test_rapid_reset_does_not_bypass_the_call_limit():
    """Rapid reset (CVE-2023-44487): cancelled work counts until it has ended."""

    async def scenario(peer, methods):
        parts = []
        for stream_id in range(1, 2001, 2):
            parts += [
                peer.headers(stream_id, "Wait"), peer.message(stream_id),
                frames.encode_rst_stream(stream_id, frames.ErrorCode.CANCEL),
            ]  # fmt: skip
        peer.send(*parts)
        assert (await peer.read(frames.RST_STREAM)).payload[3] == frames.ErrorCode.REFUSED_STREAM

    run(scenario, SMALL)


def test_graceful_stop_finishes_running_calls_and_refuses_new_ones():
    async def main() -> None:
        async with serving() as (methods, server, port):
            peer, idle = await Peer.connect(port), await Peer.connect(port)
            idle.send(PING)
            peer.send(peer.headers(1, "Wait"), peer.message(1), peer.headers(3), peer.message(3))
            await peer.read(frames.DATA)
            await idle.read(frames.PING)
            stopping = asyncio.create_task(server.stop(5))
            assert (await idle.farewell())[0] == "NO_ERROR"
            last = await peer.read(frames.GOAWAY)
            assert int.from_bytes(last.payload[:4], "big") == 3
            peer.send(peer.headers(5), peer.message(5))
            assert (await peer.read(frames.RST_STREAM)).payload[3] == frames.ErrorCode.REFUSED_STREAM
            methods.release.set()
            assert (await peer.fields(1))[":status"] == "200"
            async with asyncio.timeout(120):
                await stopping

    asyncio.run(main())


def test_non_http2_connection_is_passed_to_the_fallback():
    class Other(asyncio.Protocol):
        def connection_made(self, transport):
            self.transport = transport

        def data_received(self, data):
            self.transport.write(b"got " + data)

    async def main() -> None:
        async with serving(other=Other) as (_, _, port):
            peer = await Peer.connect(port, first=b"GET / HTTP/1.1\r\n\r\n")
            assert await peer.reader.readexactly(22) == b"got GET / HTTP/1.1\r\n\r\n"

    asyncio.run(main())


frame_like = st.builds(
    frames.encode_frame,
    st.integers(0, 11),
    st.integers(0, 255),
    st.sampled_from([0, 1, 1, 3, 5, 2, 7, frames.WINDOW_MAX]),
    st.binary(max_size=40) | st.sampled_from([b"\x83\x86\x44\x02/x", b"\x00\x00\x00\x00\x01a", b"\x00" * 8]),
)


@pytest.mark.long
@settings(max_examples=150, deadline=None, suppress_health_check=list(HealthCheck))
@given(st.lists(frame_like | st.binary(max_size=60), max_size=12))
def test_arbitrary_client_bytes_do_not_crash_the_server(parts):
    async def main() -> None:
        failures = []
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: failures.append(context))
        async with serving(SMALL) as (methods, _, port):
            methods.release.set()
            hostile = await Peer.connect(port)
            hostile.send(*parts)
            hostile.writer.write_eof()
            async with asyncio.timeout(120):
                await hostile.reader.read()
            hostile.writer.close()
            peer = await Peer.connect(port)
            peer.send(peer.headers(1), peer.message(1))
            assert (await peer.read(frames.DATA)).payload[5:] == b"hello"
            peer.writer.close()
        assert failures == []

    asyncio.run(main())
