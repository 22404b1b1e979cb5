"""Messages: what is asked is read, and the answer fits; any other bytes are refused or passed over."""

import random

import pytest
from dnslib import CNAME, EDNS0, QTYPE, RCODE, RR, SRV, A, DNSLabel, DNSRecord
from hypothesis import given
from hypothesis import strategies as st

from minik8s.node.dns import messages
from minik8s.node.dns.messages import MessageError, encode_response, parse_query
from minik8s.node.dns.records import RecordSet

NAME = "Web.default.svc.cluster.local."
QUESTION = bytes(DNSRecord.question(NAME).pack())


def with_edns(size: int, version: int = 0) -> bytes:
    question = DNSRecord.question(NAME)
    question.add_ar(EDNS0(udp_len=size, version=version))
    return bytes(question.pack())


def addresses(count: int) -> RecordSet:
    found = [RR(DNSLabel(NAME), QTYPE.A, rdata=A((10, 0, number // 256, number % 256))) for number in range(count)]
    return RecordSet(records=found, extras=found[:1])


def changed(at: int, *values: int) -> bytes:
    return QUESTION[:at] + bytes(values) + QUESTION[at + len(values) :]


@pytest.mark.parametrize(
    ("data", "is_tcp", "size_max"),
    [
        pytest.param(QUESTION, False, 512, id="plain"),
        pytest.param(with_edns(4096), False, 1232, id="as much as passes everywhere"),
        pytest.param(with_edns(100), False, 512, id="never less than 512"),
        pytest.param(with_edns(800), False, 800, id="as the client says"),
        pytest.param(QUESTION, True, 65535, id="tcp"),
    ],
)
def test_maximum_response_size_depends_on_edns_and_transport(data, is_tcp, size_max):
    query = parse_query(data, is_tcp=is_tcp)
    assert (str(query.name), query.type, query.size_max) == (NAME, QTYPE.A, size_max)


@pytest.mark.parametrize(
    ("data", "rcode"),
    [
        pytest.param(b"", None, id="nothing"),
        pytest.param(QUESTION[:11], None, id="less than a header"),
        pytest.param(changed(2, 0x81), None, id="a reply"),
        pytest.param(changed(2, 0x29), "NOTIMP", id="an update"),
        pytest.param(changed(4, 0, 2), "FORMERR", id="two questions"),
        pytest.param(changed(4, 0, 0), "FORMERR", id="none"),
        pytest.param(changed(6, 0, 1), "FORMERR", id="an answer with it"),
        pytest.param(QUESTION[:-3], "FORMERR", id="cut off"),
        pytest.param(changed(12, 0xC0, 12), "FORMERR", id="a name that points to itself"),
        pytest.param(changed(12, 0xC0, 13, *b"a" * 13, 0xC0, 12), "FORMERR", id="a name that goes round in circles"),
        pytest.param(QUESTION[:12] + b"\x3fabc", "FORMERR", id="a name without an end"),
        pytest.param(QUESTION[:12] + (b"\x3f" + b"a" * 63) * 4 + b"\0\0\1\0\1", "FORMERR", id="a name too long"),
        pytest.param(changed(len(QUESTION) - 1, 3), "REFUSED", id="of another class"),
    ],
)
def test_invalid_query_is_refused_or_ignored(data, rcode):
    with pytest.raises(MessageError) as refusal:
        parse_query(data, is_tcp=False)
    reply = refusal.value.reply
    assert (reply and (reply[:2], RCODE.get(reply[3] & 0xF))) == (rcode and (data[:2], rcode))


def test_unknown_edns_version_gets_badvers_with_version_0():
    with pytest.raises(MessageError) as refusal:
        parse_query(with_edns(4096, version=1), is_tcp=False)
    (edns,) = DNSRecord.parse(refusal.value.reply).ar
    assert (edns.edns_rcode, edns.edns_ver) == (1, 0)


def test_an_answer_echoes_the_question():
    reply = DNSRecord.parse(encode_response(parse_query(QUESTION, is_tcp=False), addresses(2)))
    assert (reply.header.id, str(reply.q.qname)) == (DNSRecord.parse(QUESTION).header.id, NAME)
    assert (reply.header.aa, reply.header.rd, reply.header.ra, reply.header.tc) == (1, 1, 1, 0)
    assert (len(reply.rr), len(reply.ar)) == (2, 1)


def test_oversized_response_is_truncated_and_flagged():
    query = parse_query(QUESTION, is_tcp=False)
    data = encode_response(query, addresses(100))
    assert len(data) <= 512
    reply = DNSRecord.parse(data)
    assert reply.header.tc == 1
    assert 20 < len(reply.rr) < 100
    whole = DNSRecord.parse(encode_response(parse_query(QUESTION, is_tcp=True), addresses(100)))
    assert (len(whole.rr), whole.header.tc) == (100, 0)


def test_additional_records_are_dropped_first_without_the_truncation_flag():
    targets = [DNSLabel(f"web-{number}.{NAME}") for number in range(8)]
    ports = [RR(DNSLabel(NAME), QTYPE.SRV, rdata=SRV(0, 1, 80, target)) for target in targets]
    extras = [RR(target, QTYPE.A, rdata=A("10.0.0.1")) for target in targets]
    reply = DNSRecord.parse(
        encode_response(parse_query(with_edns(620), is_tcp=False), RecordSet(records=ports, extras=extras))
    )
    assert (reply.header.tc, len(reply.rr), [rr.rtype for rr in reply.ar]) == (0, 8, [QTYPE.OPT])


def test_extended_error_is_sent_to_edns_clients():
    why = 22, "nobody replies"
    data = encode_response(parse_query(with_edns(1232), is_tcp=False), RecordSet(RCODE.SERVFAIL), why=why)
    assert b"\x00\x16nobody replies" in data
    assert b"nobody" not in encode_response(parse_query(QUESTION, is_tcp=False), RecordSet(RCODE.SERVFAIL), why=why)


@given(st.binary(max_size=600))
def test_arbitrary_bytes_do_not_crash_the_dns_query_parser(data):
    answer_whatever(data)
    answer_whatever(QUESTION[:12] + data)


def test_corrupted_queries_do_not_crash_the_dns_query_parser():
    rng = random.Random(1)
    for _ in range(3000):
        data = bytearray(with_edns(1232))
        for _ in range(rng.randint(1, 5)):
            data[rng.randrange(len(data))] = rng.choice([0, 1, 0x3F, 0xC0, 0xFF, rng.randrange(256)])
        answer_whatever(bytes(data))


def answer_whatever(data: bytes) -> None:
    for is_tcp in (False, True):
        try:
            query = parse_query(data, is_tcp=is_tcp)
        except MessageError:
            continue
        assert encode_response(query, RecordSet(records=[RR(query.name, QTYPE.A, rdata=A("10.0.0.1"))]))[:2] == data[:2]


def test_malformed_upstream_reply_yields_no_records():
    reply = DNSRecord.question(NAME).reply()
    reply.add_answer(RR(NAME, QTYPE.CNAME, rdata=CNAME("example.com")), RR("example.com", QTYPE.A, rdata=A("1.2.3.4")))
    whole = bytes(reply.pack())
    assert len(messages.answer_records(whole)) == 2
    rng = random.Random(1)
    for _ in range(3000):
        data = bytearray(whole)
        for _ in range(rng.randint(1, 5)):
            data[rng.randrange(len(data))] = rng.choice([0, 1, 0xC0, 0xFF, rng.randrange(256)])
        messages.answer_records(bytes(data))
    endless = b"".join((0xC000 | at).to_bytes(2, "big") for at in range(12, 16000, 2))
    assert messages.answer_records(whole[:4] + b"\0\0\0\1\0\0\0\0\0" + endless) == []
    nsec_cut_off = b"\0\0\x2f\0\1\0\0\0\1\0\1\0"
    assert messages.answer_records(whole[:4] + b"\0\0\0\1\0\0\0\0" + nsec_cut_off) == []
