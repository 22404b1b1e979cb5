"""The resolver and renderer of NetworkPolicies that earlier releases had give the results that they gave there.

No component uses them. The rules of the agent are tested in tests/node/policy.
"""

import pytest

from minik8s._released.policy_resolver import AllowedTraffic, PolicyPeerResolver
from minik8s._released.policy_table import render
from minik8s.api.core_v1 import PodIP
from tests.node.networks import OUTSIDE
from tests.node.policy.factories import TEAM, WEB, pod_at, policy

CLUSTER = PolicyPeerResolver(
    [
        pod_at("10.4.0.2", app="web"),
        pod_at("10.4.0.5", app="db", port=99),
        pod_at("10.4.1.2", "b", app="web"),
        pod_at("10.4.1.5", "c"),
        pod_at("10.5.255.1", app="web", hostNetwork=True),
        pod_at("10.4.9.9", app="web", phase="Succeeded"),
        pod_at("", app="web", phase="Pending"),
    ],
    {"a": {"team": "x"}, "b": {"team": "x"}, "c": {}},
)
OWN = ("10.4.0.2/32", "10.4.0.5/32")


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        pytest.param({}, [AllowedTraffic()], id="everything"),
        pytest.param({"from": [WEB]}, [AllowedTraffic(("10.4.0.2/32",))], id="pods of the same namespace"),
        pytest.param({"from": [{"podSelector": {}}]}, [AllowedTraffic(OWN)], id="all of them"),
        pytest.param({"from": [TEAM]}, [AllowedTraffic((*OWN, "10.4.1.2/32"))], id="all pods of some namespaces"),
        pytest.param({"from": [TEAM | WEB]}, [AllowedTraffic(("10.4.0.2/32", "10.4.1.2/32"))], id="some pods of those"),
        pytest.param(
            {"from": [WEB, {"ipBlock": {"cidr": "10.4.0.0/30"}}]},
            [AllowedTraffic(("10.4.0.0/30",))],
            id="a pod in a block",
        ),
        pytest.param({"from": [{"podSelector": {"matchLabels": {"app": "x"}}}]}, [], id="nobody"),
        pytest.param({"from": [{"ipBlock": {"cidr": "fd00::/8"}}]}, [AllowedTraffic(("fd00::/8",))], id="IPv6"),
        pytest.param(
            {"ports": [{"port": 80}, {"port": 90, "endPort": 99, "protocol": "UDP"}, {"protocol": "SCTP"}]},
            [AllowedTraffic(None, "TCP", 80), AllowedTraffic(None, "UDP", 90, 99), AllowedTraffic(None, "SCTP")],
            id="ports",
        ),
        pytest.param(
            {"ports": [{"port": "http"}]},
            [AllowedTraffic(None, "TCP", 8080, 0, ("10.4.0.2",)), AllowedTraffic(None, "TCP", 99, 0, ("10.4.0.5",))],
            id="a port by its name, which differs",
        ),
    ],
)
def test_rule_allows_the_selected_peers_and_ports(rule, expected):
    assert list(CLUSTER.allowed_traffic(policy(ingress=[rule]), "Ingress")) == expected


def test_named_ports_resolve_at_the_destination_pod():
    rule = {"to": [TEAM | WEB], "ports": [{"port": "http"}]}
    (allowed,) = CLUSTER.allowed_traffic(policy(egress=[rule]), "Egress")
    assert (allowed.port, allowed.servers) == (8080, ("10.4.0.2", "10.4.1.2"))


def test_network_policies_render_one_nftables_table_per_ip_family():
    both = pod_at("10.4.0.2", app="web")
    both.status.podIPs = [PodIP(ip="10.4.0.2"), PodIP(ip="fd00::2")]
    rules = [
        {"from": [{"ipBlock": {"cidr": "fd00::/8"}}]},
        {"from": [{"podSelector": {}}], "ports": [{"port": "http"}]},
    ]
    script = render(
        PolicyPeerResolver([both], {"a": {}}), [policy("p", ingress=rules)], "n", "10.5.0.10", has_ipv6=True
    )
    ipv4, ipv6 = script.split("add table ip6 network-policies")
    own = "ip saddr { 10.4.0.2/32 } ip daddr { 10.4.0.2 } meta l4proto tcp th dport 8080 accept;"
    assert f"chain ingress-0-a/p {{ {own} }}" in ipv4
    assert "ct original ip daddr 10.5.0.10 accept" in ipv4
    assert "fd00" not in ipv4
    own = "ip6 saddr { fd00::2/128 } ip6 daddr { fd00::2 } meta l4proto tcp th dport 8080 accept;"
    assert f"chain ingress-0-a/p {{ ip6 saddr {{ fd00::/8 }} accept; {own} }}" in ipv6
    assert "ip6 daddr vmap { fd00::2 : goto ingress-fd00__2 }" in ipv6
    assert "10." not in ipv6


@pytest.mark.parametrize(
    ("spec", "peers"),
    [
        ({"ingress": [{"from": [{"podSelector": {"matchLabels": {"app": "web"}}}]}]}, {"a/web"}),
        ({"ingress": [{"from": [{"namespaceSelector": {"matchLabels": {"team": "b"}}}]}]}, {"b/web", "b/db"}),
        (
            {"egress": [{"to": [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "db"}}}]}]},
            {"a/db", "b/db"},
        ),
        ({"egress": [{"ports": [{"port": "http"}]}]}, {"a/web", "a/db", "b/web", "b/db"}),
        ({"ingress": [{"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}]}, set()),
        ({"podSelector": {"matchLabels": {"app": "elsewhere"}}, "ingress": [{"from": [{"podSelector": {}}]}]}, set()),
    ],
    ids=["pods", "namespaces", "both", "named port", "block", "policy of other nodes"],
)
def test_resolver_knows_which_new_pods_are_peers_of_rendered_rules(spec, peers):
    cluster = PolicyPeerResolver([pod_at("10.4.0.2")], {"a": {}, "b": {"team": "b"}})
    render(cluster, [policy(**spec)], "n", "")
    new = {f"{namespace}/{app}": pod_at("10.4.1.2", namespace, app=app) for namespace in "ab" for app in ("web", "db")}
    assert {name for name, each in new.items() if cluster.matches_any_resolved_peer(each)} == peers


def test_network_policy_renders_no_rules_for_pods_on_other_nodes():
    assert OUTSIDE not in render(CLUSTER, [policy(ingress=[])], "elsewhere", "")
    assert "drop" not in render(CLUSTER, [policy(ingress=[])], "elsewhere", "")


@pytest.mark.parametrize(
    ("rule", "namespaces", "has_other_apps"),
    [
        ({"to": [WEB]}, "a", False),
        ({"to": [TEAM]}, "ab", True),
        ({"ports": [{"port": 80}, {"port": "http"}]}, "abc", True),
        ({"ports": [{"port": 80}]}, "", False),
    ],
)
def test_new_pod_matters_only_if_a_resolved_rule_can_select_it(rule, namespaces, has_other_apps):
    resolver = PolicyPeerResolver([], {"a": {"team": "x"}, "b": {"team": "x"}, "c": {}})
    list(resolver.allowed_traffic(policy(egress=[rule]), "Egress"))
    matching = [name for name in "abc" if resolver.matches_any_resolved_peer(pod_at("10.4.0.9", name, app="web"))]
    assert "".join(matching) == namespaces
    assert resolver.matches_any_resolved_peer(pod_at("10.4.0.9", app="other")) == has_other_apps
