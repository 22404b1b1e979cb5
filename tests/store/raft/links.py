"""The network of a member without sockets: the test plays the other end of each connection."""

import asyncio
import contextlib
import random
from types import SimpleNamespace

from minik8s.store.raft.messages import decode_message, encode
from minik8s.store.raft.transport import PeerLink, SocketNetwork
from tests.store.raft.members import config_of_a
from tests.store.raft.storages import running


class Inbox:
    """Stands in for a member, and records the connections, messages and problems that its network reports."""

    def __init__(self):
        self.peers, self.messages, self.log = set(), [], []
        self.blank, self.ran, self.lost = False, set(), []
        self.problems = {}
        self.current = True
        self.restored_from = ""

    def on_connected(self, peer):
        self.peers.add(peer)
        self.log.append(("up", peer))

    def on_disconnected(self, peer):
        self.peers.discard(peer)
        self.log.append(("down", peer))

    def on_message(self, peer, message):
        self.messages.append((peer, message))

    def has_empty_raft_state(self):
        return self.blank

    def origin(self):
        return self.restored_from

    def founding_number(self):
        return 0

    def is_voter(self):
        return True

    def was_in_cluster(self, peer):
        return peer in self.ran

    def is_current(self):
        return self.current

    def set_problem(self, subject, problem):
        self.problems[subject] = problem
        if problem is None:
            del self.problems[subject]

    def on_data_lost(self, peer):
        self.lost.append(peer)

    def unlisted_at(self, peer):
        return 0


def frame(data: bytes) -> bytes:
    return len(data).to_bytes(4, "little") + data


class Wire:
    """A transport that notes the messages that were written, and how it has ended."""

    def __init__(self, link=None):
        self.link = link
        self.state = "open"
        self.sent = []
        self.unsent_bytes = 0
        if link:
            link.connection_made(self)

    def receive(self, *messages):
        self.link.data_received(b"".join(frame(encode(message)) for message in messages))

    def is_closing(self):
        return self.state != "open"

    def abort(self):
        self.state = "aborted"

    def close(self):
        self.state = "closed"

    def get_extra_info(self, name):
        return None

    def write(self, data):
        while data:
            end = 4 + int.from_bytes(data[:4], "little")
            self.sent.append(decode_message(data[4:end]))
            data = data[end:]

    def get_write_buffer_size(self):
        return self.unsent_bytes


class WiredMember(Inbox):
    """A member's network, and what it reports. Its attempts to connect fail unless `is_reachable` is set."""

    def __init__(self, network):
        super().__init__()
        self.network = network
        self.is_reachable = False
        self.takes_queries = True  # Otherwise the connections of `peer_queries` fail, and are not noted.
        self.dialled_ports = []
        self.dialled_wires = []

    def connect(self, *messages, dialled=None):
        """Open a connection, on which these messages arrive together."""
        wire = Wire(PeerLink(self.network, dialled))
        wire.receive(*messages)
        return wire

    async def create_server(self, make_link, host, port, **options):
        self.accept = make_link
        return SimpleNamespace(sockets=[], close=lambda: None)

    async def create_connection(self, make_link, host, port, **options):
        if not isinstance(make_link(), PeerLink) and not self.takes_queries:
            raise ConnectionRefusedError
        self.dialled_ports.append(port)
        if not self.is_reachable:
            raise ConnectionRefusedError
        wire = Wire(make_link())
        self.dialled_wires.append(wire)
        return wire, wire.link


def without_sockets(network=None):
    """Let the running loop open wires instead of sockets."""
    member = WiredMember(network)
    loop = asyncio.get_running_loop()
    loop.create_server = member.create_server
    loop.create_connection = member.create_connection
    return member


@contextlib.asynccontextmanager
async def wired_member(config=None, **options):
    """Run the network of a member."""
    member = without_sockets(SocketNetwork(config or config_of_a(), random.Random(1), **options))
    member.takes_queries = False
    async with running(member.network.run(member)):
        await asyncio.sleep(0)
        yield member
