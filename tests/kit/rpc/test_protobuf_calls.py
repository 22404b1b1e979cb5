"""Messages over a unix socket, between us, and with grpcio at either end, as strangers' clients and drivers have it."""

import asyncio
import contextlib

import grpc
import pytest

from minik8s.kit.rpc import protobuf_calls
from minik8s.kit.rpc.channel import Channel
from minik8s.kit.rpc.methods import StreamingMethod
from minik8s.kit.rpc.protobuf_calls import ProtobufServiceClient, method_path, method_resolver, unary_method
from minik8s.kit.rpc.server import RpcServer
from minik8s.kit.rpc.status import CallNotProcessed, RpcError, StatusCode
from minik8s.wire.cri import api_pb2 as cri

RUNTIME = cri.DESCRIPTOR.services_by_name["RuntimeService"]
CALLS = ProtobufServiceClient([RUNTIME])
VERSION, EVENTS = (RUNTIME.methods_by_name[name] for name in ("Version", "GetContainerEvents"))

LONG_STORY = "no, since " * 10_000  # more than fits into a frame


async def version(request: cri.VersionRequest) -> cri.VersionResponse:
    if request.version == LONG_STORY:
        raise RpcError(StatusCode.UNKNOWN, LONG_STORY)
    return cri.VersionResponse(runtime_name=request.version)


@contextlib.asynccontextmanager
async def ours(path, *, says_at_once=True):
    release = asyncio.Event()

    async def events(call) -> None:
        if says_at_once:
            call.send_headers()
        await release.wait()
        await call.write(cri.ContainerEventResponse(container_id="a").SerializeToString())

    server = RpcServer(
        method_resolver(
            {method_path(VERSION): unary_method(VERSION, version), method_path(EVENTS): StreamingMethod(events)}
        )
    )
    await server.listen_unix(path)
    try:
        yield release
    finally:
        await server.stop(0)


@contextlib.asynccontextmanager
async def grpcio(path):
    async def serve(request, _):
        return await version(request)

    handler = grpc.unary_unary_rpc_method_handler(
        serve, cri.VersionRequest.FromString, cri.VersionResponse.SerializeToString
    )
    server = grpc.aio.server()
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(RUNTIME.full_name, {VERSION.name: handler})])
    server.add_insecure_port(f"unix://{path}")
    await server.start()
    try:
        yield
    finally:
        await server.stop(None)


def test_call_to_a_missing_unix_socket_fails_as_not_processed(tmp_path):
    async def main():
        for address in ("unix://", f"{tmp_path}/a.sock"):
            channel = Channel(address)
            with pytest.raises(CallNotProcessed):
                await CALLS.call_unary(channel, cri.VersionRequest(), timeout_s=100)
            await channel.close()

    asyncio.run(main())


@pytest.mark.parametrize("server", [ours, grpcio])
def test_client_calls_minik8s_and_grpcio_servers_over_a_unix_socket(tmp_path, server):
    async def main():
        channel = Channel(f"unix://{tmp_path}/a.sock")
        with pytest.raises(CallNotProcessed):
            await CALLS.call_unary(channel, cri.VersionRequest(), timeout_s=100)
        await channel.close()
        channel = Channel(f"{tmp_path}/a.sock")
        async with server(tmp_path / "a.sock"):
            for timeout_s in (100, None):
                answer = await CALLS.call_unary(channel, cri.VersionRequest(version="x"), timeout_s=timeout_s)
                assert answer.runtime_name == "x"
            with pytest.raises(RpcError) as caught:
                await CALLS.call_unary(channel, cri.StatusRequest(), timeout_s=100)
            assert caught.value.code is StatusCode.UNIMPLEMENTED
            await channel.close()

    asyncio.run(main())


def test_unix_socket_has_mode_0600_and_serves_a_grpcio_client(tmp_path):
    def call(path) -> str:
        with grpc.insecure_channel(f"unix://{path}") as channel:
            ask = channel.unary_unary(
                method_path(VERSION), cri.VersionRequest.SerializeToString, cri.VersionResponse.FromString
            )
            return ask(cri.VersionRequest(version="x"), timeout=100).runtime_name

    async def main():
        async with ours(tmp_path / "a.sock"):
            assert (tmp_path / "a.sock").stat().st_mode & 0o777 == 0o600
            assert await asyncio.to_thread(call, tmp_path / "a.sock") == "x"
        assert [*tmp_path.iterdir()] == []

    asyncio.run(main())


@pytest.mark.parametrize("says_at_once", [True, False])
def test_listener_is_notified_of_the_open_stream_before_the_first_event(tmp_path, monkeypatch, says_at_once):
    monkeypatch.setattr(protobuf_calls, "_REFUSES_S", 1000 if says_at_once else 0.01)

    async def main():
        async with ours(tmp_path / "a.sock", says_at_once=says_at_once) as release, asyncio.timeout(100):
            channel = Channel(f"unix:{tmp_path}/a.sock")
            events = CALLS.call_streaming(channel, cri.GetEventsRequest())
            assert await anext(events) is None
            release.set()
            assert [event.container_id async for event in events] == ["a"]
            await channel.close()

    asyncio.run(main())


def test_long_error_message_arrives_and_harms_no_other_call(tmp_path):
    async def main():
        async with ours(tmp_path / "a.sock") as release, asyncio.timeout(100):
            channel = Channel(f"unix:{tmp_path}/a.sock")
            events = CALLS.call_streaming(channel, cri.GetEventsRequest())
            assert await anext(events) is None
            with pytest.raises(RpcError) as caught:
                await CALLS.call_unary(channel, cri.VersionRequest(version=LONG_STORY), timeout_s=100)
            assert (caught.value.code, caught.value.text) == (StatusCode.UNKNOWN, LONG_STORY)
            release.set()
            assert [event.container_id async for event in events] == ["a"]
            await channel.close()

    asyncio.run(main())
