"""The scripts that the components load. Each case is a list of transactions."""

from collections.abc import Callable
from ipaddress import ip_network

from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.node_packet_filter import drop_rules
from minik8s.cluster.plan.network import plan_network_namespaces
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.proxy import udp_catch_all
from minik8s.node.proxy.held_handshakes import holding_rules
from minik8s.node.proxy.nft_changes import IncrementalNftRenderer
from minik8s.node.proxy.rules import FrontendRule, Rules, ServiceFrontend
from minik8s.node.routes.tunnel import Tunnel
from minik8s.node.runtime.engines.oci.plugins.firewall import table_setup_commands
from tests.node.policy.random_cluster import RandomCluster

_PORTS = {"egress": 7, "egress/health": 8, "ingress": 12}
PLANNED = Cluster(
    name="a", stores=1, apiservers=1, nodes=2, network=4, ports=_PORTS, engine="oci", is_rootless=True, has_ipv6=True
)


def _service_rules(prefix: str, count: int) -> Rules:
    endpoints = tuple(ServiceEndpoint(f"{prefix}{number + 1}", 8080) for number in range(count))
    sources = tuple(map(ip_network, ("192.0.2.0/25", "192.0.2.128/26", "198.51.100.7", "2001:db8::/32", "fd00::1")))
    rules = [
        FrontendRule("plain", endpoints),
        FrontendRule("sticky", endpoints[:2], affinity_s=60),
        FrontendRule("none", ()),
        FrontendRule("local", (), is_external=True, for_pods=endpoints[:2]),
        FrontendRule("limited", endpoints[:1], sources=sources, is_external=True),
        FrontendRule("closed", endpoints[:1], sources=sources[:1], is_external=True),
    ]
    protocols = ("TCP", "UDP", "SCTP") * 2
    return {ServiceFrontend(f"{prefix}200", 80 + n, protocols[n]): rule for n, rule in enumerate(rules)}


def _services() -> list[str]:
    renderer = IncrementalNftRenderer("10.4.0.0/15,fd00:4::/52")
    steps = [_service_rules("10.4.0.", count) | _service_rules("fd00:4::", count) for count in (3, 150, 1)]
    return [renderer.render_update_script(rules) for rules in (*steps, {})]


def _policies() -> list[str]:
    cluster = RandomCluster(2)
    scripts = [cluster.renderer.render_whole_script()]
    for _ in range(6):
        for _ in range(15):
            cluster.change()
        scripts.append(cluster.renderer.render_update_script())
    return scripts


def _host_ports() -> list[str]:
    elements = """\
add element ip minik8s-pods local { 10.0.0.1, 10.0.0.2/31, 127.0.0.0/8 }
add element ip minik8s-pods ports { 0.0.0.0/0 . tcp . 80 comment "a/eth0" : 10.4.0.2 . 8080 }
add element ip minik8s-pods leaving { 10.4.0.2 comment "a/eth0" }
add element ip6 minik8s-pods ports { fd00::1 . udp . 53 comment "a/eth0" : fd00:4::2 . 53 }
add element ip6 minik8s-pods returning { fd00:4::/64 . fd00:4::2 comment "a/eth0" }
"""
    tables = table_setup_commands("ip") + table_setup_commands("ip6")
    return [tables, elements, tables, "delete element ip minik8s-pods ports { 0.0.0.0/0 . tcp . 80 }\n"]


def _namespaces() -> list[str]:
    return [network.rules for network in plan_network_namespaces(PLANNED) if network.rules]


def _egress() -> list[str]:
    rules = udp_catch_all.catching_rules(7, "10.5.253.2")
    return [_namespaces()[0], rules, holding_rules("host", ("10.5.253.2", 7))]


CASES: dict[str, Callable[[], list[str]]] = {
    "services": _services,
    "policies": _policies,
    "host ports": _host_ports,
    "namespaces": _namespaces,
    "egress": _egress,
    "faults": lambda: [drop_rules("fault", "both"), "delete table inet fault\n"],
    "tunnel": lambda: [Tunnel("10.4.0.0/15", "192.0.2.1").marking_script()] * 2,
}
