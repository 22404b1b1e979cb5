"""The process that holds the namespaces of a sandbox, and relays connections into and out of its network.

It reads one line of JSON, writes the ports of the machine and of a rootless cluster that lead into the sandbox, and
ends with its input. Only its main thread enters the new network. Another one stays outside, and creates the sockets
there.
"""

import asyncio
import json
import os
import socket
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from minik8s.kit.linux import kernel
from minik8s.kit.machine.mount_flags import locked_mount_flags
from minik8s.kit.net.backlog import BACKLOG
from minik8s.kit.net.relay import RelayConnection, connect_socket, parse_sockaddr, relay_accepted_socket
from minik8s.kit.netlink import ip_commands, nft_scripts
from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionTasks
from minik8s.kit.rootless.namespace_sockets import NamespaceSockets
from minik8s.kit.rootless.privileged_port_mapping import reachable_port

_LOOPBACK = "127.0.0.1"
_MS_RDONLY = 1
_MS_REMOUNT = 0x20
_CONNECT_TIMEOUT_S = 30.0
_SO_ORIGINAL_DST = 80
_SOCKADDR_IN_BYTES = 16


class _Relay(NamedTuple):
    """A way from one network into the other: each connection to `listener` is relayed to `target`."""

    listener: socket.socket
    new_socket: Callable[[], socket.socket]  # creates a socket in the network of the target
    target: tuple[str, int] | None  # None: the destination that the connection had before it was redirected


def main() -> None:
    """Create the sandbox, and keep it until standard input ends."""
    spec = json.loads(sys.stdin.readline())
    pods = spec["pods"]
    try:
        cluster = NamespaceSockets(pods["holder"]) if pods["holder"] else None  # It must start on the machine.
        _unshare_namespaces()
        socket.sethostname(spec["hostname"])
        _mount_root_and_volumes(spec["frame"], spec["volumes"])
        for target in spec["read_only"]:
            kernel.mount("none", target, flags=kernel.MS_BIND | _MS_REMOUNT | _MS_RDONLY | locked_mount_flags(target))
        relays, ports = _set_up_network(spec, cluster) if spec["has_network"] else ([], spec["ports"])
        from_pods = [_relay_from_cluster(cluster, pods["host_ip"], port) for port in spec["ports"]] if cluster else []
    except OSError as error:
        sys.exit(f"{error.filename}: {error.strerror}" if error.filename else str(error))
    cluster_ports = [relay.listener.getsockname()[1] for relay in from_pods]
    os.write(sys.stdout.fileno(), f"{json.dumps([ports, cluster_ports])}\n".encode())
    asyncio.run(_serve_relays(relays + from_pods))


def _unshare_namespaces() -> None:
    user = os.geteuid()
    group = os.getegid()
    flags = os.CLONE_NEWNS | os.CLONE_NEWUTS
    try:
        kernel.unshare(flags)
    except PermissionError:
        kernel.unshare(os.CLONE_NEWUSER | flags)
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            Path("/proc/self", name).write_text(text)


def _mount_root_and_volumes(frame: list[list[str]], volumes: list[list[str]]) -> None:
    kernel.mount("none", "/", flags=kernel.MS_REC | kernel.MS_SLAVE)  # No mount may show on the machine.
    for source, target in frame:
        with suppress(FileNotFoundError, PermissionError):  # Entries of /tmp come and go.
            kernel.mount(source, target, flags=kernel.MS_BIND | kernel.MS_REC)
    for source, target in volumes:
        kernel.mount(source, target, flags=kernel.MS_BIND)


def _relay_from_cluster(cluster: NamespaceSockets, host_ip: str, port: int) -> _Relay:
    listener = cluster.create_socket()
    listener.bind((host_ip, 0))
    listener.listen(BACKLOG)
    return _Relay(listener, socket.socket, target=(_LOOPBACK, port))


def _set_up_network(spec: dict[str, Any], cluster: NamespaceSockets | None) -> tuple[list[_Relay], list[int]]:
    """Enter a new network. Return its relays, and the ports of the machine that lead to the program's ports."""
    listeners = [socket.create_server((_LOOPBACK, 0)) for _ in spec["ports"]]
    outside = ThreadPoolExecutor(1)
    outside.submit(lambda: None).result()  # The thread must begin before this one leaves the machine's network.
    kernel.unshare(os.CLONE_NEWNET)
    ranges = spec["pods"]["ranges"]
    ip_commands.run(["link set lo up", *(f"route replace local {cidr} dev lo src {_LOOPBACK}" for cidr in ranges)])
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
    if ranges:
        new_socket = cluster.create_socket if cluster else new_outside_socket
        relays.append(_Relay(_redirect_networks(ranges), new_socket, target=None))
    return relays, [listener.getsockname()[1] for listener in listeners]


def _redirect_networks(networks: list[str]) -> socket.socket:
    """Return a listener that gets all TCP connections to these ranges of addresses."""
    listener = socket.create_server((_LOOPBACK, 0))
    rules = [f"ip daddr {cidr} meta l4proto tcp redirect to :{listener.getsockname()[1]}" for cidr in networks]
    chain = nft_scripts.base_chain("ip minik8s", "output", "nat hook output priority -100", rules)
    try:
        nft_scripts.load(f"add table ip minik8s\n{chain}")
    except OSError as error:
        sys.exit(f"the program's network cannot be connected to the pods (nftables: {error}): use --host-network")
    return listener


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
    new_socket: Callable[[], socket.socket], target: tuple[str, int] | None, client: socket.socket, address: object
) -> None:
    await relay_accepted_socket(client, _connect(new_socket, target, client))


async def _connect(
    new_socket: Callable[[], socket.socket], target: tuple[str, int] | None, client: socket.socket
) -> RelayConnection:
    if target is None:
        ip, port = parse_sockaddr(client.getsockopt(socket.SOL_IP, _SO_ORIGINAL_DST, _SOCKADDR_IN_BYTES))
        if (ip, port) == client.getsockname():
            raise ConnectionRefusedError("the connection was not redirected")
        target = ip, reachable_port(ip, port)
    return await connect_socket(new_socket(), target, _CONNECT_TIMEOUT_S)


if __name__ == "__main__":
    main()
