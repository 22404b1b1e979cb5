"""The relay of a real pod network, with this process as the pod's program and as its peers."""

import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.kit.rootless import pod
from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.runtime.engines.rootless_images.engine import RootlessImageEngine
from minik8s.node.runtime.engines.rootless_images.pod_network import PodNetworkRelay, PodNetworkSettings
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.node.proxy.programs import backend

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root"),
]

POD = PodNetworkSettings("127.78.2.2")


@contextlib.asynccontextmanager
async def pod_network(home: Path) -> AsyncIterator[RootlessImageEngine]:
    state: Any = SimpleNamespace(sandbox_directory=lambda _: home)
    engine = RootlessImageEngine(state, None, None)  # type: ignore[arg-type]  # no container is made
    try:
        async with asyncio.timeout(60):
            await engine.ensure_pod_first_process("p", POD)
            yield engine
    finally:
        engine.stop_pod_process_and_network("p")


async def ask(home: Path, server: ServiceEndpoint, text: bytes = b"hello", source_port: int = 0) -> bytes:
    """Sends a text from within the pod, and returns the answer."""
    loop = asyncio.get_running_loop()
    with SocketBroker(home / pod.GATE).create_socket(socket.SOCK_STREAM) as client:
        client.setblocking(False)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        client.bind(("", source_port))
        await loop.sock_connect(client, (server.ip, server.port))
        client.send(text)
        client.shutdown(socket.SHUT_WR)
        return await loop.sock_recv(client, 100)


def is_open(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex((POD.ip, port)) == 0


def test_ports_are_followed_without_reading_the_table_of_all_connections(tmp_path, monkeypatch):
    names = []
    read_text = Path.read_text
    monkeypatch.setattr(Path, "read_text", lambda path, **how: names.append(path.name) or read_text(path, **how))

    async def scenario():
        async with pod_network(tmp_path):
            gate = SocketBroker(tmp_path / pod.GATE)
            first, second, private = (free_port() for _ in range(3))
            with gate.listen(socket.SOCK_STREAM, ("127.0.0.1", private)):
                for port in (first, second):  # The number of sockets stays the same.
                    with gate.listen(socket.SOCK_STREAM, ("0.0.0.0", port)):
                        await until(lambda port=port: is_open(port))
                assert not is_open(first) and not is_open(private)

    asyncio.run(scenario())
    assert not {"tcp", "tcp6"} & set(names)


def test_concurrent_clients_reach_their_own_servers_or_are_refused(tmp_path):
    async def scenario():
        async with pod_network(tmp_path), backend(b"a") as a, backend(b"b") as b:
            closed = ServiceEndpoint(a.ip, free_port(a.ip))
            # Each source port is used for all three destinations.
            asked = [
                ask(tmp_path, server, b"%d" % port, port) for port in range(2000, 2050) for server in (a, b, closed)
            ]
            answers = await asyncio.gather(*asked, return_exceptions=True)
            assert {type(answer) for answer in answers[2::3]} == {ConnectionRefusedError}
            assert answers[0::3] == [b"a %d" % port for port in range(2000, 2050)]
            assert answers[1::3] == [b"b %d" % port for port in range(2000, 2050)]

    asyncio.run(scenario())


def test_pod_gets_its_network_without_any_program(tmp_path, monkeypatch):
    for program in ("ip", "nft"):
        (tmp_path / program).symlink_to("/bin/false")
    monkeypatch.setenv("PATH", str(tmp_path))

    async def scenario():
        async with pod_network(tmp_path), backend(b"a") as a:
            assert await ask(tmp_path, a) == b"a hello"

    asyncio.run(scenario())


def test_datagram_that_would_leave_the_pod_is_rejected_and_one_within_it_arrives(tmp_path):
    async def scenario():
        async with pod_network(tmp_path):
            gate = SocketBroker(tmp_path / pod.GATE)
            with (
                gate.listen(socket.SOCK_DGRAM, ("0.0.0.0", 8125)) as server,
                gate.create_socket(socket.SOCK_DGRAM) as client,
            ):
                with pytest.raises(PermissionError):
                    client.sendto(b"to another pod", ("127.78.2.3", 8125))
                for ip in ("127.0.0.1", POD.ip):
                    client.sendto(b"to a sidecar", (ip, 8125))
                    assert server.recv(100) == b"to a sidecar"

    asyncio.run(scenario())


def test_next_runtime_takes_the_pod_over_whether_or_not_it_holds_handshakes(tmp_path):
    async def stop(task: asyncio.Task[None]) -> None:
        task.cancel()
        await asyncio.wait([task])

    async def scenario():
        async with pod_network(tmp_path) as engine, backend(b"a") as a:
            first = await engine.ensure_pod_first_process("p", POD)
            await stop(engine._relay_tasks["p"])
            earlier_release = asyncio.create_task(
                PodNetworkRelay(SocketBroker(tmp_path / pod.GATE), POD, first.pid).run()
            )
            await asyncio.sleep(0)
            assert await ask(tmp_path, a) == b"a hello"
            await stop(earlier_release)
            async with pod_network(tmp_path):
                assert await ask(tmp_path, a) == b"a hello"
                with pytest.raises(ConnectionRefusedError):
                    await ask(tmp_path, ServiceEndpoint(a.ip, free_port(a.ip)))

    asyncio.run(scenario())
