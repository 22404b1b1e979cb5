"""Which endpoints would make the user-space proxy connect to itself without end."""

import pytest

from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.forwarding_loops import OwnSockets
from minik8s.node.proxy.rules import FrontendRule, ServiceFrontend

A, B, C, POD = (f"127.78.0.{number}" for number in range(1, 5))
EVERYWHERE = "0.0.0.0"


@pytest.mark.parametrize(
    ("endpoints", "is_loop"),
    [
        pytest.param({A: POD}, False, id="a pod"),
        pytest.param({A: A}, True, id="itself"),
        pytest.param({A: B, B: C, C: A}, True, id="by way of others"),
        pytest.param({A: B, B: POD}, False, id="a pod behind another Service"),
        pytest.param({A: B, B: C, C: B}, False, id="a loop of others, which they break"),
        pytest.param({EVERYWHERE: POD}, True, id="a socket for all addresses"),
        pytest.param({EVERYWHERE: "192.0.2.1"}, False, id="and another machine"),
    ],
)
def test_endpoint_of_the_first_frontend_is_a_loop_only_if_it_leads_back_there(endpoints, is_loop):
    rules = {ServiceFrontend(ip, 8080): FrontendRule("s", (ServiceEndpoint(to, 8080),)) for ip, to in endpoints.items()}
    sockets = OwnSockets()
    for frontend in rules:
        sockets.add(frontend)
    first, rule = next(iter(rules.items()))
    assert sockets.leads_to(first, rule.endpoints[0], rules) == is_loop
    sockets.remove(first)
    assert not sockets.leads_to(first, rule.endpoints[0], rules)
