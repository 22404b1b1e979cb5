"""The relay of a real pod network, with this process as the pod's program and as its peers."""

import asyncio
import contextlib
import errno
import os
import resource
import select
import socket
import subprocess
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from minik8s.kit.rootless import pod
from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.policy_table import PolicyTable, TablePod, TableRule
from minik8s.node.runtime.engines.rootless_images import pod_ports
from minik8s.node.runtime.engines.rootless_images.engine import RootlessImageEngine
from minik8s.node.runtime.engines.rootless_images.pod_network import PodNetworkRelay
from minik8s.node.runtime.engines.rootless_images.pod_network_settings import PodNetworkSettings
from minik8s.node.runtime.engines.rootless_images.pod_policy import PodPolicy
from minik8s.wire.cri.api_pb2 import PortMapping
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.node.proxy.programs import backend

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root"),
]

POD = PodNetworkSettings("127.78.2.2")
UDP_SEGMENT = 103  # the option with which QUIC sends several datagrams in one call


@contextlib.asynccontextmanager
async def pod_network(home: Path, settings: PodNetworkSettings = POD) -> AsyncIterator[RootlessImageEngine]:
    state: Any = SimpleNamespace(sandbox_directory=lambda _: home)
    engine = RootlessImageEngine(state, None, None)  # type: ignore[arg-type]  # no container is made
    try:
        async with asyncio.timeout(60):
            await engine.ensure_pod_first_process("p", settings)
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


def is_open(port: int, ip: str = POD.ip) -> bool:
    with socket.socket() as client:
        return client.connect_ex((ip, port)) == 0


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


def test_connected_socket_has_the_address_of_its_pod_unless_it_leads_to_localhost(tmp_path):
    def source_for(ip: str) -> str:
        with SocketBroker(tmp_path / pod.GATE).create_socket(socket.SOCK_DGRAM) as client:
            client.connect((ip, 9))  # This sends nothing.
            return client.getsockname()[0]

    async def scenario():
        async with pod_network(tmp_path):
            assert {source_for(ip) for ip in (POD.ip, "127.78.2.3", "192.0.2.1")} == {POD.ip}
            assert {source_for(ip) for ip in ("127.0.0.1", "127.0.0.53")} == {"127.0.0.1"}

    asyncio.run(scenario())


def tracking_timeout_s(pid: int, state: str) -> int:
    file = f"/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_{state}"
    return int(subprocess.check_output(["nsenter", "--net", f"--target={pid}", "cat", file]))


def test_half_closed_connection_is_tracked_as_long_as_an_open_one(tmp_path):
    async def scenario():
        async with pod_network(tmp_path) as engine:
            first = await engine.ensure_pod_first_process("p", POD)
            assert tracking_timeout_s(first.pid, "close_wait") >= tracking_timeout_s(first.pid, "established")

    asyncio.run(scenario())


@contextlib.contextmanager
def only_free_descriptors(count: int) -> Iterator[None]:
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (1024, limits[1]))
        taken = []
        with contextlib.suppress(OSError):
            while True:
                taken.append(cleanup.enter_context(socket.socket()))
        for descriptor in taken[len(taken) - count :]:
            descriptor.close()
        yield


def test_connections_leave_the_runtime_descriptors_for_its_containers(tmp_path):
    async def scenario():
        loop = asyncio.get_running_loop()
        async with pod_network(tmp_path), backend(b"a") as a:
            with SocketBroker(tmp_path / pod.GATE).listen(socket.SOCK_STREAM, ("0.0.0.0", 7000)):
                await until(lambda: is_open(7000))
                with only_free_descriptors(100), socket.create_connection((POD.ip, 7000)) as client:
                    client.setblocking(False)
                    with pytest.raises(ConnectionRefusedError):
                        await ask(tmp_path, a)
                    with pytest.raises(ConnectionResetError):
                        await loop.sock_recv(client, 1)
            assert await ask(tmp_path, a) == b"a hello"

    asyncio.run(scenario())


def test_datagrams_leave_the_runtime_descriptors_for_its_containers(tmp_path):
    async def scenario():
        async with pod_network(tmp_path):
            with udp_socket(None, ("127.78.2.3", 0)) as server, udp_socket(tmp_path) as client:
                client.connect(server.getsockname())
                with only_free_descriptors(100):
                    client.send(b"ask")
                    await until(lambda: select.select([client, server], [], [], 0)[0])
                with pytest.raises(ConnectionRefusedError):
                    client.recv(1)

    asyncio.run(scenario())


def test_pod_keeps_its_network_if_its_ports_cannot_be_read_for_a_while(tmp_path, monkeypatch):
    failures = []

    def fail(table: Path) -> None:
        failures.append(table)
        raise OSError(errno.EMFILE, "Too many open files")

    async def scenario():
        async with pod_network(tmp_path), backend(b"a") as a:
            with udp_socket(tmp_path, ("", 8125)) as server, udp_socket(None) as client:
                with monkeypatch.context() as patch:
                    patch.setattr(pod_ports, "read_tcp_sockets", fail)
                    await until(lambda: failures)
                assert await ask(tmp_path, a) == b"a hello"
                await until(lambda: client.sendto(b"ask", (POD.ip, 8125)) and select.select([server], [], [], 0)[0])

    asyncio.run(scenario())


def test_pod_gets_its_network_without_any_program(tmp_path, monkeypatch):
    for program in ("ip", "nft"):
        (tmp_path / program).symlink_to("/bin/false")
    monkeypatch.setenv("PATH", str(tmp_path))

    async def scenario():
        async with pod_network(tmp_path), backend(b"a") as a:
            assert await ask(tmp_path, a) == b"a hello"

    asyncio.run(scenario())


def udp_socket(home: Path | None, address: tuple[str, int] = ("", 0)) -> socket.socket:
    """Returns a socket in the pod's network, or with None in the machine's."""
    opened = SocketBroker(home / pod.GATE).create_socket(socket.SOCK_DGRAM) if home else socket.socket(type=2)
    opened.bind(address)
    opened.setblocking(False)
    return opened


async def receive(receiver: socket.socket) -> tuple[bytes, tuple[str, int]]:
    return await asyncio.get_running_loop().sock_recvfrom(receiver, 65535)


def test_datagrams_leave_the_pod_whole_from_its_address_and_are_answered(tmp_path):
    async def scenario():
        async with pod_network(tmp_path):
            with udp_socket(None, ("127.78.2.3", 0)) as server, udp_socket(tmp_path) as client:
                client.sendto(b"x" * 65507, server.getsockname())
                data, sender = await receive(server)
                assert (len(data), sender[0]) == (65507, POD.ip)
                server.sendto(b"answer", sender)
                assert await receive(client) == (b"answer", server.getsockname())
                client.setsockopt(socket.SOL_UDP, UDP_SEGMENT, 2)
                client.sendto(b"aabbc", server.getsockname())
                assert [(await receive(server))[0] for _ in range(3)] == [b"aa", b"bb", b"c"]

    asyncio.run(scenario())


def test_datagrams_reach_a_port_of_the_pod_and_are_answered(tmp_path):
    async def scenario():
        async with pod_network(tmp_path):
            with udp_socket(tmp_path, ("", 8125)) as server, udp_socket(None) as client:
                await until(lambda: client.sendto(b"ask", (POD.ip, 8125)) and select.select([server], [], [], 0)[0])
                data, sender = await receive(server)
                assert (data, sender[0]) == (b"ask", "10.0.2.2")
                server.sendto(b"answer", sender)
                assert await receive(client) == (b"answer", (POD.ip, 8125))

    asyncio.run(scenario())


@pytest.mark.parametrize("bound_ip", ["127.0.0.1", "0.0.0.0"], ids=["closed", "taken by a program of the machine"])
def test_datagram_for_a_port_that_its_pod_does_not_have_is_refused(tmp_path, bound_ip):
    async def scenario():
        async with pod_network(tmp_path):
            with udp_socket(None, (bound_ip, 0)) as other, udp_socket(tmp_path) as client:
                client.connect(("127.78.2.3", other.getsockname()[1]))
                client.send(b"ask")
                with pytest.raises(ConnectionRefusedError):
                    await receive(client)
                assert not select.select([other], [], [], 0)[0]

    asyncio.run(scenario())


def test_datagram_is_rejected_while_no_runtime_relays_it(tmp_path):
    def is_rejected(client: socket.socket) -> bool:
        with contextlib.suppress(PermissionError):
            client.sendto(b"ask", ("127.78.2.3", 8125))
            return False
        return True

    async def scenario():
        async with pod_network(tmp_path) as engine:
            engine._relay_tasks["p"].cancel()
            with udp_socket(tmp_path) as client:
                await until(lambda: is_rejected(client))

    asyncio.run(scenario())


def test_pod_with_host_network_shares_the_address_of_its_node_but_not_the_localhost_of_the_machine(tmp_path):
    node_ip = "127.78.255.1"

    async def scenario():
        async with pod_network(tmp_path, PodNetworkSettings(node_ip, is_node_ip=True)):
            port = free_port()
            with SocketBroker(tmp_path / pod.GATE).listen(socket.SOCK_STREAM, (node_ip, port)) as server:
                await until(lambda: is_open(port, node_ip) and select.select([server], [], [], 0)[0])
            with (
                socket.create_server(("0.0.0.0", 0)) as kubelet,
                SocketBroker(tmp_path / pod.GATE).create_socket(socket.SOCK_STREAM) as client,
            ):
                _, port = kubelet.getsockname()
                with pytest.raises(ConnectionRefusedError):
                    await ask(tmp_path, ServiceEndpoint("127.0.0.1", port))
                client.setblocking(False)
                await asyncio.get_running_loop().sock_connect(client, (node_ip, port))
                assert kubelet.accept()[1][0] == node_ip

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


def test_pod_reaches_a_port_that_another_pod_has_only_just_opened(tmp_path):
    other = PodNetworkSettings("127.78.2.4")
    client_home, server_home = tmp_path / "client", tmp_path / "server"
    client_home.mkdir()
    server_home.mkdir()

    async def connect(port: int) -> None:
        with SocketBroker(client_home / pod.GATE).create_socket(socket.SOCK_STREAM) as client:
            client.setblocking(False)
            await asyncio.get_running_loop().sock_connect(client, (other.ip, port))

    async def scenario():
        async with pod_network(client_home), pod_network(server_home, other):
            for port in range(7000, 7005):
                with SocketBroker(server_home / pod.GATE).listen(socket.SOCK_STREAM, ("0.0.0.0", port)):
                    await connect(port)
            with pytest.raises(ConnectionRefusedError):
                await connect(7005)

    asyncio.run(scenario())


NODE_IP, FRIEND_IP, STRANGER_IP = "127.78.255.1", "127.78.2.5", "127.78.2.6"


def policy_of_pod(home: Path, **pods: TablePod) -> PodPolicy:
    """Returns the policies of the pod `own`, beside `friend` and `stranger`. The policy `none` allows nothing."""
    rules = {"none": (), "friend": (TableRule(pod_ips=frozenset([FRIEND_IP])),)}
    uids = {POD.ip: "own", FRIEND_IP: "friend", STRANGER_IP: "stranger"}
    table = PolicyTable(rules=rules, pods=dict.fromkeys(uids.values(), TablePod()) | pods, uids=uids)
    (home / "table").write_bytes(msgspec.json.encode(table))
    return PodPolicy(home / "table", "own")


async def first_sender(server: socket.socket, entrance: tuple[str, int]) -> str:
    """Sends datagrams from the stranger and then from the friend, and returns whose arrives first."""
    with udp_socket(None, (STRANGER_IP, 0)) as stranger, udp_socket(None, (FRIEND_IP, 0)) as friend:
        await until(lambda: friend.sendto(b"open?", entrance) and select.select([server], [], [], 0)[0])
        for client in (stranger, friend):
            client.sendto(b"ask", entrance)
        while True:
            data, (ip, _) = await receive(server)
            if data == b"ask":
                return ip


def test_datagram_that_a_policy_forbids_does_not_enter_the_pod(tmp_path):
    settings = PodNetworkSettings(POD.ip, policy=policy_of_pod(tmp_path, own=TablePod(ingress=("friend",))))

    async def scenario():
        async with pod_network(tmp_path, settings):
            with udp_socket(tmp_path, ("", 8125)) as server:
                assert await first_sender(server, (POD.ip, 8125)) == FRIEND_IP

    asyncio.run(scenario())


def test_host_port_is_no_way_around_the_egress_policy_of_its_client(tmp_path):
    entrance = NODE_IP, free_port(NODE_IP)
    settings = PodNetworkSettings(
        POD.ip,
        policy=policy_of_pod(tmp_path, stranger=TablePod(node_ip=NODE_IP, egress=("none",))),
        host_ports=[PortMapping(container_port=8125, host_port=entrance[1], protocol=name) for name in ("TCP", "UDP")],
        host_port_ip=NODE_IP,
    )

    async def scenario():
        async with pod_network(tmp_path, settings):
            with udp_socket(tmp_path, ("", 8125)) as server:
                assert await first_sender(server, entrance) == FRIEND_IP
            with SocketBroker(tmp_path / pod.GATE).listen(socket.SOCK_STREAM, ("0.0.0.0", 8125)) as server:
                await until(lambda: is_open(entrance[1], NODE_IP) and select.select([server], [], [], 0)[0])
                with socket.create_connection(entrance, source_address=(STRANGER_IP, 0)) as client:
                    client.setblocking(False)
                    with pytest.raises(ConnectionResetError):
                        await asyncio.get_running_loop().sock_recv(client, 1)

    asyncio.run(scenario())


def test_host_port_opens_only_for_its_protocol():
    mapping = PortMapping(container_port=8125, host_port=9125, protocol="UDP")
    settings = PodNetworkSettings(POD.ip, host_ports=[mapping], host_port_ip=NODE_IP)
    assert (NODE_IP, 9125) in settings.machine_addresses({8125}, "UDP")
    assert (NODE_IP, 9125) not in settings.machine_addresses({8125}, "TCP")
