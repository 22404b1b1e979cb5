"""The relay beside a program, and its listeners."""

import socket
import subprocess
import sys
from contextlib import ExitStack

from minik8s.cluster.inside.published_ports import open_listener

_PROGRAM = """
import resource, sys
from minik8s.cluster.inside.published_ports import RelayTarget, open_listener, start_relay
resource.setrlimit(resource.RLIMIT_NOFILE, (64, 256))
listener = open_listener("127.0.0.1", 0)
start_relay({listener: RelayTarget(("127.0.0.1", int(sys.argv[1])))})
print(listener.getsockname()[1], resource.getrlimit(resource.RLIMIT_NOFILE)[0], flush=True)
sys.stdin.read()
"""


def test_listener_holds_a_burst_of_connections_until_they_are_accepted() -> None:
    with open_listener("127.0.0.1", 0) as listener, ExitStack() as clients:
        for _ in range(300):
            clients.enter_context(socket.create_connection(listener.getsockname(), timeout=10))


def test_relay_carries_more_connections_than_the_program_may_open() -> None:
    with open_listener("127.0.0.1", 0) as server, ExitStack() as cleanup:
        server.settimeout(10)
        line = [sys.executable, "-c", _PROGRAM, str(server.getsockname()[1])]
        program = cleanup.enter_context(subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert program.stdout
        port, program_limit = map(int, program.stdout.readline().split())
        for _ in range(100):
            client = cleanup.enter_context(socket.create_connection(("127.0.0.1", port), timeout=10))
            cleanup.enter_context(server.accept()[0]).sendall(b"hello")
            assert client.recv(5) == b"hello"
    assert program_limit == 64
