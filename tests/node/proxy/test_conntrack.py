"""Which flows are stale."""

import pytest

from minik8s.node.proxy.conntrack import stale_flow_deletions
from minik8s.node.proxy.rules import FrontendRule, ServiceFrontend
from tests.node.proxy.flows import DNS, A, B

FLOW = "udp 17 29 src=10.4.9.9 dst={to} sport=4000 dport={port} src={by} dst=10.4.9.9 sport={by_port} dport=4000 use=1"


@pytest.mark.parametrize(
    ("flow", "is_stale"),
    [
        pytest.param(FLOW.format(to=DNS.ip, port=53, by=A.ip, by_port=8080), False, id="where its rule leads"),
        pytest.param(FLOW.format(to=DNS.ip, port=53, by=B.ip, by_port=8080), True, id="to an endpoint that is gone"),
        pytest.param(FLOW.format(to=DNS.ip, port=53, by=DNS.ip, by_port=53), True, id="from before the rule"),
        pytest.param(FLOW.format(to="1.2.3.4", port=53, by="1.2.3.4", by_port=53), False, id="to no Service"),
        pytest.param("conntrack v1.4.7 (conntrack-tools): 0 flow entries have been shown.", False, id="no flow"),
    ],
)
def test_conntrack_entries_of_removed_udp_endpoints_are_stale(flow, is_stale):
    assert bool(list(stale_flow_deletions(f"{flow}\n{flow}", {DNS: FrontendRule("d/dns", (A,))}))) == is_stale


def test_conntrack_entry_of_a_draining_endpoint_is_kept():
    flow = FLOW.format(to=DNS.ip, port=53, by=B.ip, by_port=8080)
    assert list(stale_flow_deletions(flow, {DNS: FrontendRule("d/dns", (A,), draining=(B,))})) == []


def test_syn_sent_conntrack_entry_of_a_removed_endpoint_is_deleted():
    web = ServiceFrontend(DNS.ip, 80)
    flow = FLOW.format(to=web.ip, port=80, by=B.ip, by_port=8080).replace("udp 17 29", "tcp 6 117 SYN_SENT")
    [command] = stale_flow_deletions(flow, {web: FrontendRule("d/web", (A,))}, "TCP")
    assert command[:8] == ("conntrack", "-D", "-f", "ipv4", "-p", "tcp", "--state", "SYN_SENT")
