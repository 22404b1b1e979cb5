"""What a server may do to its callers, and what they make of it."""

import asyncio
import contextlib
import gc

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.kit.crypto import tls
from minik8s.kit.rpc import frames
from minik8s.kit.rpc.client_connection import ClientConnection
from minik8s.kit.rpc.frames import ErrorCode
from minik8s.kit.rpc.status import CallNotProcessed, RpcError, StatusCode
from tests.kit.rpc.caller import QUICK, SERVICE, Host, answer, begin, channel_to, run_by_hand


def test_client_decodes_hpack_compressed_and_fragmented_responses():
    async def scenario(channel, host):
        first = begin(channel)
        peer = await host.meet()
        assert (await peer.fields(1))[":path"] == SERVICE + "Echo"
        whole = answer(peer, 1)
        for place in range(len(whole)):
            peer.send(whole[place : place + 1])
            await asyncio.sleep(0)
        assert await first == b"ok"
        for stream_id in (3, 5):  # now with the table that the first call has filled
            call = begin(channel)
            await peer.fields(stream_id)
            peer.send(answer(peer, stream_id))
            assert await call == b"ok"

    run_by_hand(scenario)


@pytest.mark.parametrize(
    ("fields", "code", "text"),
    [
        ([(":status", "200"), ("grpc-status", "14"), ("grpc-message", "a%20b")], StatusCode.UNAVAILABLE, "a b"),
        ([(":status", "503")], StatusCode.UNAVAILABLE, "unexpected HTTP status code received from server: 503"),
        ([(":status", "200"), ("grpc-status", "99")], StatusCode.UNKNOWN, ""),
        ([(":status", "200")], StatusCode.UNKNOWN, "the server ended the call without a status"),
    ],
)
def test_response_may_consist_of_trailers_only(fields, code, text):
    async def scenario(channel, host):
        call = begin(channel)
        peer = await host.meet()
        await peer.fields(1)
        flags = frames.END_HEADERS | frames.END_STREAM
        peer.send(frames.encode_frame(frames.HEADERS, flags, 1, peer.encoder.encode(fields)))
        with pytest.raises(RpcError) as caught:
            await call
        assert (caught.value.code, caught.value.text) == (code, text)

    run_by_hand(scenario)


def test_client_respects_max_concurrent_streams_of_the_server():
    async def scenario(channel, host):
        calls = [begin(channel) for _ in range(3)]
        given_up = begin(channel, timeout_s=0.05)
        peer = await host.meet(frames.encode_settings({frames.MAX_CONCURRENT_STREAMS: 1}))
        with pytest.raises(CallNotProcessed) as caught:
            await given_up
        assert caught.value.code is StatusCode.DEADLINE_EXCEEDED
        for stream_id in (1, 3, 5):
            await peer.fields(stream_id)
            peer.send(frames.encode_frame(frames.PING, 0, 0, b"12345678"))
            assert (await peer.read(frames.HEADERS, frames.PING)).kind == frames.PING
            peer.send(answer(peer, stream_id))
        assert await asyncio.gather(*calls) == [b"ok"] * 3

    run_by_hand(scenario)


def test_calls_unprocessed_at_goaway_may_be_retried_elsewhere():
    async def scenario(channel, host):
        seen, unseen = begin(channel), begin(channel)
        peer = await host.meet()
        await peer.fields(3)
        peer.send(frames.encode_goaway(1, ErrorCode.NO_ERROR, "bye"))
        with pytest.raises(CallNotProcessed, match="going away: bye"):
            await unseen
        later = begin(channel)  # on a connection of its own
        other = await host.meet()
        await other.fields(1)
        other.send(answer(other, 1))
        assert await later == b"ok"
        peer.send(answer(peer, 1))
        assert await seen == b"ok"
        assert await peer.reader.read() is not None  # It is left when its last call has ended.

    run_by_hand(scenario)


def test_only_a_refused_stream_counts_as_unprocessed():
    async def scenario(channel, host):
        refused, reset, lost = begin(channel), begin(channel), begin(channel)
        peer = await host.meet()
        await peer.fields(5)
        peer.send(frames.encode_rst_stream(1, ErrorCode.REFUSED_STREAM), frames.encode_rst_stream(3, ErrorCode.CANCEL))
        peer.writer.write_eof()
        for call, code, is_unprocessed in (
            (refused, StatusCode.UNAVAILABLE, True),
            (reset, StatusCode.CANCELLED, False),
            (lost, StatusCode.UNAVAILABLE, False),
        ):
            with pytest.raises(RpcError) as caught:
                await call
            assert (caught.value.code, isinstance(caught.value, CallNotProcessed)) == (code, is_unprocessed)

    run_by_hand(scenario)


def test_silent_server_is_disconnected_and_an_idle_one_is_not_pinged():
    async def scenario(channel, host):
        first = begin(channel)
        peer = await host.meet()
        await peer.fields(1)
        peer.send(answer(peer, 1))
        assert await first == b"ok"
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.2):  # four times what a call would wait
                await peer.read(frames.PING)
        with pytest.raises(RpcError, match="does not respond to pings"):
            await begin(channel)

    run_by_hand(scenario, QUICK)


def test_server_without_a_preface_times_out():
    async def scenario(channel, host):
        with pytest.raises(CallNotProcessed, match=r"timed out|does not respond"):
            await begin(channel)

    run_by_hand(scenario, QUICK)


def test_connection_that_ends_without_waiters_logs_no_unhandled_error():
    async def scenario(channel, host):
        reports: list[object] = []
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: reports.append(context))
        transport, connection = await loop.create_connection(
            lambda: ClientConnection("s", QUICK), "127.0.0.1", host.port
        )
        await connection.abort()
        del transport, connection
        gc.collect()
        assert not reports

    run_by_hand(scenario)


@settings(max_examples=60, deadline=None)
@given(
    st.lists(
        st.one_of(
            st.binary(max_size=40),
            st.builds(
                frames.encode_frame, st.integers(0, 11), st.integers(0, 255), st.integers(0, 4), st.binary(max_size=20)
            ),
        ),
        max_size=6,
    )
)
def test_call_does_not_hang_when_the_server_sends_arbitrary_frames(parts):
    async def scenario(channel, host):
        call = begin(channel)
        peer = await host.meet()
        peer.send(*parts)
        peer.writer.write_eof()
        with contextlib.suppress(RpcError):
            await call

    run_by_hand(scenario, QUICK)


def test_channel_closes_at_once_if_its_tls_server_has_refused_a_call_and_then_frozen(tmp_path):
    authority = tls.CertificateAuthority(tmp_path)
    context = tls.server_context(authority.issue("server", user="s", hosts=["127.0.0.1"]), require_client=True)
    context.set_alpn_protocols(["h2"])
    identity = authority.issue("me", user="me")

    async def main():
        async with Host.listening(context) as host, channel_to(host.port, identity=identity) as channel:
            call = begin(channel)
            peer = await host.meet()
            await peer.fields(1)
            peer.send(frames.encode_goaway(0, ErrorCode.NO_ERROR))
            peer.freeze()
            with pytest.raises(CallNotProcessed):
                await call
            await asyncio.sleep(0)  # The connection closes in the next pass.
            async with asyncio.timeout(10):
                await channel.close()

    asyncio.run(main())
