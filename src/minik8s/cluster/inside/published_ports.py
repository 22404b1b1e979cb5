"""Leads ports of the machine to a program in a cluster's network, and back, as long as that program runs.

The machine's sockets are opened before the process leaves the machine's network, and the relay is forked afterwards.
"""

import os
import socket
from collections.abc import Callable, Mapping
from contextlib import ExitStack, closing
from functools import partial
from ipaddress import IPv4Address
from typing import NamedTuple
lazy import asyncio

from minik8s.kit.linux import system_calls
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.process.open_files import raise_open_files_limit
lazy from minik8s.kit.net.relay import connect_socket, relay_accepted_socket
lazy from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionTasks

_LOOPBACK_IP = "127.0.0.1"
_PORT_MAX = 65535
_CONNECT_TIMEOUT_S = 5.0
_DRAIN_S = 2.0  # for the data that the program has sent just before its end


class ProgramPort(NamedTuple):
    """An address of the machine, and the port of the program's 127.0.0.1 to which it leads."""

    ip: str
    port: int
    target: int

    @property
    def is_unchanged(self) -> bool:
        """Whether the address is the same on both sides."""
        return (self.ip, self.port) == (_LOOPBACK_IP, self.target)

    @property
    def relay_target(self) -> RelayTarget:
        return RelayTarget((_LOOPBACK_IP, self.target))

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
    """The address to which a listener leads, and the source of sockets in the network of that address."""

    address: tuple[str, int]
    create_socket: Callable[[], socket.socket] = socket.socket


def open_listener(ip: str, port: int) -> socket.socket:
    """Listen in this process's network, with room for a burst of clients. Raises OSError."""
    return socket.create_server((ip, port), backlog=BACKLOG)


def start_relay(targets: Mapping[socket.socket, RelayTarget]) -> None:
    """Relay from listeners to their targets, until this process ends. Raises OSError.

    The relay is no child of this process, whose program might wait for all its children.
    """
    program = system_calls.pidfd_open(os.getpid())
    intermediate = os.fork()
    if intermediate:
        os.waitpid(intermediate, 0)
        return
    try:
        if os.fork() == 0:
            os.setsid()  # The signals of the terminal are for the program.
            nothing = os.open(os.devnull, os.O_RDWR)
            for stream in range(3):  # Whoever reads the program's output waits until all have closed it.
                os.dup2(nothing, stream)
            raise_open_files_limit()
            asyncio.run(_relay_while_running(targets, program))
    finally:
        os._exit(0)


async def _relay_while_running(targets: Mapping[socket.socket, RelayTarget], program: int) -> None:
    loop = asyncio.get_running_loop()
    has_ended = asyncio.Event()
    loop.add_reader(program, has_ended.set)
    async with ConnectionTasks() as tasks:
        with ExitStack() as acceptors:
            for listener, target in targets.items():
                acceptors.enter_context(closing(ConnectionAcceptor(listener, partial(_relay, target), tasks)))
            await has_ended.wait()
        loop.remove_reader(program)
        await asyncio.sleep(_DRAIN_S)


async def _relay(target: RelayTarget, connection: socket.socket, client: object) -> None:
    await relay_accepted_socket(connection, connect_socket(target.create_socket(), target.address, _CONNECT_TIMEOUT_S))
