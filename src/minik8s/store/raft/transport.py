"""The network connections between store members: one TLS connection for each pair, with size-limited msgpack messages.

The member whose name sorts first connects to the other one. The other one connects only if there has been no connection
for a while, as a member with an old log may not know the address of a new one.

    TLS (`peer_protocol`) ─▶ a PeerHandshake and the cluster id from each side (`peer_admission`) ─▶ Raft's messages

The length of a frame is checked before its bytes are stored. If a connection cannot take a message, it is closed, and
Raft sends the message again. A peer may send one of the `peer_queries` in place of its handshake.

A member that has no connection to a peer keeps asking it for its origin, which shows whether a forced store has
replaced this one. Only the answer of a dialled address counts, so a forced copy at other addresses has no say.
"""

import asyncio
import random
import socket
import ssl
from collections.abc import Callable, Mapping
from typing import cast

import msgspec

from minik8s.kit.crypto.subject import identity_of_peer
from minik8s.kit.crypto.tls_policy import names_address
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.process import descriptor_reserve
from minik8s.kit.process.errors import StartError
from minik8s.kit.process.listener import close_servers
from minik8s.kit.process.log import get_logger
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.life import CATCH_UP
from minik8s.store.raft.measurements import PeerTraffic, RaftMeasurements
from minik8s.store.raft.messages import (
    ADDRESS_NUMBER,
    CLUSTER_ID_NUMBER,
    FOUNDING_NUMBER,
    PING_NUMBER,
    PONG_NUMBER,
    ROSTER_QUERY,
    UNLISTED_NUMBER,
    MembershipChangeReply,
    Message,
    OriginQuery,
    PeerHandshake,
    decode_message,
)
from minik8s.store.raft.network import MessageReceiver
from minik8s.store.raft.peer_admission import PeerAdmission, PeerHandshakeRefused, origin_of
from minik8s.store.raft.peer_protocol import (
    LENGTH_BYTES,
    UNNAMED,
    agreed_protocol,
    encode_with_length,
    peer_tls_contexts,
)
from minik8s.store.raft.peer_queries import query_origin

log = get_logger(__name__)

_HELLO_BYTES_MAX = 1024
_TRIES_BEFORE_WARNING = 20


class SocketNetwork(PeerAdmission):
    """Keeps a Raft member connected with its peers, and sends and receives its messages."""

    def __init__(
        self,
        config: RaftConfig,
        rng: random.Random,
        *,
        cluster_id: Callable[[], int] = lambda: 0,
        take_token: Callable[[str], bool] = lambda token: False,
        on_listening: Callable[[], None] = lambda: None,
        on_origin: Callable[[tuple[str, int], str], None] = lambda address, origin: None,
        on_origins_asked: Callable[[], None] = lambda: None,
        measurements: RaftMeasurements | None = None,
    ) -> None:
        """Take the functions through which the network asks its member.

        `cluster_id` returns 0 while the id is unknown. `take_token` returns whether the member has made a peer's token
        its own. `on_origin` gets the origin of the store at a peer's address. `on_origins_asked` is called once, when
        all peers of the start have answered or refused, or an election timeout has passed.
        """
        super().__init__(config, cluster_id=cluster_id, take_token=take_token)
        self._on_listening = on_listening
        self._on_origin = on_origin
        self._on_origins_asked = on_origins_asked
        self._rng = rng
        self._measurements = measurements
        self._dialling: dict[str, list[asyncio.Task[None]]] = {}
        self._group: asyncio.TaskGroup | None = None
        self._client_context: ssl.SSLContext | None = None
        self._links: dict[str, PeerLink] = {}
        self._unidentified: set[PeerLink] = set()  # the connections whose handshake is not accepted yet

    async def run(self, receiver: MessageReceiver) -> None:
        self._receiver = receiver
        server_context, self._client_context = peer_tls_contexts(self.config)
        reserve = descriptor_reserve.DescriptorReserve(descriptor_reserve.FROM_PEERS)
        servers = []
        try:
            for host, port in (self.config.listen, *self.config.also_listen):
                try:
                    server = await reserve.create_server(
                        lambda: PeerLink(self, expected=None), host, port, context=server_context
                    )
                except OSError as error:
                    raise StartError(f"cannot listen for peers on {host}:{port}: {error.strerror}") from error
                servers.append(server)
            self._on_listening()
            async with asyncio.TaskGroup() as self._group:
                self._dial_peers()
                await self._ask_origins_at_start(self._group)
                if self._measurements:
                    await self._ping_peers(self._measurements)
                await asyncio.Event().wait()
        finally:
            self._group = None
            try:
                await close_servers(*servers)
            finally:
                for link in [*self._links.values(), *self._unidentified]:
                    link.abort()

    def set_peers(self, peers: Mapping[str, tuple[str, int]]) -> None:
        """Replace the peers: disconnect those that were removed or have moved, and dial the new addresses."""
        former_peers = self._removed | self._peers.keys()
        self._removed = former_peers - peers.keys()
        moved_or_removed = {name for name, address in self._peers.items() if peers.get(name) != address}
        self._peers = dict(peers)

        for name in sorted(moved_or_removed):
            if self._receiver:
                self._receiver.set_problem(f"origin of {name}", None)
                self._receiver.set_problem(f"store of {name}", None)
            for task in self._dialling.pop(name, ()):
                task.cancel()
            if link := self._links.get(name):
                link.abort()
        self._dial_peers()

    def send(self, peer: str, message: Message) -> None:
        if link := self._links.get(peer):
            link.write(message)
        elif self._measurements:
            self._measurements.traffic[peer].failed_sends += 1

    def is_writable(self, peer: str) -> bool:
        link = self._links.get(peer)
        return link is not None and not link.is_full

    def _dial_peers(self) -> None:
        if self._group is None:
            return
        for peer, address in self._peers.items():
            if peer not in self._dialling:
                self._dialling[peer] = [
                    self._group.create_task(self._keep_connected(peer)),
                    self._group.create_task(self._keep_asking_origin(peer, address)),
                ]

    async def _ask_origins_at_start(self, group: asyncio.TaskGroup) -> None:
        """Ask all peers at once. An answer that comes after the election timeout still counts."""
        queries = [group.create_task(self._ask_origin(peer, address)) for peer, address in self._peers.items()]
        if queries:
            await asyncio.wait(queries, timeout=self.config.election_timeout_s)
        self._on_origins_asked()

    async def _keep_asking_origin(self, peer: str, address: tuple[str, int]) -> None:
        while True:
            await asyncio.sleep(self.config.dial_retry_max_s)
            if link := self._links.get(peer):
                await link.closed.wait()
            else:
                await self._ask_origin(peer, address)

    async def _ask_origin(self, peer: str, address: tuple[str, int]) -> None:
        origin = await query_origin(self.config, self._client_context, peer=peer, address=address, token=self._token)
        if self.address_of(peer) == address:  # The peer may have moved or left meanwhile.
            self.on_origin_of_dialled_peer(peer, origin)

    async def _keep_connected(self, peer: str) -> None:
        """Dial a peer, and again whenever the connection has ended, until cancelled."""
        host, port = self._peers[peer]
        context = self._client_context
        certified_name = host if self.config.tls_policy else peer
        server_hostname = certified_name if context else None
        loop = asyncio.get_running_loop()
        backoff = Backoff(self._rng, self.config.dial_retry_s, self.config.dial_retry_max_s)
        while True:
            if self.config.name > peer:  # The peer's name sorts first, so it gets time to dial.
                await asyncio.sleep(self.config.dial_reverse_s * (1 + self._rng.random()))
                if peer in self._links:
                    continue
            try:
                async with asyncio.timeout(self.config.hello_timeout_s):
                    _, link = await loop.create_connection(
                        lambda: PeerLink(self, peer), host, port, ssl=context, server_hostname=server_hostname
                    )
            except Exception as error:  # Name and address come from a client, and stay in the log of every member.
                if backoff.attempts == _TRIES_BEFORE_WARNING:
                    log.warning(
                        "cannot reach a peer; still trying", peer=peer, address=f"{host}:{port}", why=str(error)
                    )
            else:
                await link.closed.wait()
                if link.is_established:
                    backoff.reset()
            await asyncio.sleep(backoff.next_delay_s())

    async def _ping_peers(self, measurements: RaftMeasurements) -> None:
        """Measure round trips until cancelled. Raft's own replies would not do, because they wait for the disk."""
        while True:
            await asyncio.sleep(measurements.ping_interval_s)
            for peer in self._peers:
                sent_us = int(measurements.clock.monotonic_s() * 1e6)
                self.send(peer, MembershipChangeReply(PING_NUMBER, sent_us, 0))
            self._notify_unlisted_peers()

    def _notify_unlisted_peers(self) -> None:
        """Tell removed members that were admitted: for their certificate, or while this member was not current."""
        for peer in sorted(self._links.keys() - self._peers.keys()):
            self.send(peer, self.build_unlisted_notice(peer))

    # Called by PeerLink.

    def on_origin_of_dialled_peer(self, peer: str, origin: str) -> None:
        if origin and (address := self.address_of(peer)):
            self._on_origin(address, origin)

    def on_pong(self, peer: str, sent_us: int) -> None:
        if measurements := self._measurements:
            measurements.on_round_trip(peer, measurements.clock.monotonic_s() - sent_us / 1e6)

    def register_link(self, link: PeerLink) -> bool:
        """Register a new connection. Returns False if too many connections have not identified themselves."""
        self._unidentified.add(link)
        return len(self._unidentified) <= self.config.max_unidentified

    def on_link_established(self, link: PeerLink, peer: str) -> None:
        self._unidentified.discard(link)
        if old_link := self._links.pop(peer, None):
            # The peer has connected again, so it knows that the old connection is broken.
            old_link.abort()
            self._require_receiver().on_disconnected(peer)
        self._links[peer] = link
        if self._measurements:
            link.traffic = self._measurements.traffic[peer]
        self._require_receiver().set_problem(f"store of {peer}", None)
        self._require_receiver().on_connected(peer)

    def on_link_closed(self, link: PeerLink) -> None:
        self._unidentified.discard(link)
        if link.peer and self._links.get(link.peer) is link:
            del self._links[link.peer]
            self._require_receiver().on_disconnected(link.peer)

    def on_refused(self, peer: str | None, why: str) -> None:
        """Report a refused message of a peer as the likely reason why this member is behind."""
        node = self._require_receiver()
        if peer and not node.is_current():
            node.set_problem(CATCH_UP, f"it refuses the messages of {peer}: {why}")

    def deliver_message(self, peer: str, message: Message) -> None:
        self._require_receiver().on_message(peer, message)


class PeerLink(asyncio.Protocol):
    """A connection to a peer: opened to the member `expected`, or accepted (None) from any member."""

    def __init__(self, network: SocketNetwork, expected: str | None) -> None:
        self._network = network
        self._config = network.config
        self._dialled_peer = expected
        self._transport: asyncio.Transport | None = None
        self._buffer = bytearray()
        self._hello_timer: asyncio.TimerHandle | None = None
        self._address_check: asyncio.Future[bool] | None = None
        self.peer: str | None = None
        self.protocol = UNNAMED
        self.traffic = PeerTraffic()
        self._origin: str | None = None
        """The origin of the cluster that this connection belongs to."""
        self._has_other_origin = False
        self._hello_with_other_token: PeerHandshake | None = None
        self.is_established = False
        self.is_full = False
        self.closed = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)  # uvloop's transports have the methods but not the type
        self.protocol = agreed_protocol(self._config, transport)
        if connection := transport.get_extra_info("socket"):
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(self._config.unheard_s * 1000))
        if not self._network.register_link(self):
            self.abort()
            return

        self._hello_timer = asyncio.get_running_loop().call_later(self._config.hello_timeout_s, self._give_up)
        if self._dialled_peer:
            self._origin = self._network.origin()
            self._send_handshake(self._dialled_peer)
        elif self._config.tls_policy and self._config.tls_policy.verifies_client_addresses:
            self._start_address_check(self._transport)

    def _start_address_check(self, transport: asyncio.Transport) -> None:
        """Read nothing until it is known that the peer's certificate names its address. That may need DNS."""
        transport.pause_reading()
        certificate = transport.get_extra_info("peercert") or {}
        address, *_ = transport.get_extra_info("peername") or [""]
        self._address_check = asyncio.get_running_loop().run_in_executor(None, names_address, certificate, address)
        self._address_check.add_done_callback(self._on_address_checked)

    def _on_address_checked(self, check: asyncio.Future[bool]) -> None:
        if check.cancelled() or self._transport is None or self._transport.is_closing():
            return
        if check.result():
            self._transport.resume_reading()
        else:
            log.warning("refused a peer whose certificate does not name its address", peer=self._remote_address())
            self.abort()

    def connection_lost(self, error: Exception | None) -> None:
        if self._address_check:
            self._address_check.cancel()
        if self._hello_timer:
            self._hello_timer.cancel()
        self._network.on_link_closed(self)
        self.closed.set()

    def pause_writing(self) -> None:
        self.is_full = True

    def resume_writing(self) -> None:
        self.is_full = False

    def data_received(self, data: bytes) -> None:
        if self._transport is None or self._transport.is_closing():
            return
        self.traffic.received_bytes += len(data)
        buffer = self._buffer
        buffer += data
        start = 0
        try:
            while len(buffer) - start >= LENGTH_BYTES:
                length = int.from_bytes(buffer[start : start + LENGTH_BYTES], "little")
                if length > (self._config.max_frame_bytes if self.peer else _HELLO_BYTES_MAX):
                    raise PeerHandshakeRefused(f"a frame of {length} bytes is too large")
                end = start + LENGTH_BYTES + length
                if len(buffer) < end:
                    break
                message = decode_message(memoryview(bytes(buffer[start + LENGTH_BYTES : end])))
                start = end
                self._on_frame(message)
            if self._hello_with_other_token:  # only now, as what follows the handshake may show another store
                self._network.take_token(self._hello_with_other_token)
        except (PeerHandshakeRefused, msgspec.MsgspecError) as error:
            log.warning("closing a peer connection", peer=self.peer or self._remote_address(), why=str(error))
            self._network.on_refused(self.peer, str(error))
            self.abort()
            return
        if start:
            del buffer[:start]
        if not self.is_established:
            self._establish()

    def write(self, message: Message, following: bytes = b"") -> None:
        """Send a message, and in the same write the encoded frames `following`."""
        if self._transport is None or self._transport.is_closing():
            return
        data = encode_with_length(message) + following
        self.traffic.sent_bytes += len(data)
        self._transport.write(data)
        if self._transport.get_write_buffer_size() > self._config.max_unsent_bytes:
            log.warning("closing a peer connection", peer=self.peer, why="it does not accept data")
            self.abort()

    def abort(self) -> None:
        if self._transport:
            self._transport.abort()

    def _give_up(self) -> None:
        self.abort()
        # uvloop does not call connection_lost after a connect that was cancelled just as its TLS handshake ended.
        self._network.on_link_closed(self)

    def _on_frame(self, message: Message) -> None:
        if self.peer is None:
            self._on_first_frame(message)
            return
        if isinstance(message, PeerHandshake):
            raise PeerHandshakeRefused("a second Hello")
        if isinstance(message, MembershipChangeReply) and message.number < 0:
            self._on_link_message(self.peer, message)
            return

        if not self.is_established:
            self._establish()
        if self.is_established and self._network.origin() in (None, self._origin):
            self._network.deliver_message(self.peer, message)
        else:
            self.abort()  # This member was empty at the handshake, and has since got the data of another cluster.

    def _on_first_frame(self, message: Message) -> None:
        assert self._transport
        if self._transport.is_closing():
            return  # It follows a handshake that was answered with a refusal.
        if isinstance(message, OriginQuery) and not self._dialled_peer:
            self._answer_query(self._network.build_origin_reply(message))
        elif not isinstance(message, PeerHandshake):
            raise PeerHandshakeRefused("the first frame is not Hello")
        elif message.token == ROSTER_QUERY and not self._dialled_peer and not self._config.identity:
            self._answer_query(self._network.roster())
        else:
            self._on_handshake(message)

    def _on_handshake(self, hello: PeerHandshake) -> None:
        """Check the peer's handshake, answer it if the peer has dialled, and close unless the peer is admitted."""
        network = self._network
        peer = self._check_handshake(hello)
        try:
            network.check_membership(peer)
        except PeerHandshakeRefused as refusal:
            if self._dialled_peer or not network.may_be_former_member(hello):
                raise
            self._refuse_former_member(peer, str(refusal))
            return
        has_same_token = network.check_token(hello, is_dialled=bool(self._dialled_peer))

        if self._hello_timer:
            self._hello_timer.cancel()
        self.peer = peer
        own_origin = network.origin()
        self._origin = origin_of(hello) if own_origin is None else own_origin

        if not self._dialled_peer:
            self._send_handshake(peer, address=network.address_of(peer) if hello.is_blank else None)
        elif not has_same_token:
            self._hello_with_other_token = hello
        else:
            network.on_origin_of_dialled_peer(peer, origin_of(hello))

        self._has_other_origin = has_same_token and not network.has_same_origin(hello)
        is_admitted = has_same_token and not self._has_other_origin and network.neither_lost_data(hello)
        if not is_admitted:
            assert self._transport
            self._transport.close()  # Not abort(): the peer must still receive our handshake.

    def _refuse_former_member(self, peer: str, why: str) -> None:
        """Answer with a handshake, from which the peer learns whose word it has, and then with the refusal."""
        assert self._transport
        log.warning("closing a peer connection", peer=self._remote_address(), why=why)
        self._origin = self._network.origin()
        self._send_handshake(peer, notice=self._network.build_unlisted_notice(peer, why))
        self._transport.close()

    def _answer_query(self, answer: Message | None) -> None:
        assert self._transport
        if answer:
            self.write(answer)
        self._transport.close()

    def _on_link_message(self, peer: str, message: MembershipChangeReply) -> None:
        """Handle a message that concerns the connection, and not Raft.

        It has the form of a MembershipChangeReply with a negative number. Its `index` carries the cluster id, the port,
        or the time at which a ping was sent. Its `why` carries the host.
        """
        if self._has_other_origin:
            return  # That is reported already, and explains any other difference.
        if message.number == CLUSTER_ID_NUMBER:
            self._network.check_cluster_id(peer, message.index)
        elif message.number == ADDRESS_NUMBER:
            self._network.check_own_address(peer, message.why, message.index)
        elif message.number == PING_NUMBER:
            self.write(MembershipChangeReply(PONG_NUMBER, message.index, 0))
        elif message.number == PONG_NUMBER:
            self._network.on_pong(peer, message.index)
        elif message.number in (FOUNDING_NUMBER, UNLISTED_NUMBER):
            self._on_message_of_admitted_peer(peer, message)

    def _on_message_of_admitted_peer(self, peer: str, message: MembershipChangeReply) -> None:
        """Handle a message that means something only between members with the same token and origin."""
        assert self._transport
        if self._transport.is_closing():
            return
        if message.number == FOUNDING_NUMBER:
            self._network.check_founding_number(peer, message.index)
            return
        self._network.on_unlisted_notice(message)
        if message.refusal:
            self.abort()

    def _establish(self) -> None:
        """Use the connection if its handshake was accepted.

        This is called only after a cluster id that has arrived with the handshake is checked, so that a member of
        another store does not displace the peer of the same name.
        """
        if self.peer and self._transport and not self._transport.is_closing():
            self.is_established = True
            self._network.on_link_established(self, self.peer)

    def _check_handshake(self, hello: PeerHandshake) -> str:
        """Return the name of the peer. Raises PeerHandshakeRefused for another protocol, or an unexpected name."""
        own_name = self._config.name
        if hello.version != self.protocol:
            raise PeerHandshakeRefused(
                f"{hello.sender!r} uses protocol {hello.version}, but this member uses {self.protocol}: "
                "stop all members, and start them with the same release"
            )

        if hello.receiver != own_name or hello.sender == own_name or not hello.sender:
            raise PeerHandshakeRefused(
                f"{hello.sender!r} expected the member {hello.receiver!r}, but this is {own_name!r}"
            )
        if self._dialled_peer and hello.sender != self._dialled_peer:
            raise PeerHandshakeRefused(f"connected to {self._dialled_peer!r}, but {hello.sender!r} responded")
        if self._config.identity and (name := identity_of_peer(self._transport).user) != hello.sender:
            raise PeerHandshakeRefused(f"{hello.sender!r} shows the certificate of {name!r}")
        return hello.sender

    def _send_handshake(
        self, receiver: str, address: tuple[str, int] | None = None, notice: Message | None = None
    ) -> None:
        """Send this member's handshake and ids, the `address` at which it expects a new peer, and a notice."""
        following = b""
        if cluster_id := self._network.cluster_id():
            following += encode_with_length(MembershipChangeReply(CLUSTER_ID_NUMBER, cluster_id, 0))
        if number := self._network.founding_number():
            following += encode_with_length(MembershipChangeReply(FOUNDING_NUMBER, number, 0))
        if address:
            host, port = address
            following += encode_with_length(MembershipChangeReply(ADDRESS_NUMBER, port, 0, why=host))
        if notice:
            following += encode_with_length(notice)
        self.write(self._network.build_hello(receiver, self.protocol, self._origin or ""), following)

    def _remote_address(self) -> str:
        return str(self._transport.get_extra_info("peername") if self._transport else None)
