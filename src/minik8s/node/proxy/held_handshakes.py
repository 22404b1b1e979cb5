"""Holds back the first packet (SYN) of each TCP connection that leaves the cluster, until its destination has answered.

Otherwise the egress relay would accept every connection, and all ports would look open. A rule drops each SYN after a
packet socket has copied it. The relay connects to the destination, and sends the SYN again with a mark, by which it
reaches either the relay's port or a closed one. While no relay runs, clients repeat their packets.
"""

import asyncio
import ctypes
import socket
import struct
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from typing import NamedTuple

from minik8s.kit.net.relay import RelayConnection
from minik8s.kit.netlink import nft_scripts
from minik8s.kit.process.listener import ConnectionTasks
from minik8s.node.proxy.icmp_messages import UNREACHABLE, report_unreachable
from minik8s.node.proxy.sockets import Address

_ACCEPTED = 0x6D380002
_REFUSED = 0x6D380003
# The rules go into the cluster's own table (cluster/plan/network.py).
_RULES = """\
add chain ip minik8s hold {{ type filter hook prerouting priority -300; }}
flush chain ip minik8s hold
add rule ip minik8s hold iifname "{link}" tcp flags and 0x12 == 0x02 drop
add chain ip minik8s release {{ type nat hook output priority -110; }}
flush chain ip minik8s release
add rule ip minik8s release meta mark {accepted} meta l4proto tcp dnat to {ip}:{port}
add rule ip minik8s release meta mark {refused} meta l4proto tcp dnat to {ip}:1
"""
_ONLY_SYNS = (  # in classic BPF: the code, two distances of jumps, and a value
    (0x30, 0, 0, 9),  # Load the protocol.
    (0x15, 0, 5, socket.IPPROTO_TCP),
    (0xB1, 0, 0, 0),  # Load the length of the IP header as the index.
    (0x50, 0, 0, 13),  # Load the flags of TCP.
    (0x54, 0, 0, 0x12),  # Keep SYN and ACK.
    (0x15, 0, 1, 0x02),
    (0x06, 0, 0, 0xFFFF),  # Keep the packet.
    (0x06, 0, 0, 0),  # Ignore it.
)
_SO_ATTACH_FILTER = 26
_ETH_P_IP = 0x0800
_PACKET_BYTES_MAX = 0xFFFF
_RECEIVE_BUFFER_BYTES = 1 << 20  # If it is full, clients repeat their packets.
# Beyond that, the oldest attempt ends, so that those to a silent host delay no others. Its client repeats its packet.
_ATTEMPTS_PER_CLIENT_MAX = 1024
_BURST = 64  # packets, before other sockets have their turn
_ACCEPT_TIMEOUT_S = 10.0
_SOURCE = slice(12, 16)  # in the header of IPv4
_DESTINATION = slice(16, 20)
_CHECKSUM = slice(16, 18)  # in that of TCP


class HeldSyn(NamedTuple):
    """The first packet of a connection, and the ends of that connection."""

    client: Address
    destination: Address
    packet: bytes


class _Handshake(NamedTuple):
    server: RelayConnection
    is_taken: asyncio.Event


class HandshakeHolder:
    """Answers the connections that arrive by `link` as their destinations do, until `close`."""

    def __init__(
        self,
        link: str,
        relay: Address,
        connect: Callable[[Address], Awaitable[RelayConnection]],
        tasks: ConnectionTasks,
    ) -> None:
        """`relay` is the listener that calls `take_server`, at the address of `link`. Raises OSError."""
        self._connect = connect
        self._tasks = tasks
        self._handshakes: dict[tuple[Address, Address], _Handshake] = {}  # whose destination has accepted
        self._attempts: dict[str, dict[tuple[Address, Address], asyncio.Task[None]]] = {}
        """Those without an answer, by the client's IP address, the oldest first."""
        self._loop = asyncio.get_running_loop()
        with ExitStack() as sockets:
            self._receiver = sockets.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM))
            self._sender = sockets.enter_context(socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW))
            _receive_syns(self._receiver, link)
            nft_scripts.load(holding_rules(link, relay))
            self._sockets = sockets.pop_all()
        self._loop.add_reader(self._receiver, self._read_packets)

    def take_server(self, client: Address, destination: Address) -> RelayConnection | None:
        """Returns the connection that was opened for an accepted client; None if its handshake was not held."""
        handshake = self._handshakes.get((client, destination))
        if handshake is None or handshake.is_taken.is_set():
            return None
        handshake.is_taken.set()
        return handshake.server

    def close(self) -> None:
        """Stops answering. The rules stay for the next process."""
        self._loop.remove_reader(self._receiver)
        self._sockets.close()

    def _read_packets(self) -> None:
        for _ in range(_BURST):
            try:
                syn = parse_syn(self._receiver.recv(_PACKET_BYTES_MAX, socket.MSG_DONTWAIT))
            except OSError:  # BlockingIOError is one
                return
            if syn:
                self._handle_syn(syn)

    def _handle_syn(self, syn: HeldSyn) -> None:
        ends = (syn.client, syn.destination)
        if ends in self._handshakes:  # The client repeats a packet that was lost after its release.
            self._release(syn, _ACCEPTED)
            return
        attempts = self._attempts.setdefault(syn.client[0], {})
        if ends not in attempts:
            if len(attempts) >= _ATTEMPTS_PER_CLIENT_MAX:
                attempts.pop(next(iter(attempts))).cancel()
            attempts[ends] = self._tasks.create_task(self._answer(syn))

    async def _answer(self, syn: HeldSyn) -> None:
        ends = (syn.client, syn.destination)
        try:
            handshake = _Handshake(await self._connect(syn.destination), asyncio.Event())
        except TimeoutError:  # The client decides how long it waits. Its next SYN starts another attempt.
            return
        except OSError as error:
            self._refuse(syn, error)
            return
        finally:
            self._forget_attempt(syn)
        self._handshakes[ends] = handshake
        try:
            self._release(syn, _ACCEPTED)
            async with asyncio.timeout(_ACCEPT_TIMEOUT_S):
                await handshake.is_taken.wait()
        finally:
            del self._handshakes[ends]
            if not handshake.is_taken.is_set():
                handshake.server.reset()

    def _refuse(self, syn: HeldSyn, error: OSError) -> None:
        """Lets the client fail with the reason, because a refusal would say that the destination is up."""
        if error.errno in UNREACHABLE:
            report_unreachable(syn.packet, error.errno, client_ip=syn.client[0], destination_ip=syn.destination[0])
        else:
            self._release(syn, _REFUSED)

    def _forget_attempt(self, syn: HeldSyn) -> None:
        ends = (syn.client, syn.destination)
        attempts = self._attempts.get(syn.client[0], {})
        if attempts.get(ends) is asyncio.current_task():  # A cancelled attempt may have a successor.
            del attempts[ends]
            if not attempts:
                del self._attempts[syn.client[0]]

    def _release(self, syn: HeldSyn, mark: int) -> None:
        with suppress(OSError):  # The client repeats its packet.
            self._sender.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, mark)
            self._sender.sendto(syn.packet, socket.MSG_DONTWAIT, syn.destination)


def holding_rules(link: str, relay: Address) -> str:
    """Returns the script that drops the SYNs from a link, and leads those that are sent again."""
    ip, port = relay
    return _RULES.format(link=link, ip=ip, port=port, accepted=_ACCEPTED, refused=_REFUSED)


def parse_syn(packet: bytes) -> HeldSyn | None:
    """Reads a packet; None if it is too short. Adds the checksum, which virtual links leave out."""
    header_words = int.from_bytes(packet[:1]) & 0xF  # The low half of the first byte is the length of IPv4's header.
    header = packet[: 4 * header_words]
    segment = bytearray(packet[len(header) :])
    if len(header) < _DESTINATION.stop or len(segment) < _CHECKSUM.stop:
        return None

    segment[_CHECKSUM] = bytes(2)
    pseudo_header = header[_SOURCE] + header[_DESTINATION] + struct.pack("!HH", socket.IPPROTO_TCP, len(segment))
    # The one's complement sum of the 16-bit words is the remainder of all data, as one number, by 0xFFFF (RFC 1071).
    data_as_number = int.from_bytes(pseudo_header + segment + bytes(len(segment) % 2))
    segment[_CHECKSUM] = (-data_as_number % 0xFFFF).to_bytes(2)

    source_port, destination_port = struct.unpack_from("!HH", segment)
    client = (socket.inet_ntoa(header[_SOURCE]), source_port)
    return HeldSyn(client, (socket.inet_ntoa(header[_DESTINATION]), destination_port), header + segment)


def _receive_syns(receiver: socket.socket, link: str) -> None:
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in _ONLY_SYNS))
    receiver.setsockopt(
        socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(_ONLY_SYNS), ctypes.addressof(program))
    )
    receiver.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _RECEIVE_BUFFER_BYTES)
    receiver.bind((link, _ETH_P_IP))
