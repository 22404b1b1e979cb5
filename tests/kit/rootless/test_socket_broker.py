"""Sockets of another process's network."""

import contextlib
import errno
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kit.net.long_socket_paths import short_path
from minik8s.kit.rootless.socket_broker import SocketBroker, open_broker_socket, serve
from tests.helpers.ports import free_port


@pytest.fixture
def gate(tmp_path: Path) -> Iterator[SocketBroker]:
    listener = open_broker_socket(tmp_path / "gate")

    def run() -> None:
        with listener, contextlib.suppress(OSError):  # A gate that ends closes it, as its process does.
            serve(listener)

    threading.Thread(target=run, daemon=True).start()
    yield SocketBroker(tmp_path / "gate")
    listener.close()


def test_sockets_from_the_broker_can_listen_and_connect(gate: SocketBroker) -> None:
    address = ("127.0.0.1", free_port())
    with gate.listen(socket.SOCK_STREAM, address) as server, gate.create_socket(socket.SOCK_STREAM) as client:
        client.connect(address)
        client.sendall(b"hello")
        with server.accept()[0] as accepted:
            assert accepted.recv(10) == b"hello"


def test_broker_passes_address_already_in_use_on_to_the_client(gate: SocketBroker) -> None:
    address = ("127.0.0.1", free_port())
    with gate.listen(socket.SOCK_DGRAM, address), pytest.raises(OSError, match="Address already in use"):
        gate.listen(socket.SOCK_DGRAM, address)


def test_socket_that_finds_no_free_descriptor_is_an_error_of_the_system(gate: SocketBroker, tmp_path: Path) -> None:
    program = """
import array, os, pathlib, resource, socket, sys  # Otherwise, recv_fds would need a descriptor to import array.
from minik8s.kit.rootless.socket_broker import SocketBroker
os.chdir(sys.argv[1])
broker = SocketBroker(pathlib.Path("gate"))
os.close(last := os.dup(0))
resource.setrlimit(resource.RLIMIT_NOFILE, (last + 1, last + 1))  # The request takes the only free one.
try:
    broker.create_socket(socket.SOCK_STREAM)
except OSError as error:
    sys.exit(error.errno)
"""
    assert subprocess.run([sys.executable, "-c", program, tmp_path], input=b"").returncode == errno.EMFILE


def test_name_servers_have_the_number_of_their_link(
    gate: SocketBroker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = tmp_path / "resolv.conf"
    settings.write_text("nameserver 192.0.2.53\nnameserver fe80::1%lo\n")
    monkeypatch.setattr("minik8s.kit.rootless.socket_broker.RESOLV_CONF", settings)
    assert gate.nameservers() == ["192.0.2.53", "fe80::1%1"]


def test_machine_without_name_servers_asks_itself(
    gate: SocketBroker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("minik8s.kit.rootless.socket_broker.RESOLV_CONF", tmp_path / "missing")
    assert gate.nameservers() == ["127.0.0.1"]


def test_client_killed_before_its_request_leaves_the_broker_running(gate: SocketBroker, tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as killed:
        killed.connect(str(tmp_path / "gate"))
    gate.create_socket(socket.SOCK_STREAM).close()


def test_request_to_a_closed_broker_raises_connection_refused(tmp_path: Path) -> None:
    open_broker_socket(tmp_path / "gate").close()
    with pytest.raises(ConnectionRefusedError):
        SocketBroker(tmp_path / "gate").create_socket(socket.SOCK_STREAM)


def test_broker_socket_file_exists_only_when_it_accepts_connections(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    existed = []

    class Listener(socket.socket):
        def listen(self, backlog: int = 0) -> None:
            existed.append((tmp_path / "gate").exists())
            super().listen(backlog)

    monkeypatch.setattr(socket, "socket", Listener)
    with open_broker_socket(tmp_path / "gate"):
        assert existed == [False]
        assert [path.name for path in tmp_path.iterdir()] == ["gate"]


@pytest.mark.parametrize("message", [None, b"[]", b"{}", b"1", b"not JSON"], ids=repr)
def test_silent_or_confused_client_does_not_keep_the_broker_from_others(
    gate: SocketBroker, tmp_path: Path, message: bytes | None
) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as client:
        with short_path(tmp_path / "gate") as path:
            client.connect(path)
        if message:
            client.send(message)
        with gate.create_socket(socket.SOCK_DGRAM) as created:
            assert created.type == socket.SOCK_DGRAM
