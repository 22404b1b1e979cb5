"""The process that holds the namespaces of a sandbox, and relays connections into and out of its network.

It reads one line of JSON, writes the ports of the machine that lead into the sandbox, and ends with its input. Only
its main thread enters the new network. Another one stays outside, and creates the sockets there.
"""

import asyncio
import fcntl
import json
import os
import socket
import struct
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from minik8s.kit.linux import kernel
from minik8s.kit.machine.mount_flags import locked_mount_flags
from minik8s.kit.net.relay import connect_socket, relay_accepted_socket
from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionTasks

_LOOPBACK = "127.0.0.1"
_SIOCSIFFLAGS = 0x8914
_IFF_UP = 1
_MS_RDONLY = 1
_MS_REMOUNT = 0x20
_CONNECT_TIMEOUT_S = 30.0


class _Relay(NamedTuple):
    """A way from one network into the other: each connection to `listener` is relayed to `target`."""

    listener: socket.socket
    new_socket: Callable[[], socket.socket]  # creates a socket in the network of the target
    target: tuple[str, int]


def main() -> None:
    """Create the sandbox, and keep it until standard input ends."""
    spec = json.loads(sys.stdin.readline())
    try:
        _unshare_namespaces()
        socket.sethostname(spec["hostname"])
        _mount_root_and_volumes(spec["frame"], spec["volumes"])
        for target in spec["read_only"]:
            kernel.mount("none", target, flags=kernel.MS_BIND | _MS_REMOUNT | _MS_RDONLY | locked_mount_flags(target))
        relays, ports = _set_up_network(spec) if spec["has_network"] else ([], spec["ports"])
    except OSError as error:
        sys.exit(f"{error.filename}: {error.strerror}" if error.filename else str(error))
    os.write(sys.stdout.fileno(), f"{json.dumps(ports)}\n".encode())
    asyncio.run(_serve_relays(relays))


def _unshare_namespaces() -> None:
    user = os.geteuid()
    group = os.getegid()
    flags = kernel.CLONE_NEWNS | kernel.CLONE_NEWUTS
    try:
        kernel.unshare(flags)
    except PermissionError:
        kernel.unshare(kernel.CLONE_NEWUSER | flags)
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            Path("/proc/self", name).write_text(text)


def _mount_root_and_volumes(frame: list[list[str]], volumes: list[list[str]]) -> None:
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_SLAVE)  # No mount may show on the machine.
    for source, target in frame:
        with suppress(FileNotFoundError, PermissionError):  # Entries of /tmp come and go.
            kernel.mount(source, target, flags=kernel.MS_BIND | kernel.MS_REC)
    for source, target in volumes:
        kernel.mount(source, target, flags=kernel.MS_BIND)


def _set_up_network(spec: dict[str, Any]) -> tuple[list[_Relay], list[int]]:
    """Enter a new network. Return its relays, and the ports of the machine that lead to the program's ports."""
    listeners = [socket.create_server((_LOOPBACK, 0)) for _ in spec["ports"]]
    outside = ThreadPoolExecutor(1)
    outside.submit(lambda: None).result()  # The thread must begin before this one leaves the machine's network.
    kernel.unshare(kernel.CLONE_NEWNET)
    with socket.socket() as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sh22x", b"lo", _IFF_UP))
    relays = [
        _Relay(listener, socket.socket, target=(_LOOPBACK, port))
        for listener, port in zip(listeners, spec["ports"], strict=True)
    ]

    def new_outside_socket() -> socket.socket:
        return outside.submit(socket.socket).result()

    api_host, api_port = spec["api"]
    for inner_port in {api_port, *spec["api_ports"]}:
        api_listener = socket.create_server((api_host, inner_port))
        relays.append(_Relay(api_listener, new_outside_socket, target=(api_host, api_port)))
    return relays, [listener.getsockname()[1] for listener in listeners]


async def _serve_relays(relays: list[_Relay]) -> None:
    loop = asyncio.get_running_loop()
    ended = asyncio.Event()
    loop.add_reader(sys.stdin, ended.set)
    async with ConnectionTasks() as tasks:
        with ExitStack() as acceptors:
            for listener, new_socket, target in relays:
                relay = partial(_relay_connection, new_socket, target)
                acceptors.enter_context(closing(ConnectionAcceptor(listener, relay, tasks)))
            await ended.wait()


async def _relay_connection(
    new_socket: Callable[[], socket.socket], target: tuple[str, int], client: socket.socket, address: object
) -> None:
    await relay_accepted_socket(client, connect_socket(new_socket(), target, _CONNECT_TIMEOUT_S))


if __name__ == "__main__":
    main()
