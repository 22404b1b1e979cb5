"""Finds the ports on which the programs of a pod listen.

The kernel has no event for a new listener, so the relay asks several times a second. For an idle pod, that only reads
the number of its sockets.
"""

import os
import re
import socket
from contextlib import ExitStack, suppress
from ipaddress import ip_address
from pathlib import Path

from minik8s.kit.linux import tcp_listeners
from minik8s.kit.linux.proc_files import read_tcp_sockets

# While the number of sockets is unchanged, so many reads in a row skip the list of listeners. The next one does not,
# because the number also stays the same if a program closes one port and opens another.
_SKIPS_MAX = 9
_OWN_UDP_SOCKETS = 1  # that of the relay for DNS queries
_IN_USE = re.compile(rb"TCP6?: inuse (\d+)")  # TCP: inuse 3 orphan 0 tw 0 alloc 5 mem 1
_UDP_IN_USE = re.compile(rb"UDP6?: inuse (\d+)")
_LOOPBACK = ("127.0.0.1", "::1")


class PodPortReader:
    """Reads the open ports at the address `ip` in the network of the process `pid`, to which `diag` belongs.

    `files` closes what it opens.
    """

    def __init__(self, pid: int, ip: str, diag: socket.socket, files: ExitStack) -> None:
        self._ip = ip
        self._diag = diag
        self._counter = _SocketCounter(pid, _IN_USE, files)
        self._listeners: list[tcp_listeners.TcpListener] = []
        self._ports: set[int] = set()
        self._skips = 0

    def read(self) -> set[int]:
        """Returns the ports. Raises OSError."""
        if self._skips < _SKIPS_MAX and self._counter.count() == len(self._listeners):
            self._skips += 1
            return self._ports
        return self.read_anew()

    def read_anew(self) -> set[int]:
        """Returns the ports, even if the number of sockets is unchanged. Raises OSError."""
        self._skips = 0
        listeners = tcp_listeners.list_listeners(self._diag)
        if listeners != self._listeners:
            self._listeners = listeners
            ports = {listener.port for listener in listeners if listener.ip != "127.0.0.1"}
            self._ports = {port for port in ports if tcp_listeners.find_listener(self._diag, self._ip, port)}
        return self._ports


class PodUdpPortReader:
    """Reads the UDP ports that are open to any client at the address `ip`, in the network of the process `pid`."""

    def __init__(self, pid: int, ip: str, files: ExitStack) -> None:
        self._tables = [Path(f"/proc/{pid}/net/{name}") for name in ("udp", "udp6")]
        self._addresses = {ip_address(text) for text in ("0.0.0.0", "::", ip, f"::ffff:{ip}")}  # noqa: S104 (no bind)
        self._counter = _SocketCounter(pid, _UDP_IN_USE, files)
        self._count = 0
        self._ports: set[int] = set()
        self._skips = 0

    def read(self) -> set[int]:
        """Returns the ports. Raises OSError."""
        count = self._counter.count()
        if count == self._count and (self._skips < _SKIPS_MAX or count == _OWN_UDP_SOCKETS):
            self._skips += 1
            return self._ports
        ports: set[int] = set()
        for table in self._tables:
            with suppress(FileNotFoundError):
                sockets = read_tcp_sockets(table)  # The tables of both protocols begin with the same columns.
                ports |= {udp.port for udp in sockets if udp.ip in self._addresses and not udp.remote_port}
        self._count, self._skips, self._ports = count, 0, ports
        return ports


class _SocketCounter:
    """Counts the sockets of one protocol in the network of a process."""

    def __init__(self, pid: int, in_use: re.Pattern[bytes], files: ExitStack) -> None:
        self._in_use = in_use
        self._descriptors: list[int] = []
        for name in ("sockstat", "sockstat6"):
            with suppress(FileNotFoundError):  # The kernel may lack IPv6.
                descriptor = os.open(f"/proc/{pid}/net/{name}", os.O_RDONLY)
                self._descriptors.append(descriptor)
                files.callback(os.close, descriptor)

    def count(self) -> int:
        text = b"".join([os.pread(descriptor, 1024, 0) for descriptor in self._descriptors])
        return sum(map(int, self._in_use.findall(text)))


def listening_ports(pid: int) -> set[int]:
    """Returns the ports from /proc, where sock_diag is not available. That takes milliseconds.

    A process that has ended has none.
    """
    ports = set()
    for name in ("tcp", "tcp6"):
        with suppress(OSError):
            for tcp_socket in read_tcp_sockets(Path(f"/proc/{pid}/net/{name}")):
                if tcp_socket.is_listening and str(tcp_socket.ip) not in _LOOPBACK:
                    ports.add(tcp_socket.port)
    return ports
