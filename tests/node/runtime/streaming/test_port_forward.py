"""Port-forward through CRI's URL, to programs on a pod's address."""

import asyncio
import contextlib

import pytest

from tests.node.runtime.process import listen_in_pod, running_runtime
from tests.node.runtime.streaming.client import dial, forwarding, read_all

pytestmark = pytest.mark.long


@contextlib.asynccontextmanager
async def echoing(runtime, container: str, address: str):
    """The port of a server that says back, in capitals, what it has heard, once it has heard all."""

    async def answer(reader, writer):
        writer.write((await reader.read(-1)).upper())
        writer.close()

    async with await asyncio.start_server(answer, sock=listen_in_pod(runtime.home, container, address)) as server:
        yield server.sockets[0].getsockname()[1]


def test_port_forward_handles_concurrent_connections_with_half_close(shared):
    async def scenario(runtime, container):
        async def talk(connection, port, number):
            data, error = await dial(connection, port, number)
            text = b"hello %d " % number * 20_000
            await data.write(text)
            await data.half_close()
            assert await read_all(data) == text.upper()
            assert await read_all(error) == b""

        async with (
            forwarding(runtime) as (connection, address),
            echoing(runtime, container, address) as port,
            asyncio.TaskGroup() as group,
        ):
            for number in range(20):
                group.create_task(talk(connection, port, number))

    shared.run(scenario)


def test_one_session_carries_more_connections_than_the_usual_limit_of_open_files(tmp_path):
    async def scenario():
        async with running_runtime(tmp_path, prefix=["prlimit", "--nofile=512:4096"]) as runtime:
            sandbox = runtime.sandbox_config("web")
            container = await runtime.launch(await runtime.client.run_sandbox(sandbox), sandbox, "m", "sleep", "1000")
            async with (
                asyncio.timeout(120),
                forwarding(runtime) as (connection, address),
                echoing(runtime, container, address) as port,
            ):
                for data, _ in [await dial(connection, port, number) for number in range(600)]:
                    await data.write(b"hello")
                    await data.half_close()
                    assert await read_all(data) == b"HELLO"

    asyncio.run(scenario())


def test_data_and_error_streams_can_be_opened_concurrently(shared):
    async def scenario(runtime, container):
        async with forwarding(runtime) as (connection, address), echoing(runtime, container, address) as port:
            about = {"port": str(port), "requestID": "7"}
            opening = (connection.open_stream(about | {"streamType": kind}) for kind in ("data", "error"))
            data, _ = await asyncio.gather(*opening)
            await data.write(b"hello")
            await data.half_close()
            assert await read_all(data) == b"HELLO"

    shared.run(scenario)


def test_error_stream_ends_empty_when_the_pod_closes_the_connection(shared):
    """kubectl up to 1.31 waits for both streams to end before it closes its own side."""

    async def scenario(runtime, container):
        async def greet(reader, writer):
            writer.write(b"hello")
            writer.close()

        async with (
            forwarding(runtime) as (connection, address),
            await asyncio.start_server(greet, sock=listen_in_pod(runtime.home, container, address)) as server,
        ):
            data, error = await dial(connection, server.sockets[0].getsockname()[1])
            assert (await read_all(data), await read_all(error)) == (b"hello", b"")

    shared.run(scenario)


def test_closed_port_is_reported_on_the_error_stream(shared):
    async def scenario(runtime, container):
        async with forwarding(runtime) as (connection, address):
            data, error = await dial(connection, 9)
            text = (await read_all(error)).decode()
            assert text.startswith("error forwarding port 9 to pod ")
            assert text.endswith(f", uid : dial tcp4 {address}:9: connect: connection refused")
            assert await read_all(data) == b""

    shared.run(scenario)


@pytest.mark.parametrize(
    "headers",
    [{"port": "80"}, {"streamType": "data"}, {"port": "0", "streamType": "data"}, {"port": "٣", "streamType": "data"}],
)
def test_stream_without_a_type_header_is_reset(shared, headers):
    async def scenario(runtime, container):
        async with forwarding(runtime) as (connection, _):
            with pytest.raises(ConnectionError):
                await (await connection.open_stream(headers)).read()

    shared.run(scenario)
