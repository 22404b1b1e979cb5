"""Opens sockets in the machine's network for a rootless cluster, and lists the machine's DNS servers.

A process outside of the namespace creates the sockets and passes them over a unix socket. Processes inside use them to
listen and connect like any program of the machine; no data passes through the broker.

Each connection carries one request in JSON, and one response. A failure is answered with `errno` and `error`.

    {"kind": 1, "address": [IP, PORT]}       a bound socket of this kind; without an address, an unconnected one
    {"network_of": PID}                      an unconnected TCP socket in the network of a process of the user
    {"nameservers": true}                    the machine's DNS servers
    {"owner": ["TCP", 80]}                   the program that has this port at all addresses
    {"process": PID}                         the line of a process in the machine's /proc/PID/stat
    {"program": {…}}                         runs a program as root; the response is its exit code (root_programs.py)
"""

import contextlib
import errno
import json
import os
import selectors
import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any

from minik8s.kit.linux.proc_files import ProcessStat, read_process_stat
from minik8s.kit.net import resolv
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.long_socket_paths import short_path
from minik8s.kit.rootless import root_programs
from minik8s.kit.rootless.namespace_sockets import NamespaceSockets
from minik8s.kit.rootless.port_owners import owner_at_all_addresses

Address = tuple[str, int]

RESOLV_CONF = Path("/etc/resolv.conf")
_DEFAULT_NAMESERVERS = ("127.0.0.1",)  # as the C library, if that file names none
_MESSAGE_BYTES_MAX = 4096
_REQUEST_BYTES_MAX = 1 << 16  # The command of a program may name the directories of all nodes.


class SocketBroker:
    """Requests sockets and DNS servers of the machine's network for a rootless cluster.

    Each call is a short, blocking request.
    """

    def __init__(self, place: Path) -> None:
        self._path = place

    def listen(self, kind: socket.SocketKind, address: Address) -> socket.socket:
        """Returns a socket that is bound to an address of this machine. A SOCK_STREAM socket listens.

        Raises OSError as `bind`.
        """
        return self._request_socket({"kind": int(kind), "address": address})

    def create_socket(
        self, kind: socket.SocketKind, family: socket.AddressFamily = socket.AF_INET, protocol: int = 0
    ) -> socket.socket:
        """Returns an unconnected socket that can reach everything that this machine reaches. Raises OSError."""
        return self._request_socket({"kind": int(kind), "family": int(family), "protocol": protocol})

    def connect_in_network_of(self, pid: int, port: int, timeout_s: float) -> socket.socket:
        """Returns a TCP connection to a port on the loopback of a process of the cluster. Raises OSError."""
        with contextlib.ExitStack() as cleanup:
            connection = cleanup.enter_context(self._request_socket({"network_of": pid}))
            connection.settimeout(timeout_s)
            connection.connect(("127.0.0.1", port))
            cleanup.pop_all()
        return connection

    def nameservers(self) -> list[str]:
        """Returns the DNS servers that this machine uses now. Raises OSError."""
        with self._open_request_channel({"nameservers": True}) as channel:
            response = _decode_response(channel.recv(_MESSAGE_BYTES_MAX))
        return [str(nameserver) for nameserver in response["nameservers"]]

    def port_owner(self, protocol: str, port: int) -> str:
        """Returns a description of the program that has a port at all addresses; "" if none has. Raises OSError."""
        with self._open_request_channel({"owner": [protocol, port]}) as channel:
            return str(_decode_response(channel.recv(_MESSAGE_BYTES_MAX))["owner"])

    def process_stat(self, pid: int) -> ProcessStat:
        """Returns the line of a process of the user, which the PID namespace of nodes hides. Raises OSError."""
        with self._open_request_channel({"process": pid}) as channel:
            response = _decode_response(channel.recv(_MESSAGE_BYTES_MAX))
        return ProcessStat(response["stat"].encode().split())

    def _request_socket(self, request: dict[str, Any]) -> socket.socket:
        with self._open_request_channel(request) as channel:
            data, descriptors, _, _ = socket.recv_fds(channel, _MESSAGE_BYTES_MAX, 1)
        _decode_response(data)
        if not descriptors:  # The kernel drops one for which the receiver has no room.
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
        descriptor = descriptors[0]
        os.set_inheritable(descriptor, False)
        return socket.socket(fileno=descriptor)

    def _open_request_channel(self, request: dict[str, Any]) -> socket.socket:
        channel = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        try:
            with short_path(self._path) as path:
                channel.connect(path)
            channel.sendall(json.dumps(request).encode())
        except OSError:
            channel.close()
            raise
        return channel


def _decode_response(data: bytes) -> dict[str, Any]:
    if not data:
        raise ConnectionResetError("the socket broker is not running")
    response: dict[str, Any] = json.loads(data)
    if "error" in response:
        raise OSError(response["errno"], response["error"])
    return response


def open_broker_socket(place: Path) -> socket.socket:
    """Returns the socket on which `serve` accepts requests. Raises OSError.

    The file exists only when clients can connect, as they wait for it.
    """
    temporary_path = place.with_name(f"{place.name}.new")
    temporary_path.unlink(missing_ok=True)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with short_path(temporary_path) as name:
        listener.bind(name)
    temporary_path.chmod(0o600)
    listener.listen(BACKLOG)
    temporary_path.rename(place)
    return listener


def start_broker(place: Path, lifeline: int, find_keeper: Callable[[], int]) -> int:
    """Forks a broker that serves until the pipe `lifeline` has no writer. Returns its PID. Raises OSError.

    `find_keeper` returns the process that holds the cluster's namespaces, which are created later.
    """
    with open_broker_socket(place) as listener:
        if pid := os.fork():
            return pid
        try:
            first, last = sorted((lifeline, listener.fileno()))
            for start, end in ((3, first), (first + 1, last), (last + 1, os.sysconf("SC_OPEN_MAX"))):
                os.closerange(start, end)  # It must hold neither the locks of its parent nor the pipe's other end.
            serve(listener, lifeline, find_keeper)
        finally:
            os._exit(1)


def serve(listener: socket.socket, lifeline: int | None = None, find_keeper: Callable[[], int] = os.getpid) -> None:
    """Serves requests until `lifeline` ends. A client that is paused before its request delays no other one."""
    selector = selectors.DefaultSelector()
    selector.register(listener, selectors.EVENT_READ)
    if lifeline is not None:
        selector.register(lifeline, selectors.EVENT_READ)
    while True:
        for key, _ in selector.select():
            if key.fd == lifeline:
                return
            # Clients may disconnect at any time, or send something else than a request.
            with contextlib.suppress(OSError, ValueError, LookupError, TypeError):
                if key.fileobj is listener:
                    channel, _ = listener.accept()
                    selector.register(channel, selectors.EVENT_READ, channel)
                    continue
                selector.unregister(key.data)
                with key.data as channel:
                    _handle_request(channel, find_keeper)


def _handle_request(channel: socket.socket, find_keeper: Callable[[], int]) -> None:
    message, outputs, _, _ = socket.recv_fds(channel, _REQUEST_BYTES_MAX, 2)
    try:
        request = json.loads(message)
        if "program" in request:
            root_programs.handle_request(channel, request["program"], outputs, find_keeper)
        else:
            _answer(channel, request)
    finally:
        for output in outputs:
            os.close(output)


def _answer(channel: socket.socket, request: dict[str, Any]) -> None:
    if "owner" in request:
        channel.sendall(json.dumps({"owner": owner_at_all_addresses(*request["owner"])}).encode())
    elif "nameservers" in request:
        text = RESOLV_CONF.read_text(errors="replace") if RESOLV_CONF.exists() else ""
        servers = [_with_numeric_scope(server) for server in resolv.parse(text).nameservers or _DEFAULT_NAMESERVERS]
        channel.sendall(json.dumps({"nameservers": servers}).encode())
    elif "process" in request:
        fields = read_process_stat(int(request["process"])).fields
        channel.sendall(json.dumps({"stat": b" ".join(fields).decode()}).encode())
    else:
        _handle_socket_request(channel, request)


def _with_numeric_scope(server: str) -> str:
    """Replaces the name of a link, as in `fe80::1%wlan0`, by its index: the client's network has other links."""
    ip, _, link = server.partition("%")
    if link:
        with contextlib.suppress(OSError):
            return f"{ip}%{socket.if_nametoindex(link)}"
    return server


def _handle_socket_request(channel: socket.socket, request: dict[str, Any]) -> None:
    try:
        if "network_of" in request:
            with contextlib.closing(NamespaceSockets(int(request["network_of"]))) as network:
                new_socket = network.create_socket()
        else:
            kind = socket.SocketKind(request["kind"])
            family = socket.AF_INET6 if request.get("family") == socket.AF_INET6 else socket.AF_INET
            protocol = socket.IPPROTO_ICMP if request.get("protocol") == socket.IPPROTO_ICMP else 0
            new_socket = _create_socket(family, kind, protocol, request.get("address"))
    except OSError as error:
        channel.sendall(_encode_error(error))
        return
    with new_socket:
        socket.send_fds(channel, [b"{}"], [new_socket.fileno()])


def _encode_error(error: OSError) -> bytes:
    return json.dumps({"errno": error.errno, "error": error.strerror or str(error)}).encode()


def _create_socket(
    family: socket.AddressFamily, kind: socket.SocketKind, protocol: int, address: list[Any] | None
) -> socket.socket:
    new_socket = socket.socket(family, kind, protocol)
    try:
        if address:
            if kind == socket.SOCK_STREAM:
                new_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            new_socket.bind((address[0], address[1]))
            if kind == socket.SOCK_STREAM:
                new_socket.listen(BACKLOG)
    except OSError:
        new_socket.close()
        raise
    return new_socket
