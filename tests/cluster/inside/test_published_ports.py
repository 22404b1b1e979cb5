"""The relay beside a program, and its listeners."""

import fcntl
import os
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster.inside.published_ports import open_listener

_PROGRAM = """
import os, resource, sys
from minik8s.cluster.inside.published_ports import ProgramPort, open_listener, start_relay
resource.setrlimit(resource.RLIMIT_NOFILE, (64, 256))
os.set_inheritable(int(sys.argv[2]), False)  # The relay keeps it, as one of its own.
listener = open_listener("127.0.0.1", 0)
start_relay({listener: ProgramPort.parse(sys.argv[1]).relay_target})
print(listener.getsockname()[1], resource.getrlimit(resource.RLIMIT_NOFILE)[0], flush=True)
sys.stdin.read()
"""


class Relay(NamedTuple):
    """A relay beside a program that ends with its input. `end` becomes readable when both have ended."""

    program: subprocess.Popen[bytes]
    program_files_max: int
    port: int
    end: socket.socket

    def connect(self) -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.port), timeout=10)


@contextmanager
def relay_to(server: socket.socket, inherited: Sequence[int] = ()) -> Iterator[Relay]:
    end, held = socket.socketpair()
    line = [sys.executable, "-c", _PROGRAM, str(server.getsockname()[1]), str(held.fileno())]
    descriptors = [held.fileno(), *inherited]
    pipe = subprocess.PIPE
    with end, subprocess.Popen(line, stdin=pipe, stdout=pipe, pass_fds=descriptors, process_group=0) as program:
        held.close()
        assert program.stdout
        port, files_max = map(int, program.stdout.readline().split())
        yield Relay(program, files_max, port, end)


def test_listener_holds_a_burst_of_connections_until_they_are_accepted() -> None:
    with open_listener("127.0.0.1", 0) as listener, ExitStack() as clients:
        for _ in range(300):
            clients.enter_context(socket.create_connection(listener.getsockname(), timeout=10))


def test_relay_carries_more_connections_than_the_program_may_open() -> None:
    with open_listener("127.0.0.1", 0) as server, relay_to(server) as relay, ExitStack() as cleanup:
        server.settimeout(10)
        for _ in range(100):
            client = cleanup.enter_context(relay.connect())
            cleanup.enter_context(server.accept()[0]).sendall(b"hello")
            assert client.recv(5) == b"hello"
    assert relay.program_files_max == 64


def test_published_port_leads_to_a_server_that_took_ipv6_for_localhost() -> None:
    with (
        socket.socket() as closed_port,
        socket.socket(socket.AF_INET6) as server,
    ):
        closed_port.bind(("127.0.0.1", 0))
        server.bind(("::1", closed_port.getsockname()[1]))
        server.listen()
        server.settimeout(10)
        with relay_to(server) as relay, relay.connect() as client, server.accept()[0] as connection:
            connection.sendall(b"hello")
            assert client.recv(5) == b"hello"


def test_relay_finishes_a_connection_after_the_program_has_ended_and_then_ends() -> None:
    with open_listener("127.0.0.1", 0) as server, relay_to(server) as relay:
        server.settimeout(10)
        with relay.connect() as client, server.accept()[0] as connection:
            relay.program.communicate()
            assert not select.select([relay.end], [], [], 3)[0]
            connection.sendall(b"the rest")
            connection.close()
            assert client.makefile("rb").read() == b"the rest"
        assert select.select([relay.end], [], [], 30)[0]


def test_relay_holds_no_descriptor_that_the_program_has_inherited(tmp_path: Path) -> None:
    with open_listener("127.0.0.1", 0) as server, (tmp_path / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        server.settimeout(10)
        with relay_to(server, inherited=[lock.fileno()]) as relay, relay.connect(), server.accept()[0]:
            lock.close()
            relay.program.communicate()
            with (tmp_path / "lock").open("w") as again:
                fcntl.flock(again, fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_signal_of_the_terminal_does_not_reach_the_relay() -> None:
    with open_listener("127.0.0.1", 0) as server, relay_to(server) as relay:
        server.settimeout(10)
        with relay.connect() as client, server.accept()[0] as connection:
            connection.sendall(b"hello")
            assert client.recv(5) == b"hello"
            os.killpg(relay.program.pid, signal.SIGTERM)
            relay.program.wait()
            connection.sendall(b"the rest")
            assert client.recv(8) == b"the rest"
