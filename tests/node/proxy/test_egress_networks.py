"""The way out of a rootless cluster, with one id and with many, on a network that stands for a machine's."""

import asyncio
import errno
import functools
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.plan.network import egress_link_addresses, plan_network_namespaces
from minik8s.cluster.processes.namespaces import HOST, OUTSIDE, call_in_network_namespace
from minik8s.cluster.processes.process_identity import find_process
from minik8s.cluster.processes.supervisor_state import (
    SupervisedTask,
    SupervisorPlan,
    read_state,
)
from minik8s.kit.net.relay import RelayConnection
from minik8s.kit.process.listener import ConnectionTasks
from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.kit.time.clock import SystemClock
from minik8s.node.proxy.held_handshakes import HandshakeHolder
from minik8s.node.proxy.udp_catch_all import UdpEgressForwarder
from minik8s.node.proxy.udp_forwarding import UdpFlows
from tests.e2e.harness import NOBODY, ROOT, granting_ids, interpreter_of_anyone
from tests.helpers.programs import missing_programs
from tests.helpers.waiting import wait_until

WORLD = "198.18.0.9"
MACHINE = "10.5.253.2"  # for the cluster
SILENT = "198.18.0.77"
NO_HOST = "198.18.1.1"
NO_NETWORK = "198.18.2.1"
_SUPERVISE = "import runpy; runpy.run_module('minik8s.cluster.processes.supervisor', run_name='__main__')"
# It has a way to the world, and anybody may ping.
_MACHINE = f"""
ip link set lo up
ip link add eth0 type veth peer name wire
ip address add 198.18.0.2/24 dev eth0
ip address add {WORLD}/32 dev lo
ip link set eth0 up
ip link set wire up
ip route add default via 198.18.0.1 src {WORLD}
ip route add unreachable {NO_HOST}
ip route add throw {NO_NETWORK}
echo 0 2147483647 >/proc/sys/net/ipv4/ping_group_range
echo ready
exec sleep infinity
"""

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
    pytest.mark.skipif(missing_programs("ip", "nft", "busybox"), reason="needs what scripts/setup installs"),
]


@pytest.fixture(scope="module")
def machine() -> Iterator[int]:
    """The pid of a process on it."""
    line = ["unshare", "--net", "--mount", "--propagation", "private", "sh", "-ec", _MACHINE]
    with subprocess.Popen(line, stdout=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stdout.readline() == b"ready\n"
        yield process.pid
        process.kill()


@pytest.fixture(scope="module")
def _world(machine: int) -> Iterator[None]:
    """Somebody out there who says "you said …", over TCP and UDP."""

    def listen(port: int) -> socket.socket:
        datagrams = socket.socket(type=socket.SOCK_DGRAM)
        datagrams.bind((WORLD, port))
        return datagrams

    def answer_streams() -> None:
        with suppress(OSError):
            while True:
                with streams.accept()[0] as client, suppress(OSError), client.makefile("rb") as request:
                    client.sendall(b"you said " + request.read())

    def answer_datagrams(datagrams: socket.socket) -> None:
        while True:
            data, client = datagrams.recvfrom(65535)
            if not client:  # It was shut down.
                return
            datagrams.sendto(b"you said " + data, client)

    streams = call_in_network_namespace(machine, lambda: socket.create_server(("", 7)))
    threading.Thread(target=answer_streams, daemon=True).start()
    udp_servers = call_in_network_namespace(machine, lambda: [listen(7), listen(53)])
    for server in udp_servers:
        threading.Thread(target=answer_datagrams, args=(server,), daemon=True).start()
    yield
    for listener in (streams, *udp_servers):
        with suppress(OSError):
            listener.shutdown(socket.SHUT_RDWR)
        listener.close()


_OTHERS = ("newuidmap", "newgidmap")
"""What users' clusters have help from."""


@contextmanager
def programs_become(machine: int, stand_in: Path) -> Iterator[None]:
    """On the machine that is, in place of each of _OTHERS that is installed."""
    there = ["nsenter", f"--target={machine}", "--mount"]
    installed = [str(Path(found).resolve()) for found in map(shutil.which, _OTHERS) if found]
    for program in installed:
        subprocess.run([*there, "mount", "--bind", str(stand_in), program], check=True)
    yield
    for program in installed:
        subprocess.run([*there, "umount", program], check=True)


@pytest.fixture
def directory() -> Iterator[Path]:
    """One that anybody can get to."""
    with tempfile.TemporaryDirectory(prefix="m8s-") as place:
        Path(place).chmod(0o755)
        yield Path(place)


class Networks:
    """Those of a cluster that has nothing else, in `directory`, while its supervisor runs."""

    def __init__(self, directory: Path, supervisor: int) -> None:
        self.directory, self.supervisor = directory, supervisor

    def first(self) -> int:
        """The pid of the first component; 0 as long as there is none."""
        state = read_state(self.directory)
        process = state.tasks[0].process if state else None
        return process.pid if process else 0

    def ask(
        self, kind: socket.SocketKind, ip: str = WORLD, *, pid: int = 0, port: int = 7, text: bytes = b"hello"
    ) -> bytes:
        """The world, from the cluster's network or that of one of its processes."""

        def exchange() -> bytes:
            with socket.socket(type=kind) as client, suppress(OSError):
                client.settimeout(2)
                client.connect((ip, port))
                client.sendall(text)
                if kind == socket.SOCK_STREAM:  # The response comes only afterwards.
                    client.shutdown(socket.SHUT_WR)
                return client.recv(65535)
            return b""

        return call_in_network_namespace(pid or self.keeper(), exchange)

    def keeper(self) -> int:
        state = read_state(self.directory)
        assert state and state.keeper
        return state.keeper.pid

    def may_ping(self, ip: str = WORLD, *, pid: int = 0, size: int = 56) -> bool:
        ping = ["busybox", "ping", "-c1", "-W1", f"-s{size}", ip]
        line = ["nsenter", f"--net=/proc/{pid or self.keeper()}/ns/net", *ping]
        return subprocess.run(line, capture_output=True, check=False).returncode == 0


def plan(directory: Path, link: str) -> SupervisorPlan:
    ports = {"egress": 7070, "egress/health": 7071}
    cluster = Cluster(name="a", stores=1, apiservers=1, nodes=0, network=4, ports=ports, engine="oci", is_rootless=True)
    gate = directory / "run/gate.sock"
    flags = {"gate": gate, "port": 7070, "health-port": 7071}
    flags["machine-address"] = cluster.machine_ip
    flags["cluster-link"] = link
    flags["nameserver"] = egress_link_addresses(cluster)[1]
    arguments = [f"--{name}={value}" for name, value in flags.items()]
    return SupervisorPlan(
        directory=str(directory),
        tasks=[SupervisedTask(name="egress", module="minik8s.components.egress", args=arguments, network=OUTSIDE)],
        networks=plan_network_namespaces(cluster),
        gate=str(gate),
        nameserver=egress_link_addresses(cluster)[1],
    )


@contextmanager
def networks(machine: int, directory: Path, *, has_ids: bool, link: str = HOST) -> Iterator[Networks]:
    found = interpreter_of_anyone()
    if found is None:
        pytest.skip("no interpreter and packages here that another user can read")
    (*line, _), environment = found
    for place in (directory, directory / "run"):
        place.mkdir(exist_ok=True)
        os.chown(place, NOBODY, NOBODY)
    on_machine = ["nsenter", f"--target={machine}", "--net", "--mount", *(granting_ids(directory) if has_ids else [])]
    with subprocess.Popen(
        [*on_machine, *line, _SUPERVISE], stdin=subprocess.PIPE, env=environment, cwd=directory
    ) as supervisor:
        made = Networks(directory, supervisor.pid)
        assert supervisor.stdin
        supervisor.stdin.write(msgspec.json.encode(plan(directory, link)))
        supervisor.stdin.close()
        try:
            wait_until(lambda: supervisor.poll() is not None or made.first(), "the egress")
            yield made
        finally:
            supervisor.send_signal(signal.SIGTERM)


@pytest.mark.usefixtures("_world")
@pytest.mark.parametrize("has_ids", [False, True], ids=["one id", "many ids"])
def test_egress_works_also_after_it_is_killed(machine: int, directory: Path, has_ids: bool) -> None:
    def wait_for_answer(kind: socket.SocketKind, ip: str, **options: int) -> None:
        wait_until(lambda: made.ask(kind, ip, **options) == b"you said hello", f"an answer: {kind!r} {ip} {options}")

    def check_all() -> None:
        for ip in (WORLD, MACHINE):
            wait_for_answer(socket.SOCK_STREAM, ip)
            wait_for_answer(socket.SOCK_DGRAM, ip)
            wait_until(functools.partial(made.may_ping, ip), f"{ip} to answer a ping")
        wait_for_answer(socket.SOCK_DGRAM, WORLD, port=53)  # from the name server that was asked
        wait_for_answer(socket.SOCK_STREAM, "127.0.0.1", pid=made.first())  # Registries of this machine are asked so.

    with networks(machine, directory, has_ids=has_ids) as made:
        check_all()
        killed = made.first()
        os.kill(killed, signal.SIGKILL)
        wait_until(lambda: not find_process(killed) and made.first() not in (0, killed), "another relay")
        check_all()


@pytest.mark.usefixtures("_world")
def test_packets_may_be_larger_than_a_frame(machine: int, directory: Path) -> None:
    text = os.urandom(8000)
    with networks(machine, directory, has_ids=False) as made:
        assert wait_until(lambda: made.ask(socket.SOCK_DGRAM, text=text), "an answer") == b"you said " + text
        wait_until(lambda: made.may_ping(size=8001), "ping to be answered")


def test_datagrams_reach_the_ports_outside_that_the_relay_has_inside(machine: int, directory: Path) -> None:
    def open_socket(pid: int) -> socket.socket:
        opened = call_in_network_namespace(pid, lambda: socket.socket(type=socket.SOCK_DGRAM))
        opened.settimeout(10)
        return opened

    with networks(machine, directory, has_ids=False) as made:
        wait_until(made.may_ping, "the relay")
        _, *sockets = Path(f"/proc/{made.first()}/net/udp").read_text().splitlines()
        ports = {int(line.split()[1].partition(":")[2], 16) for line in sockets}
        assert len(ports) == 2  # for queries, and for all other datagrams
        for port in ports:
            with open_socket(machine) as server, open_socket(made.keeper()) as client:
                server.bind((WORLD, port))
                client.sendto(b"hello", (WORLD, port))
                server.sendto(*server.recvfrom(100))
                assert client.recvfrom(100) == (b"hello", (WORLD, port))


def test_socket_has_one_outside_port_for_all_destinations(machine: int, directory: Path) -> None:
    def open_socket(pid: int) -> socket.socket:
        opened = cleanup.enter_context(call_in_network_namespace(pid, lambda: socket.socket(type=socket.SOCK_DGRAM)))
        opened.settimeout(10)
        return opened

    def outside_port(client: socket.socket, server: socket.socket, ip: str = WORLD) -> int:
        destination = (ip, server.getsockname()[1])
        client.sendto(b"hello", destination)
        request, sender = server.recvfrom(100)
        server.sendto(request, sender)
        assert client.recvfrom(100) == (b"hello", destination)
        return sender[1]

    with networks(machine, directory, has_ids=False) as made, ExitStack() as cleanup:
        wait_until(made.may_ping, "the relay")
        servers = [open_socket(machine) for _ in range(3)]
        for server in servers:
            server.bind((WORLD, 0))
        clients = [open_socket(made.keeper()) for _ in range(2)]
        ports = [{outside_port(client, server) for server in servers * 2} for client in clients]
        assert [len(of_client) for of_client in ports] == [1, 1]
        assert ports[0] != ports[1]
        # The same server by another address needs another port, by which its responses can be told apart.
        assert outside_port(clients[0], servers[0], MACHINE) != outside_port(clients[0], servers[0])


def test_burst_of_datagrams_waits_for_a_busy_relay(machine: int, directory: Path) -> None:
    create_socket = functools.partial(socket.socket, type=socket.SOCK_DGRAM)
    with (
        networks(machine, directory, has_ids=False) as made,
        call_in_network_namespace(machine, create_socket) as server,
        call_in_network_namespace(made.keeper(), create_socket) as client,
    ):
        wait_until(made.may_ping, "the relay")
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20)
        server.settimeout(10)
        server.bind((WORLD, 8125))
        os.kill(made.first(), signal.SIGSTOP)
        try:
            for _ in range(400):
                client.sendto(b"metric", (WORLD, 8125))
        finally:
            os.kill(made.first(), signal.SIGCONT)
        for _ in range(400):
            assert server.recv(100) == b"metric"


def test_flow_outlasts_the_closing_of_unused_destinations(machine: int, directory: Path) -> None:
    async def respond_after_refresh() -> bytes:
        loop = asyncio.get_running_loop()
        broker = SocketBroker(directory / "run/gate.sock")
        with closing(UdpEgressForwarder(UdpFlows(clock=SystemClock()), broker, clock=SystemClock())) as forwarder:
            async with asyncio.timeout(10):
                client.sendto(b"hello", (WORLD, 5060))
                request, sender = await loop.sock_recvfrom(server, 100)
                forwarder.refresh_servers()
                server.sendto(request, sender)
                return await loop.sock_recv(client, 100)

    create_socket = functools.partial(socket.socket, type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    with (
        networks(machine, directory, has_ids=False) as made,
        call_in_network_namespace(machine, create_socket) as server,
        call_in_network_namespace(made.keeper(), create_socket) as client,
    ):
        wait_until(made.may_ping, "the relay")
        server.bind((WORLD, 5060))
        assert call_in_network_namespace(made.first(), lambda: asyncio.run(respond_after_refresh())) == b"hello"


def test_relay_probes_an_idle_destination(machine: int, directory: Path) -> None:
    def connect() -> socket.socket | None:
        with suppress(OSError):
            return socket.create_connection((WORLD, 5432), timeout=2)
        return None

    line = ["nsenter", f"--target={machine}", "--net", "ss", "--tcp", "--options", "dport = 5432"]
    with (
        call_in_network_namespace(machine, lambda: socket.create_server((WORLD, 5432))),
        networks(machine, directory, has_ids=False) as made,
        wait_until(lambda: call_in_network_namespace(made.keeper(), connect), "a connection"),
    ):
        wait_until(lambda: "keepalive" in subprocess.check_output(line, text=True), "the timer of the probes")


def test_ping_is_not_answered_for_a_silent_address(machine: int, directory: Path) -> None:
    with networks(machine, directory, has_ids=False) as made:
        wait_until(made.may_ping, "ping to be answered")
        assert not made.may_ping(SILENT)


@pytest.mark.usefixtures("_world")
def test_closed_port_refuses_datagrams(machine: int, directory: Path) -> None:
    def is_refused(ip: str) -> bool:
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(2)
            client.connect((ip, 9))
            client.send(b"hello")
            with pytest.raises((ConnectionRefusedError, TimeoutError)) as failure:
                client.recv(100)
        return failure.type is ConnectionRefusedError

    with networks(machine, directory, has_ids=False) as made:
        wait_until(lambda: made.ask(socket.SOCK_DGRAM) == b"you said hello", "the relay")
        wait_until(lambda: call_in_network_namespace(made.keeper(), lambda: is_refused(WORLD)), "a refusal")
        wait_until(lambda: call_in_network_namespace(made.keeper(), lambda: is_refused(MACHINE)), "the machine's")


@pytest.mark.usefixtures("_world")
def test_closed_port_refuses_more_connections_than_are_held_at_once(machine: int, directory: Path) -> None:
    def connect_often() -> None:
        for _ in range(1100):
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection((WORLD, 9), timeout=30)

    with networks(machine, directory, has_ids=False) as made:
        wait_until(lambda: made.ask(socket.SOCK_STREAM) == b"you said hello", "the relay")
        call_in_network_namespace(made.keeper(), connect_often)


@pytest.mark.usefixtures("_world")
def test_connection_fails_for_the_same_reason_as_on_the_machine(machine: int, directory: Path) -> None:
    def connect_to_each() -> list[int]:
        errors = []
        for ip in (WORLD, NO_HOST, NO_NETWORK):
            with socket.socket() as client:
                client.settimeout(30)
                errors.append(client.connect_ex((ip, 9)))
        return errors

    with networks(machine, directory, has_ids=False) as made:
        wait_until(lambda: made.ask(socket.SOCK_STREAM) == b"you said hello", "the relay")
        for pid in (machine, made.keeper()):
            errors = call_in_network_namespace(pid, connect_to_each)
            assert errors == [errno.ECONNREFUSED, errno.EHOSTUNREACH, errno.ENETUNREACH]


def test_silent_destination_is_tried_again_for_as_long_as_the_client_waits(machine: int, directory: Path) -> None:
    failures = [TimeoutError(), OSError(errno.EHOSTUNREACH, "No route to host")]

    async def fail(destination: tuple[str, int]) -> RelayConnection:
        raise failures.pop(0)

    async def connect_through_holder() -> int:
        async with ConnectionTasks() as tasks:
            with closing(HandshakeHolder(HOST, (MACHINE, 7070), fail, tasks)):
                return await asyncio.to_thread(client.connect_ex, (SILENT, 9))

    with (
        networks(machine, directory, has_ids=False, link="") as made,
        call_in_network_namespace(made.keeper(), socket.socket) as client,
    ):
        wait_until(made.may_ping, "the relay")
        client.settimeout(30)
        error = call_in_network_namespace(made.first(), lambda: asyncio.run(connect_through_holder()))
    assert error == errno.EHOSTUNREACH


def test_attempts_to_reach_a_silent_destination_delay_no_other_connection(machine: int, directory: Path) -> None:
    async def connect_through_holder() -> int:
        attempts = asyncio.Semaphore(0)
        oldest_has_ended = asyncio.Event()

        async def connect(destination: tuple[str, int]) -> RelayConnection:
            attempts.release()
            if destination[0] == SILENT:
                try:
                    await asyncio.Event().wait()
                finally:
                    if destination[1] == 1:
                        oldest_has_ended.set()
            await oldest_has_ended.wait()  # Otherwise attempts would use up the relay's files.
            raise OSError(errno.EHOSTUNREACH, "No route to host")

        async with ConnectionTasks() as tasks, asyncio.timeout(60):
            with closing(HandshakeHolder(HOST, (MACHINE, 7070), connect, tasks)):
                for port in range(1, 1025):
                    with call_in_network_namespace(made.keeper(), socket.socket) as impatient:
                        impatient.setblocking(False)
                        impatient.connect_ex((SILENT, port))
                        await attempts.acquire()
                return await asyncio.to_thread(client.connect_ex, (WORLD, 9))

    with (
        networks(machine, directory, has_ids=False, link="") as made,
        call_in_network_namespace(made.keeper(), socket.socket) as client,
    ):
        wait_until(made.may_ping, "the relay")
        client.settimeout(30)
        error = call_in_network_namespace(made.first(), lambda: asyncio.run(connect_through_holder()))
    assert error == errno.EHOSTUNREACH


def test_datagrams_for_the_machine_follow_it_to_another_network(machine: int, directory: Path) -> None:
    def move_to(ip: str) -> None:
        line = ["nsenter", f"--target={machine}", "--net", "ip", "route", "replace", "default", "via", "198.18.0.1"]
        subprocess.run([*line, "src", ip], check=True)

    def create_socket() -> socket.socket:
        return socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)

    def arrives_at(server: socket.socket) -> bool:
        client.sendto(b"metric", (MACHINE, 8125))
        with suppress(BlockingIOError):
            return server.recv(100) == b"metric"
        return False

    with networks(machine, directory, has_ids=False) as made, ExitStack() as cleanup:
        cleanup.callback(move_to, WORLD)
        client = cleanup.enter_context(call_in_network_namespace(made.keeper(), create_socket))
        for ip in (WORLD, "198.18.0.2"):
            server = cleanup.enter_context(call_in_network_namespace(machine, create_socket))
            server.bind((ip, 8125))
            move_to(ip)
            wait_until(functools.partial(arrives_at, server), f"a datagram at {ip}")


@pytest.mark.usefixtures("_world")
@pytest.mark.parametrize("are_there", [True, False], ids=["all programs there", "none there"])
def test_root_clusters_need_no_egress_helper(machine: int, directory: Path, are_there: bool) -> None:
    started, stand_in = directory / "started", directory / "program"
    stand_in.write_text(f'#!/bin/sh\necho "$0" >>{started}\n')
    stand_in.chmod(0o755 if are_there else 0o644)
    cluster = Cluster(name="a", stores=1, apiservers=1, nodes=1, network=4, ports={}, engine="oci")
    node = SupervisedTask(
        name="node", module="tests.cluster.processes.toy", args=["steady"], network=cluster.node_names[0]
    )
    wanted = SupervisorPlan(directory=str(directory), tasks=[node], networks=plan_network_namespaces(cluster))
    line = ["nsenter", f"--target={machine}", "--net", "--mount", sys.executable, "-c", _SUPERVISE]
    with (
        programs_become(machine, stand_in),
        subprocess.Popen(line, stdin=subprocess.PIPE, env={**os.environ, "PYTHONPATH": str(ROOT)}) as supervisor,
    ):
        made = Networks(directory, supervisor.pid)
        assert supervisor.stdin
        supervisor.stdin.write(msgspec.json.encode(wanted))
        supervisor.stdin.close()
        try:
            wait_until(lambda: supervisor.poll() is not None or made.first(), "a node")
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                wait_until(
                    lambda kind=kind: made.ask(kind, pid=made.first()) == b"you said hello", f"an answer: {kind}"
                )
            wait_until(lambda: made.may_ping(pid=made.first()), "ping to be answered")
        finally:
            supervisor.send_signal(signal.SIGTERM)
    assert not started.exists()
