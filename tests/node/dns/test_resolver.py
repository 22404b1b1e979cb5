"""Bytes in, bytes out, whatever handlers do."""

import asyncio

from dnslib import QTYPE, RCODE, DNSLabel, DNSRecord
from prometheus_client import CollectorRegistry

from minik8s.kit.time.clock import SystemClock
from minik8s.node.dns import messages
from minik8s.node.dns.handlers.handler import DnsReply, Next
from minik8s.node.dns.messages import Query
from minik8s.node.dns.resolver import Resolver


class Broken:
    """A handler with a mistake in it."""

    name = "broken"

    async def handle(self, query: Query, ask_next: Next) -> DnsReply:
        raise IndexError(query.type)

    async def run(self) -> None:
        """Nothing."""


def test_handler_exception_results_in_servfail():
    resolver = Resolver([Broken()], where="127.0.0.1:53", clock=SystemClock(), registry=CollectorRegistry())
    question = messages.encode_query(1, DNSLabel("web.default.svc.cluster.local"), QTYPE.A)
    reply = asyncio.run(resolver.resolve(question, is_tcp=False))
    assert reply is not None
    assert DNSRecord.parse(reply).header.rcode == RCODE.SERVFAIL
