"""Links between members: who is let in, and what happens to the rest."""

import asyncio
import random
import ssl
import struct

import msgspec
import pytest
import uvloop
from hypothesis import given, settings
from hypothesis import strategies as st

from minik8s.kit.crypto import tls
from minik8s.kit.process.errors import StartError
from minik8s.store.raft import messages
from minik8s.store.raft.config import RaftConfig
from minik8s.store.raft.messages import ConfirmLeadership, PeerHandshake, encode
from minik8s.store.raft.transport import UNNAMED, PeerLink, SocketNetwork
from tests.helpers.waiting import until
from tests.node.networks import Place, needs_networks
from tests.store.raft.bytes import PATH
from tests.store.raft.links import Inbox, Wire, frame
from tests.store.raft.members import configs


class Net:
    """A network that runs within `async with`."""

    def __init__(self, config):
        self.config = config
        self.inbox = Inbox()
        self.network = SocketNetwork(config, random.Random(1))

    async def __aenter__(self):
        self.task = asyncio.ensure_future(self.network.run(self.inbox))
        return self

    async def __aexit__(self, *_):
        self.task.cancel()
        await asyncio.wait([self.task])


def plain(config):
    return msgspec.structs.replace(config, identity=None)


async def dial(config):
    """A raw connection to a member, once it listens."""
    return await until(lambda: asyncio.open_connection(*config.listen), failures=ConnectionRefusedError)


async def is_closed(reader) -> bool:
    try:
        return await asyncio.wait_for(reader.read(), 120) is not None
    except ConnectionError:
        return True


def run(scenario):
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(asyncio.wait_for(scenario, 120))


def test_members_connect_and_exchange_messages(tmp_path):
    async def scenario():
        both = configs(tmp_path, "ab")
        async with Net(both["a"]) as a, Net(both["b"]) as b:
            await until(lambda: a.inbox.peers and b.inbox.peers)
            a.network.send("b", ConfirmLeadership(1, 2))
            b.network.send("a", ConfirmLeadership(3, 4))
            await until(lambda: a.inbox.messages and b.inbox.messages)
            assert b.inbox.messages == [("a", ConfirmLeadership(1, 2))]
            assert a.inbox.messages == [("b", ConfirmLeadership(3, 4))]

    run(scenario())


def test_restarted_member_is_reconnected_soon(tmp_path):
    async def scenario():
        both = configs(tmp_path, "ab")
        async with Net(both["a"]) as a:
            async with Net(both["b"]):
                await until(lambda: a.inbox.peers)
            await until(lambda: not a.inbox.peers)
            async with Net(both["b"]):
                await until(lambda: a.inbox.peers, within_s=2)

    run(scenario())


@pytest.mark.parametrize("wrong", ["authority", "name", "token", "no certificate"])
def test_unknown_peer_is_rejected(tmp_path, wrong):
    async def scenario():
        both = configs(tmp_path, "ab")
        stranger = both["a"]
        match wrong:
            case "authority":
                other = tls.CertificateAuthority(tmp_path / "other").issue("a", user="a")
                stranger = msgspec.structs.replace(stranger, identity=other)
            case "name":
                other = tls.CertificateAuthority(tmp_path / "ca").issue("mallory", user="mallory")
                stranger = msgspec.structs.replace(stranger, identity=other)
            case "token":
                stranger = msgspec.structs.replace(stranger, cluster_token="another")
            case "no certificate":
                stranger = plain(stranger)
        async with Net(stranger) as a, Net(both["b"]) as b:
            await asyncio.sleep(0.4)
            assert not b.inbox.log
            assert not a.inbox.log

    run(scenario())


@pytest.mark.parametrize(
    ("one", "other", "spoken"),
    [((3,), (3, 4), 3), ((3, 4), (3,), 3), ((3, 4), (4, 5), 4), ((4, 5), (3, 4), 4), ((3, 4), (3, 4), 4)],
    ids=str,
)
def test_peers_negotiate_the_newest_protocol_version_that_both_support(tmp_path, one, other, spoken):
    async def scenario():
        both = configs(tmp_path, "ab")
        newer = msgspec.structs.replace(both["b"], protocols=other)
        async with Net(msgspec.structs.replace(both["a"], protocols=one)) as a, Net(newer) as b:
            await until(lambda: a.inbox.peers and b.inbox.peers)
            assert [net.network._links[peer].protocol for net, peer in ((a, "b"), (b, "a"))] == [spoken, spoken]

    run(scenario())


def test_incompatible_protocol_error_names_the_upgrade_path(tmp_path, caplog):
    async def scenario():
        both = configs(tmp_path, "ab")
        older = msgspec.structs.replace(both["a"], protocols=(3,))
        async with Net(older) as a, Net(msgspec.structs.replace(both["b"], protocols=(4, 5))) as b:
            said = "'a' uses protocol 3, but this member uses 4: stop all members, and start them with the same release"
            await until(lambda: said in [getattr(record, "facts", {}).get("why") for record in caplog.records])
            assert not a.inbox.log
            assert not b.inbox.log

    run(scenario())


@pytest.mark.parametrize("blank", ["a", "b"], ids=["who dials", "who is dialled"])
def test_member_that_lost_its_data_is_rejected_with_a_reason(tmp_path, blank):
    async def scenario():
        both = configs(tmp_path, "ab")
        async with Net(both["a"]) as a, Net(both["b"]) as b:
            forgetful, other = (a, b) if blank == "a" else (b, a)
            forgetful.inbox.blank, other.inbox.ran = True, {blank}
            await until(lambda: forgetful.inbox.lost)
            assert not a.inbox.log
            assert not b.inbox.log

    run(scenario())


HELLO = PeerHandshake(UNNAMED, "", "a", "b")


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"\xff\xff\xff\xff", "a frame larger than a Hello may be, before its bytes"),
        (frame(b"\xc1garbage"), "not msgpack"),
        (frame(encode(ConfirmLeadership(1, 1))), "no Hello first"),
        (frame(encode(PeerHandshake(UNNAMED + 1, "", "a", "b"))), "another version"),
        (frame(encode(PeerHandshake(UNNAMED, "", "x", "b"))), "not a member"),
        (frame(encode(PeerHandshake(UNNAMED, "", "a", "c"))), "meant for another"),
        (frame(encode(PeerHandshake(UNNAMED, "", "b", "b"))), "our own name"),
        (frame(encode(HELLO)) + frame(encode(HELLO)), "two Hellos"),
        (frame(encode(HELLO)) + (1 << 30).to_bytes(4, "little"), "a frame above the limit"),
        (frame(encode(HELLO)) + frame(b"\x92\x63\x01"), "an unknown message"),
        (frame(encode(HELLO)) + frame(b"\x93\x0b\xa1x\x01"), "a message of wrong types"),
    ],
    ids=lambda value: value.replace(" ", "-") if isinstance(value, str) else "",
)
def test_peer_with_an_unknown_protocol_is_disconnected(tmp_path, data, why):
    async def scenario():
        config = plain(configs(tmp_path, "ab")["b"])
        async with Net(config) as b:
            reader, writer = await dial(config)
            writer.write(data)
            assert await is_closed(reader)
            assert not b.inbox.messages
            writer.close()

    run(scenario())


def test_silent_peer_is_disconnected_and_others_can_connect(tmp_path):
    async def scenario():
        both = configs(tmp_path, "ab", secure=False, hello_timeout_s=0.3, max_unidentified=4)
        async with Net(both["b"]) as b:
            silent = [await dial(both["b"]) for _ in range(20)]
            for reader, _ in silent:
                assert await is_closed(reader)
            async with Net(both["a"]):
                await until(lambda: b.inbox.peers)
            for _, writer in silent:
                writer.close()

    run(scenario())


def test_new_connection_from_a_peer_replaces_its_old_connection(tmp_path):
    async def scenario():
        config = plain(configs(tmp_path, "ab")["b"])
        async with Net(config) as b:
            first, _w1 = await dial(config)
            _w1.write(frame(encode(HELLO)))
            await until(lambda: b.inbox.log == [("up", "a")])
            _second, w2 = await dial(config)
            w2.write(frame(encode(HELLO)))
            await until(lambda: b.inbox.log == [("up", "a"), ("down", "a"), ("up", "a")])
            assert await is_closed(first)
            w2.close()

    run(scenario())


def test_a_port_in_use_is_a_start_error(tmp_path):
    async def scenario():
        both = configs(tmp_path, "ab")
        async with Net(both["b"]):
            await dial(both["b"])
            with pytest.raises(StartError, match=r"cannot listen for peers on 127\.0\.0\.1"):
                await SocketNetwork(both["b"], random.Random(1)).run(Inbox())

    run(scenario())


@pytest.mark.parametrize("damage", ["missing", "garbage"])
def test_bad_certificate_files_are_a_start_error(tmp_path, damage):
    config = configs(tmp_path, "ab")["b"]
    if damage == "missing":
        config.identity.key_file.unlink()
    else:
        config.identity.cert_file.write_text("x")
    with pytest.raises(StartError, match="cannot use the peer certificate files"):
        asyncio.run(SocketNetwork(config, random.Random(1)).run(Inbox()))


def test_peer_listener_rejects_tls_1_2(tmp_path):
    async def scenario():
        both = configs(tmp_path, "ab")
        async with Net(both["b"]):
            await dial(both["b"])
            context = tls.client_context(both["a"].identity)
            context.check_hostname = False
            context.maximum_version = ssl.TLSVersion.TLSv1_2
            with pytest.raises((ssl.SSLError, ConnectionError)):
                await asyncio.open_connection(*both["b"].listen, ssl=context)

    run(scenario())


GREETING = messages.encode(messages.PeerHandshake(3, "", "b", "a"))


@pytest.mark.long
@settings(max_examples=500, deadline=None)
@given(
    st.lists(st.binary(max_size=80), max_size=4),
    st.booleans(),
    st.booleans(),
    st.integers(1, 50),
)
def test_arbitrary_bytes_from_a_peer_are_decoded_or_close_the_connection(frames, says_hello, are_framed, piece):
    async def scenario():
        config = RaftConfig("a", PATH, {"a": ("h", 1), "b": ("h", 2)}, ("h", 1))
        network = SocketNetwork(config, random.Random(1))
        inbox = network._receiver = Inbox()
        link, wire = PeerLink(network, None), Wire()
        link.connection_made(wire)
        parts = [GREETING, *frames] if says_hello else frames
        data = b"".join((struct.pack("<I", len(part)) if are_framed else b"") + part for part in parts)
        for first in range(0, len(data), piece):
            link.data_received(data[first : first + piece])
        if not (says_hello and are_framed):
            assert not inbox.messages

    asyncio.run(scenario())


def greeted_link():
    """The network of the member a, what it tells, and a connection on which b has said Hello."""
    network = SocketNetwork(RaftConfig("a", PATH, {"a": ("h", 1), "b": ("h", 2)}, ("h", 1)), random.Random(1))
    inbox = network._receiver = Inbox()
    link = PeerLink(network, None)
    link.connection_made(Wire())
    link.data_received(frame(GREETING))
    return network, inbox, link


def test_a_connection_whose_loss_is_never_reported_gives_up_its_place():
    """uvloop reports none if a connect is cancelled just as its TLS handshake ends. Neither does a Wire."""

    async def scenario():
        peers = {"a": ("h", 1), "b": ("h", 2)}
        config = RaftConfig("a", PATH, peers, ("h", 1), hello_timeout_s=0, max_unidentified=1)
        network = SocketNetwork(config, random.Random(1))
        inbox = network._receiver = Inbox()
        silent = Wire()
        PeerLink(network, None).connection_made(silent)
        await until(silent.is_closing)

        link = PeerLink(network, None)
        link.connection_made(Wire())
        link.data_received(frame(GREETING))
        assert inbox.peers == {"b"}

    asyncio.run(scenario())


def test_messages_that_arrive_byte_by_byte_are_delivered_whole():
    async def scenario():
        _, inbox, link = greeted_link()
        sent = [ConfirmLeadership(1, 2), ConfirmLeadership(3, 4)]
        for byte in b"".join(frame(encode(message)) for message in sent):
            link.data_received(bytes([byte]))
        assert inbox.messages == [("b", message) for message in sent]

    run(scenario())


def test_peer_whose_connection_has_ended_is_not_writable():
    async def scenario():
        network, _, link = greeted_link()
        assert network.is_writable("b")
        link.connection_lost(None)
        assert not network.is_writable("b")

    run(scenario())


@needs_networks
def test_dead_link_is_closed_and_reconnected(tmp_path):
    place = Place()

    async def main() -> None:
        made = configs(tmp_path, "ab", secure=False, unheard_s=0.1)
        async with Net(made["a"]) as one, Net(made["b"]) as other:
            await until(lambda: one.inbox.peers and other.inbox.peers)
            place.ip("link set lo down")
            one.network.send("b", ConfirmLeadership(1, 1))
            await until(lambda: not one.inbox.peers, "the link to be given up")
            place.ip("link set lo up")
            await until(lambda: one.inbox.peers, "the next one")

    place.ip("link set lo up")
    place.call(lambda: asyncio.run(main()))
    place.close()
