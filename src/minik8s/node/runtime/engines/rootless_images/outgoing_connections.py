"""Relays the TCP connections that leave a pod, through the machine's network.

The destination is connected first (kit/rootless/held_handshakes.py), so that the pod is refused if its port is closed.
A connection that NetworkPolicies forbid gets no answer, as with `oci`. They are asked again for each repeated packet.
"""

import asyncio
import socket

from minik8s.kit.net.relay import RelayConnection, connect_socket, parse_sockaddr, relay_accepted_socket
from minik8s.kit.process.listener import ConnectionTasks
from minik8s.kit.rootless import held_handshakes
from minik8s.kit.rootless.held_handshakes import Address, HeldSyn
from minik8s.kit.rootless.pod import RelaySockets
from minik8s.kit.rootless.port_owners import refuse_foreign_port
from minik8s.kit.rootless.privileged_port_mapping import reachable_port
from minik8s.node.runtime.engines.rootless_images.pod_policy import PodPolicy
from minik8s.node.runtime.engines.rootless_images.port_updates import request_port_update
from minik8s.node.runtime.engines.rootless_images.spare_descriptors import require_spare_descriptors

CONNECT_TIMEOUT_S = 30.0
HANDSHAKES_MAX = 1024  # at a time; further packets are ignored, and their clients repeat them
_ARRIVAL_TIMEOUT_S = 5.0  # A client that has not arrived by then has given up.
_SO_ORIGINAL_DST = 80  # the socket option with the destination that a connection had before its redirection
_SOCKADDR_IN_BYTES = 16


class _Handshake:
    """A connection of the pod that the relay has not yet accepted."""

    def __init__(self) -> None:
        self.server: RelayConnection | None = None  # set while it waits for its client
        self.has_client = asyncio.Event()


class OutgoingConnections:
    """Connects the clients of the pod with the address `ip` to their destinations."""

    def __init__(self, ip: str, policy: PodPolicy, tasks: ConnectionTasks) -> None:
        self._ip = ip
        self._policy = policy
        self._tasks = tasks
        self._handshakes: dict[tuple[int, Address], _Handshake] = {}  # by source port and destination

    def begin_handshake(self, packet: bytes, sockets: RelaySockets) -> None:
        """Begins to connect to the destination of a packet that is held."""
        syn = held_handshakes.parse_syn(packet)
        if syn is None:
            return
        key = syn.source_port, syn.destination
        if repeated := self._handshakes.get(key):
            if repeated.server:
                held_handshakes.release(syn, sockets.accepted)
        elif len(self._handshakes) < HANDSHAKES_MAX:
            self._handshakes[key] = _Handshake()
            self._tasks.create_task(self._answer(syn, sockets))

    async def relay(self, client: socket.socket, address: Address) -> None:
        """Relays a connection that was redirected in the pod's network. Raises OSError."""
        _, source_port = address
        await relay_accepted_socket(client, self._server_for(client, source_port))

    async def _answer(self, syn: HeldSyn, sockets: RelaySockets) -> None:
        """Connects to the destination, and then lets the held packet go on: to be accepted, or to be refused."""
        handshake = self._handshakes[syn.source_port, syn.destination]
        try:
            handshake.server = await self._connect(*syn.destination)
            held_handshakes.release(syn, sockets.accepted)
            async with asyncio.timeout(_ARRIVAL_TIMEOUT_S):
                await handshake.has_client.wait()
        except TimeoutError:
            pass  # The destination is silent, or the client has left.
        except OSError:
            held_handshakes.release(syn, sockets.refused)
        finally:
            del self._handshakes[syn.source_port, syn.destination]
            if handshake.server:  # No client has taken it.
                handshake.server.reset()

    async def _server_for(self, client: socket.socket, source_port: int) -> RelayConnection:
        """Returns the connection that a handshake has prepared for this client, or else a new one."""
        require_spare_descriptors()
        destination = parse_sockaddr(client.getsockopt(socket.SOL_IP, _SO_ORIGINAL_DST, _SOCKADDR_IN_BYTES))
        if destination == client.getsockname():
            raise ConnectionRefusedError("the connection would lead to the relay itself")
        if server := self._take_server(self._handshakes.get((source_port, destination))):
            return server
        # The redirection changes a source port that is also in use for another destination.
        for (_, address), handshake in reversed(self._handshakes.items()):
            if address == destination and (server := self._take_server(handshake)):
                return server
        return await self._connect(*destination)

    def _take_server(self, handshake: _Handshake | None) -> RelayConnection | None:
        if handshake is None or handshake.server is None:
            return None
        server = handshake.server
        handshake.server = None
        handshake.has_client.set()
        return server

    async def _connect(self, ip: str, port: int) -> RelayConnection:
        if not self._policy.allows_outgoing(self._ip, (ip, port), "TCP"):
            raise TimeoutError("NetworkPolicies forbid the connection")
        require_spare_descriptors()
        port = reachable_port(ip, port)
        try:
            return await self._open_connection(ip, port)
        except ConnectionRefusedError:
            if not await request_port_update(ip, CONNECT_TIMEOUT_S):
                raise
        return await self._open_connection(ip, port)

    async def _open_connection(self, ip: str, port: int) -> RelayConnection:
        refuse_foreign_port(ip, port)
        source_ip = self._ip if ip.startswith("127.") else ""
        return await connect_socket(socket.socket(), (ip, port), CONNECT_TIMEOUT_S, source_ip=source_ip)
