"""Where the connections to a mapped port go."""

import pytest

from minik8s.kit.time.clock import SystemClock
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy.balancer import EndpointBalancer
from minik8s.node.proxy.mapped_ports import MappedPort, tcp_host_ports, with_mapped_ports
from minik8s.node.proxy.rules import FrontendRule, ServiceFrontend
from tests.helpers.factories import make_pod

_NODE = ServiceEndpoint("10.3.255.1", 80)
_INGRESS = ServiceEndpoint("127.2.255.254", 8080)


@pytest.mark.parametrize(("unused_ports", "tried"), [({80}, [_NODE, _INGRESS]), ({443}, [_NODE])])
def test_fallback_comes_after_the_node_and_only_while_no_pod_has_the_port(
    unused_ports: set[int], tried: list[ServiceEndpoint]
) -> None:
    port = MappedPort(frontend=ServiceFrontend("127.0.0.1", 8080), target=_NODE, fallback=_INGRESS)
    rules = with_mapped_ports({}, [port], node_ips=(), unused_ports=unused_ports)
    assert rules[port.frontend].is_external and rules[port.frontend].hides_client
    balancer = EndpointBalancer(rules[port.frontend], clock=SystemClock())
    balancer.record_failure(_NODE)
    assert list(balancer.candidate_endpoints("127.0.0.1")) == tried


def test_port_at_every_address_replaces_the_node_port_of_its_protocol() -> None:
    tcp, udp = (ServiceFrontend("127.0.0.1", 30080, protocol) for protocol in ("TCP", "UDP"))
    port = MappedPort(frontend=ServiceFrontend("0.0.0.0", 30080, "UDP"), target=_NODE)
    services = dict.fromkeys((tcp, udp), FrontendRule("default/web", ()))
    assert with_mapped_ports(services, [port], node_ips=["127.0.0.1"], unused_ports=()).keys() == {tcp, port.frontend}


@pytest.mark.parametrize(("phase", "ports"), [("Pending", ["80", "81"]), ("Running", ["80", "81"]), ("Failed", [])])
def test_pod_has_its_tcp_host_ports_until_it_has_ended(phase: str, ports: list[str]) -> None:
    container_ports = [
        {"containerPort": 8080, "hostPort": 80},
        {"containerPort": 443},
        {"containerPort": 81, "hostPort": 81, "protocol": "TCP"},
        {"containerPort": 443, "hostPort": 443, "protocol": "UDP"},
    ]
    assert tcp_host_ports(make_pod(container={"ports": container_ports}, status={"phase": phase})) == ports


def test_host_port_of_a_sidecar_belongs_to_its_pod() -> None:
    ports = [{"containerPort": 8080, "hostPort": 80}]
    sidecar = {"name": "proxy", "image": "proxy", "restartPolicy": "Always", "ports": ports}
    assert tcp_host_ports(make_pod(spec={"initContainers": [sidecar]})) == ["80"]
