"""NetworkPolicies for nine pods, a to c in the namespaces x to z, and the connections that each set of them blocks.

The expected results follow from the API's documentation, and use none of our code. A pod has the label `pod`, and a
namespace the label `ns`. All pods listen on 80 and 81, which have the names `http` and `admin`.
"""

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple


class Probe(NamedTuple):
    """A connection from one pod to another, each named like "x/a"."""

    client: str
    server: str
    port: int
    protocol: str


class Case(NamedTuple):
    """Policies as (namespace, spec). `{x/a}` in an ipBlock stands for that pod's address."""

    policies: Sequence[tuple[str, dict[str, Any]]]
    blocks: Callable[[Probe], bool]
    labels: Sequence[str] = ()  # objects that get the label `extra=yes` after the policies exist


def pods(name: str) -> dict[str, Any]:
    return {"podSelector": {"matchLabels": {"pod": name}}}


def namespaces(name: str) -> dict[str, Any]:
    return {"namespaceSelector": {"matchLabels": {"ns": name}}}


def expression(selector: str, key: str, operator: str, *values: str) -> dict[str, Any]:
    return {selector: {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}}


def into(pod: str, *rules: dict[str, Any]) -> tuple[str, dict[str, Any]]:
    namespace, _, name = pod.partition("/")
    return namespace, (pods(name) if name else ALL_PODS) | {"policyTypes": ["Ingress"], "ingress": list(rules)}


def out_of(pod: str, *rules: dict[str, Any]) -> tuple[str, dict[str, Any]]:
    namespace, _, name = pod.partition("/")
    return namespace, (pods(name) if name else ALL_PODS) | {"policyTypes": ["Egress"], "egress": list(rules)}


def ports(*entries: int | str | dict[str, Any]) -> dict[str, Any]:
    return {"ports": [entry if isinstance(entry, dict) else {"port": entry} for entry in entries]}


def peers_of_xa(*peers: dict[str, Any], allowed: str, labels: Sequence[str] = ()) -> dict[str, Case]:
    """Returns the cases in which x/a has only the `allowed` pods as its clients, or as its servers."""
    return {
        "from": Case(
            [into("x/a", {"from": list(peers)})], lambda p: p.server == "x/a" and p.client not in allowed, labels
        ),
        "to": Case(
            [out_of("x/a", {"to": list(peers)})], lambda p: p.client == "x/a" and p.server not in allowed, labels
        ),
    }


def is_tcp(probe: Probe, *numbers: int) -> bool:
    return probe.protocol == "TCP" and probe.port in numbers


ALL_PODS: dict[str, Any] = {"podSelector": {}}
X, Y, Z = (f"{namespace}/a {namespace}/b {namespace}/c " for namespace in "xyz")
EXTRA = {"matchLabels": {"extra": "yes"}}
_PEERS = {
    "all pods of the namespace": peers_of_xa(ALL_PODS, allowed=X),
    "a pod of the namespace": peers_of_xa(pods("b"), allowed="x/b"),
    "two pods": peers_of_xa(pods("b"), pods("c"), allowed="x/b x/c"),
    "another namespace": peers_of_xa(namespaces("y"), allowed=Y),
    "a namespace by its name": peers_of_xa(
        {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "z"}}}, allowed=Z
    ),
    "all namespaces": peers_of_xa({"namespaceSelector": {}}, allowed=X + Y + Z),
    "all other namespaces": peers_of_xa(expression("namespaceSelector", "ns", "NotIn", "x"), allowed=Y + Z),
    "a namespace or a pod": peers_of_xa(namespaces("y"), pods("b"), allowed=Y + "x/b"),
    "a pod in a namespace": peers_of_xa(namespaces("y") | pods("b"), allowed="y/b"),
    "some pods in some namespaces": peers_of_xa(
        expression("namespaceSelector", "ns", "In", "y", "z") | expression("podSelector", "pod", "NotIn", "a"),
        allowed="y/b y/c z/b z/c",
    ),
    "a pod that gets its label later": peers_of_xa({"podSelector": EXTRA}, allowed="x/c", labels=["-nx pod/c"]),
    "a namespace that gets its label later": peers_of_xa({"namespaceSelector": EXTRA}, allowed=Z, labels=["ns/z"]),
    "an address": peers_of_xa({"ipBlock": {"cidr": "{y/b}/32"}}, allowed="y/b"),
    "all addresses but one": peers_of_xa(
        {"ipBlock": {"cidr": "0.0.0.0/0", "except": ["{y/b}/32"]}}, allowed=X + Z + "y/a y/c"
    ),
}

CASES = {
    "no policy": Case([], lambda p: False),
    "no ingress in a namespace": Case([into("x")], lambda p: p.server in X),
    "no egress in a namespace": Case([out_of("x")], lambda p: p.client in X),
    "nothing in a namespace": Case(
        [("x", ALL_PODS | {"policyTypes": ["Ingress", "Egress"]})], lambda p: p.client in X or p.server in X
    ),
    "all ingress beside none": Case([into("x"), into("x", {})], lambda p: False),
    "policy without types": Case([("x", pods("a"))], lambda p: p.server == "x/a"),
    "all egress beside none": Case([out_of("x"), out_of("x", {})], lambda p: False),
    **{f"{direction} {name}": case for name, cases in _PEERS.items() for direction, case in cases.items()},
    "ingress port": Case([into("x/a", ports(81))], lambda p: p.server == "x/a" and not is_tcp(p, 81)),
    "egress port": Case([out_of("x/a", ports(80))], lambda p: p.client == "x/a" and not is_tcp(p, 80)),
    "named ingress port": Case([into("x", ports("admin"))], lambda p: p.server in X and not is_tcp(p, 81)),
    "named egress port": Case([out_of("x", ports("http"))], lambda p: p.client in X and not is_tcp(p, 80)),
    "unknown name of a port": Case([into("x/a", ports("none"))], lambda p: p.server == "x/a"),
    "range of ports": Case(
        [out_of("x/a", ports({"port": 81, "endPort": 65535}))], lambda p: p.client == "x/a" and not is_tcp(p, 81)
    ),
    "all ports of TCP": Case(
        [into("x/a", ports({"protocol": "TCP"}))], lambda p: p.server == "x/a" and p.protocol != "TCP"
    ),
    "port of UDP": Case(
        [into("x/a", ports({"protocol": "UDP", "port": 80}))], lambda p: p.server == "x/a" and p.protocol != "UDP"
    ),
    "port of SCTP": Case([into("x/a", ports({"protocol": "SCTP", "port": 80}))], lambda p: p.server == "x/a"),
    "port for a namespace": Case(
        [into("x/a", {"from": [namespaces("y")]} | ports("http"))],
        lambda p: p.server == "x/a" and not (p.client in Y and is_tcp(p, 80)),
    ),
    "a port in each of two policies": Case(
        [into("x/a", ports(80)), into("x/a", ports(81))], lambda p: p.server == "x/a" and p.protocol != "TCP"
    ),
    "two rules with their own ports": Case(
        [into("x/a", {"from": [pods("b")]} | ports(80), {"from": [pods("c")]} | ports(81))],
        lambda p: p.server == "x/a" and (p.client, p.port, p.protocol) not in {("x/b", 80, "TCP"), ("x/c", 81, "TCP")},
    ),
    "both ends must allow": Case(
        [out_of("x/a", {"to": [namespaces("y")]}), into("y/a", {"from": [namespaces("z")]})],
        lambda p: (p.client == "x/a" and p.server not in Y) or (p.server == "y/a" and p.client not in Z),
    ),
    "responses pass a closed direction": Case(
        [out_of("x/a"), into("y/a")], lambda p: p.client == "x/a" or p.server == "y/a"
    ),
    "one block allows what another excepts": Case(
        [
            out_of("x/a", {"to": [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["{y/a}/32", "{y/b}/32"]}}]}),
            out_of("x/a", {"to": [{"ipBlock": {"cidr": "{y/b}/32"}}]}),
        ],
        lambda p: (p.client, p.server) == ("x/a", "y/a"),
    ),
    "pod that is isolated by a later label": Case(
        [("x", {"podSelector": EXTRA})], lambda p: p.server == "x/b", labels=["-nx pod/b"]
    ),
}
