"""Which IP family a client uses that has both. tests/conformance/kube_proxy covers the other choices."""

import pytest

from minik8s.node.endpoints.choice import in_one_family, select_endpoints
from minik8s.node.endpoints.slices import ServiceEndpoint, SliceEndpoint

IPV4, IPV6 = "10.4.0.1", "fd04::1"


def candidate(ip: str, state: str) -> SliceEndpoint:
    return SliceEndpoint(
        ServiceEndpoint(ip, 80),
        is_ready=state == "ready",
        is_serving=state != "starting",
        is_terminating=state == "terminating",
        node="n1",
        for_nodes=frozenset(),
        for_zones=frozenset(),
    )


@pytest.mark.parametrize(
    ("ipv4", "ipv6", "expected"),
    [
        ("ready", "ready", [IPV4]),
        ("terminating", "terminating", [IPV4]),
        ("terminating", "ready", [IPV6]),
        ("starting", "terminating", [IPV6]),
        ("starting", "starting", []),
    ],
)
def test_ipv4_is_preferred_unless_an_endpoint_of_ipv6_is_in_a_better_state(ipv4, ipv6, expected):
    selected = select_endpoints(in_one_family([candidate(IPV4, ipv4), candidate(IPV6, ipv6)]))
    assert [endpoint.ip for endpoint in selected] == expected
