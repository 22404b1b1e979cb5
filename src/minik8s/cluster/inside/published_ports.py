"""Leads ports of the machine to a program in a cluster's network, and back, as long as that program runs.

The machine's sockets are opened before the process leaves the machine's network, and the relay is forked afterwards.
"""

import os
import socket
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from ipaddress import IPv4Address
from pathlib import Path
from typing import NamedTuple
lazy import asyncio
lazy from concurrent.futures import ThreadPoolExecutor

from minik8s.kit.linux import system_calls
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.carried_connections import CARRIED
from minik8s.kit.process.open_files import raise_open_files_limit
lazy from minik8s.kit.net.relay import RelayConnection, adopt_socket, relay_accepted_socket
lazy from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionHandler, ConnectionTasks

_LOOPBACK_IP = "127.0.0.1"
# A server for `localhost` may listen at only one of these, as those of Node.js do.
LOCALHOST_IPS = (_LOOPBACK_IP, "::1")
_PORT_MAX = 65535
CONNECT_TIMEOUT_S = 30.0
_LAST_CLIENTS_S = 5.0  # for those that are still being connected
_CHECK_EVERY_S = 0.2
_THREADS_MAX = 1024  # Each attempt to reach a silent host through a SOCKS proxy keeps one. Further ones wait.


class ProgramPort(NamedTuple):
    """An address of the machine, and the port of the program's localhost to which it leads."""

    ip: str
    port: int
    target: int

    @property
    def is_unchanged(self) -> bool:
        """Whether the address is the same on both sides."""
        return (self.ip, self.port) == (_LOOPBACK_IP, self.target)

    @property
    def relay_target(self) -> RelayTarget:
        return RelayTarget(LOCALHOST_IPS, self.target)

    @classmethod
    def parse(cls, text: str) -> ProgramPort:
        """Parse `[[IP:]MACHINE_PORT:]PORT`. Raises ValueError."""
        match text.split(":"):
            case [target]:
                ip, port = _LOOPBACK_IP, target
            case [port, target]:
                ip = _LOOPBACK_IP
            case [ip, port, target]:
                pass
            case _:
                raise ValueError("it has too many parts")
        if not all(number.isdecimal() and 1 <= int(number) <= _PORT_MAX for number in (port, target)):
            raise ValueError(f"a port is a number from 1 to {_PORT_MAX}")
        return cls(str(IPv4Address(ip)), int(port), int(target))


class RelayTarget(NamedTuple):
    """The hosts to which a listener leads, in the order of trying, and the source of sockets in their network."""

    hosts: tuple[str, ...]
    port: int
    create_socket: Callable[[socket.AddressFamily], socket.socket] = socket.socket

    async def relay(self, connection: socket.socket, client: object) -> None:
        """Begin to relay an accepted connection to this target. Raises OSError."""

        async def connect() -> RelayConnection:
            return await adopt_socket(await self.connect())

        await relay_accepted_socket(connection, connect())

    async def connect(self) -> socket.socket:
        """Connect to the first address that accepts. Raises OSError, and socket.gaierror for an unknown name."""
        loop = asyncio.get_running_loop()
        for host in self.hosts:
            for family, *_, address in await loop.getaddrinfo(host.encode(), self.port, type=socket.SOCK_STREAM):
                with suppress(OSError), ExitStack() as on_failure:
                    connection = on_failure.enter_context(self.create_socket(family))
                    connection.setblocking(False)
                    async with asyncio.timeout(CONNECT_TIMEOUT_S):
                        await loop.sock_connect(connection, address)
                    on_failure.pop_all()
                    return connection
        raise ConnectionRefusedError(f"nothing accepts connections at port {self.port}")


def open_listener(ip: str, port: int) -> socket.socket:
    """Listen in this process's network, with room for a burst of clients. Raises OSError."""
    return socket.create_server((ip, port), backlog=BACKLOG)


def start_relay(
    ports: Mapping[socket.socket, RelayTarget], proxies: Mapping[socket.socket, ConnectionHandler] = frozendict()
) -> None:
    """Relay from listeners to their targets, until this process and their connections end. Raises OSError.

    `proxies` stay open for all processes of this mount namespace, such as an editor that has gone to the background.
    The relay is no child of this process, whose program might wait for all its children.
    """
    program = system_calls.pidfd_open(os.getpid())
    intermediate = os.fork()
    if intermediate:
        os.waitpid(intermediate, 0)
        return
    try:
        _drop_inherited_descriptors()
        if os.fork() == 0:
            os.setsid()  # The signals of the terminal are for the program.
            raise_open_files_limit()
            asyncio.run(_relay_while_running(ports, proxies, program))
    finally:
        os._exit(0)


def _drop_inherited_descriptors() -> None:
    """Let go of the program's pipes and locks, for which others wait. Python's own descriptors are not inheritable."""
    nothing = os.open(os.devnull, os.O_RDWR)
    for entry in Path("/proc/self/fd").iterdir():
        with suppress(OSError):  # That of the listing is closed already.
            if os.get_inheritable(descriptor := int(entry.name)):
                os.dup2(nothing, descriptor)


async def _relay_while_running(
    ports: Mapping[socket.socket, RelayTarget], proxies: Mapping[socket.socket, ConnectionHandler], program: int
) -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(_THREADS_MAX))
    async with ConnectionTasks() as tasks:
        port_acceptors = [ConnectionAcceptor(listener, target.relay, tasks) for listener, target in ports.items()]
        proxy_acceptors = [ConnectionAcceptor(listener, handler, tasks) for listener, handler in proxies.items()]
        await _wait_for_end(program)
        for acceptor in port_acceptors:
            acceptor.close()
        # A second search finds the child of a process that has forked and ended during the first.
        while proxies and (process := _open_other_process() or _open_other_process()):
            await _wait_for_end(process)
        for acceptor in proxy_acceptors:
            acceptor.close()
        # A slow client may not have read all that the program has sent.
        await tasks.wait(_LAST_CLIENTS_S)
        while CARRIED.open:  # noqa: ASYNC110 (connections signal their end to no one)
            await asyncio.sleep(_CHECK_EVERY_S)


async def _wait_for_end(process: int) -> None:
    """Wait for the process of a pidfd, and close that."""
    loop = asyncio.get_running_loop()
    has_ended = asyncio.Event()
    loop.add_reader(process, has_ended.set)
    await has_ended.wait()
    loop.remove_reader(process)
    os.close(process)


def _open_other_process() -> int | None:
    """Return the pidfd of another process in this mount namespace, if there is one."""
    namespace = Path("/proc/self/ns/mnt").readlink()
    for entry in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):  # It has ended, or belongs to another user.
            if int(entry.name) != os.getpid() and (entry / "ns/mnt").readlink() == namespace:
                return system_calls.pidfd_open(int(entry.name))
    return None
