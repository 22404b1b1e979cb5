"""What the member a does on a connection: the handshake, its limits, and when it connects again."""

import asyncio

import msgspec
import pytest

from minik8s.store.raft.life import CATCH_UP
from minik8s.store.raft.messages import (
    ADDRESS_NUMBER,
    CLUSTER_ID_NUMBER,
    FOUNDING_NUMBER,
    ROSTER_QUERY,
    UNLISTED_NUMBER,
    MembershipChangeReply,
    OriginQuery,
    OriginReply,
    PeerHandshake,
    ReadRequest,
    encode,
)
from minik8s.store.raft.transport import UNNAMED
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time
from tests.store.raft.links import frame, wired_member
from tests.store.raft.members import config_of_a

REQUEST = ReadRequest(1)


def hello(token="", sender="b", **fields):
    return PeerHandshake(UNNAMED, token, sender, "a", **fields)


def own_hello(token="", **fields):
    return PeerHandshake(UNNAMED, token, "a", "b", **fields)


def cluster_id(number):
    return MembershipChangeReply(CLUSTER_ID_NUMBER, number, 0)


def address(port):
    return MembershipChangeReply(ADDRESS_NUMBER, port, 0, why="h")


def last_reason(caplog):
    return caplog.records[-1].facts["why"]


@pytest.mark.parametrize("dialled", [None, "b"])
@in_virtual_time
async def test_handshake_tells_token_origin_and_cluster_id_and_only_later_messages_are_delivered(dialled):
    async with wired_member(config_of_a(cluster_token="t"), cluster_id=lambda: 7) as a:
        a.restored_from, a.ran = "backup", {"b"}
        later = [ReadRequest(CLUSTER_ID_NUMBER), ReadRequest(ADDRESS_NUMBER), MembershipChangeReply(1, 2, 3)]
        wire = a.connect(hello("t\0backup"), cluster_id(7), address(1), *later, dialled=dialled)
        await asyncio.sleep(6)
        assert wire.sent == [own_hello("t\0backup", knows_you=True), cluster_id(7)]
        assert (wire.state, a.log, a.messages) == ("open", [("up", "b")], [("b", message) for message in later])


@pytest.mark.parametrize(
    ("first", "dialled", "why"),
    [
        (REQUEST, None, "the first frame is not Hello"),
        (hello(sender="a"), None, "expected the member"),
        (hello(sender=""), None, "expected the member"),
        (hello(sender="c"), "b", "connected to 'b', but 'c' responded"),
        (PeerHandshake(2, "", "b", "a"), None, "uses protocol 2"),
        (hello("other"), None, "cluster token"),
        (hello("other", is_blank=True), "b", "cluster token"),
        (hello("other", "unknown", is_blank=True), None, "cluster token"),
        (hello("other", "c", is_blank=True), None, "cluster token"),
    ],
)
@in_virtual_time
async def test_wrong_handshake_is_refused_with_a_reason_and_without_a_response(caplog, first, dialled, why):
    async with wired_member(config_of_a("abc"), take_token=lambda token: True) as a:
        a.current, a.ran = False, {"c"}
        wire = a.connect(first, dialled=dialled)
        assert (wire.state, wire.sent) == ("aborted", [own_hello()] if dialled else [])
        assert (a.log, a.problems) == ([], {})
        assert why in last_reason(caplog)


@in_virtual_time
async def test_new_member_with_another_token_is_told_the_token_and_where_it_is_expected():
    async with wired_member(config_of_a(cluster_token="t")) as a:
        wire = a.connect(hello(is_blank=True))
        assert (wire.state, wire.sent, a.log) == ("closed", [own_hello("t"), address(2)], [])


@pytest.mark.parametrize(("joins", "port", "token"), [(True, 1, "t"), (True, 9, ""), (False, 1, "")])
@in_virtual_time
async def test_joining_member_takes_the_token_of_a_peer_that_expects_it_at_its_address(joins, port, token):
    async with wired_member(**({"take_token": lambda token: True} if joins else {})) as a:
        assert a.connect(hello("t\0backup"), address(port), dialled="b").is_closing()
        assert (a.log, a.connect(dialled="b").sent) == ([], [own_hello(token)])


@in_virtual_time
async def test_member_of_another_store_is_a_problem_and_does_not_displace_the_peer_of_its_name():
    async with wired_member(cluster_id=lambda: 7) as a:
        wires = [a.connect(hello(), cluster_id(number)) for number in (7, 8)]
        wires[1].link.connection_lost(None)
        assert ([wire.state for wire in wires], a.log) == (["open", "aborted"], [("up", "b")])
        assert list(a.problems) == ["store of b"]
        a.connect(hello(), cluster_id(7))
        assert (a.problems, wires[0].state) == ({}, "aborted")


@pytest.mark.parametrize(
    ("own", "greeting", "fits"),
    [
        (None, hello("\0backup"), True),
        ("backup", hello(is_blank=True), True),
        ("backup", hello(), False),
        ("backup", hello("\0other", is_blank=True), False),
        ("", hello("\0backup"), False),
    ],
)
@in_virtual_time
async def test_logs_must_have_the_same_origin_unless_one_is_empty(own, greeting, fits):
    async with wired_member() as a:
        a.restored_from = own
        wire = a.connect(greeting, cluster_id(7), REQUEST)
        assert (wire.is_closing(), a.messages) == ((False, [("b", REQUEST)]) if fits else (True, []))
        assert list(a.problems) == ([] if fits else ["origin of b"])


@pytest.mark.parametrize(("origin", "state", "count"), [("backup", "open", 1), ("other", "aborted", 0)])
@in_virtual_time
async def test_empty_member_keeps_only_connections_to_the_cluster_whose_data_it_gets(origin, state, count):
    async with wired_member() as a:
        a.restored_from = None
        wire = a.connect(hello("\0backup"))
        a.restored_from = origin
        wire.receive(REQUEST)
        assert (wire.state, len(a.messages)) == (state, count)


@pytest.mark.parametrize(("is_blank", "is_known", "lost"), [(True, True, ["b"]), (True, False, []), (False, True, [])])
@in_virtual_time
async def test_member_has_lost_its_data_if_it_is_blank_and_a_peer_knows_it(is_blank, is_known, lost):
    async with wired_member() as a:
        a.blank = is_blank
        wire = a.connect(hello(knows_you=is_known))
        assert (a.lost, wire.state) == (lost, "closed" if lost else "open")


@in_virtual_time
async def test_removed_peer_is_forgotten_and_refused_while_this_member_is_current(caplog):
    async with wired_member(config_of_a("abc")) as a:
        wires = [a.connect(hello(sender=name)) for name in "bc"]
        a.problems = {"origin of b": "differs", "store of b": "differs"}
        a.network.set_peers({"c": ("h", 3)})
        assert ([wire.state for wire in wires], a.problems) == (["aborted", "open"], {})
        told = a.connect(hello(), REQUEST)
        assert (told.state, told.sent[-1].refusal, a.messages) == ("closed", "'b' was removed from the cluster", [])
        for untold in (a.connect(hello(is_blank=True)), a.connect(hello("other token"))):
            assert (untold.state, untold.sent) == ("aborted", [])
        assert last_reason(caplog) == "'b' was removed from the cluster"
        a.current = False
        assert a.connect(hello()).state == "open"


@in_virtual_time
async def test_only_connections_without_a_handshake_are_limited_and_all_end_with_the_network():
    async with wired_member(config_of_a(max_unidentified=1)) as a:
        a.connect().link.connection_lost(None)
        wires = [a.connect(hello()), a.connect(), a.connect()]
        assert [wire.state for wire in wires] == ["open", "open", "aborted"]
    a.network.set_peers({"b": ("h", 2), "c": ("h", 3)})  # A stopped network must ignore a new peer.
    assert {wire.state for wire in wires} == {"aborted"}


@pytest.mark.parametrize(("excess", "state", "problems"), [(0, "open", []), (1, "aborted", [CATCH_UP])])
@in_virtual_time
async def test_frame_above_the_limit_is_refused_by_its_length_and_explains_the_lag(excess, state, problems):
    async with wired_member() as a:
        a.current = False
        wire = a.connect(hello())
        wire.link.data_received((a.network.config.max_frame_bytes + excess).to_bytes(4, "little"))
        assert (wire.state, list(a.problems)) == (state, problems)


@in_virtual_time
async def test_peer_that_takes_no_data_is_not_writable_and_is_disconnected_above_the_limit():
    async with wired_member() as a:
        wire = a.connect(hello())
        wire.link.pause_writing()
        assert not a.network.is_writable("b")
        wire.link.resume_writing()
        assert a.network.is_writable("b")
        for excess in range(3):
            wire.unsent_bytes = a.network.config.max_unsent_bytes + excess
            a.network.send("b", ReadRequest(excess))
        wire.receive(REQUEST)
        assert (wire.state, wire.sent[1:], a.messages) == ("aborted", [ReadRequest(0), ReadRequest(1)], [])


@in_virtual_time
async def test_peer_is_dialled_with_back_off_and_only_at_its_current_address(caplog):
    async with wired_member(config_of_a(dial_retry_s=1, dial_retry_max_s=8)) as a:
        await asyncio.sleep(200)
        assert 200 / 8 <= len(a.dialled_ports) < 200 / 2
        assert caplog.text.count("cannot reach a peer") == 1
        a.is_reachable = True
        wire = await until(lambda: a.dialled_wires and a.dialled_wires.pop())
        wire.receive(hello())
        await asyncio.sleep(10)
        assert not a.dialled_wires
        assert set(a.dialled_ports) == {2}
        a.dialled_ports.clear()
        a.is_reachable = False
        wire.link.connection_lost(None)
        await asyncio.sleep(1.1)
        assert a.dialled_ports == [2]
        a.network.set_peers({"b": ("h", 9)})
        await asyncio.sleep(10)
        assert set(a.dialled_ports[1:]) == {9}


@in_virtual_time
async def test_member_whose_name_sorts_last_dials_only_after_a_while_without_a_connection():
    async with wired_member(msgspec.structs.replace(config_of_a(), name="b", dial_reverse_s=2)) as b:
        await asyncio.sleep(2)
        wire = b.connect(own_hello())
        await asyncio.sleep(10)
        assert b.dialled_ports == []
        wire.link.connection_lost(None)
        await asyncio.sleep(4)
        assert set(b.dialled_ports) == {1}


@in_virtual_time
async def test_network_of_a_sole_member_runs_until_the_cluster_grows():
    async with wired_member(config_of_a("a")) as a:
        await asyncio.sleep(1)
        a.network.set_peers({"b": ("h", 2)})
        await asyncio.sleep(1)
        assert set(a.dialled_ports) == {2}


@in_virtual_time
async def test_origin_in_a_handshake_counts_only_if_the_peer_was_dialled_and_has_the_token():
    heard = []
    async with wired_member(on_origin=lambda *told: heard.append(told)) as a:
        a.connect(hello("\0of a caller"))
        a.connect(hello("other token\0of a stranger"), dialled="b")
        a.connect(hello("\0of the peer"), dialled="b")
        assert heard == [(("h", 2), "of the peer")]


@pytest.mark.parametrize(("port", "expected"), [(2, [(("h", 2), "origin")]), (9, [])], ids=["stays", "moves"])
@in_virtual_time
async def test_answer_from_an_address_that_a_peer_has_left_does_not_count(port, expected):
    heard = []
    async with wired_member(on_origin=lambda *told: heard.append(told)) as a:
        a.takes_queries = a.is_reachable = True
        await asyncio.sleep(0.01)
        (query, *_) = [wire for wire in a.dialled_wires if wire.sent == [OriginQuery("")]]
        a.network.set_peers({"b": ("h", port)})
        query.receive(OriginReply("origin"))
        await asyncio.sleep(0.01)
        assert heard == expected


@pytest.mark.parametrize(("token", "answers"), [("", [OriginReply("origin")]), ("other", [])])
@in_virtual_time
async def test_origin_is_told_only_to_a_caller_with_the_token(token, answers):
    async with wired_member() as a:
        a.restored_from = "origin"
        asking = a.connect(OriginQuery(token))
        assert (asking.sent, asking.state) == (answers, "closed")
        for query in (OriginQuery(token), hello(ROSTER_QUERY, sender="c")):
            assert a.connect(query, dialled="b").state == "aborted"


@in_virtual_time
async def test_origins_are_asked_before_the_start_goes_on_and_again_while_a_peer_is_not_connected():
    asked, heard = [], []
    async with wired_member(on_origins_asked=lambda: asked.append(1), on_origin=lambda *told: heard.append(told)) as a:

        def queries() -> list:
            return [wire for wire in a.dialled_wires if wire.sent == [OriginQuery("")]]

        a.takes_queries = a.is_reachable = True
        await asyncio.sleep(0.01)
        assert not asked
        queries()[0].receive(OriginReply(""))
        await asyncio.sleep(0.01)
        assert (asked, heard, queries()[0].state) == ([1], [], "aborted")
        link = a.connect(hello())
        await asyncio.sleep(10)
        assert len(queries()) == 1
        link.link.connection_lost(None)
        await asyncio.sleep(10)
        assert len(queries()) > 1


@in_virtual_time
async def test_answer_to_a_query_may_arrive_in_pieces():
    heard = []
    async with wired_member(on_origin=lambda *told: heard.append(told)) as a:
        a.takes_queries = a.is_reachable = True
        await asyncio.sleep(0.01)
        (query, *_) = [wire for wire in a.dialled_wires if wire.sent == [OriginQuery("")]]
        for byte in frame(encode(OriginReply("origin"))):
            query.link.data_received(bytes([byte]))
        await asyncio.sleep(0.01)
        assert heard == [(("h", 2), "origin")]


@pytest.mark.parametrize(("own", "other", "state"), [(5, 5, "open"), (0, 5, "open"), (5, 6, "aborted")])
@in_virtual_time
async def test_peers_whose_logs_have_begun_differently_refuse_each_other(own, other, state):
    async with wired_member() as a:
        a.founding_number = lambda: own
        wire = a.connect(hello(), MembershipChangeReply(FOUNDING_NUMBER, other, 0))
        assert (wire.state, bool(a.problems)) == (state, state == "aborted")
        assert (MembershipChangeReply(FOUNDING_NUMBER, own, 0) in wire.sent) == bool(own)


@pytest.mark.parametrize(
    ("own_id", "peer_id", "token", "is_believed"),
    [(7, 7, "", True), (7, 8, "", False), (0, 0, "", False), (7, 7, "other", False)],
)
@in_virtual_time
async def test_member_believes_only_a_peer_of_its_own_store_that_does_not_list_it(own_id, peer_id, token, is_believed):
    indexes = []
    async with wired_member(cluster_id=lambda: own_id) as a:
        a.on_unlisted = indexes.append
        a.connect(hello(token), MembershipChangeReply(UNLISTED_NUMBER, 9, peer_id))
        assert indexes == [9] * is_believed


@pytest.mark.parametrize(("refusal", "state"), [("", "open"), ("removed", "aborted")])
@in_virtual_time
async def test_link_ends_with_a_notice_only_if_that_is_a_refusal(refusal, state):
    async with wired_member() as a:
        wire = a.connect(hello(), MembershipChangeReply(UNLISTED_NUMBER, 9, 0, refusal=refusal), dialled="b")
        assert wire.state == state
