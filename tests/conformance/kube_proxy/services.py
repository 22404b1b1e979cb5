"""Generates Services and EndpointSlices for the node `n1`, with all defaults, as an API server would return them."""

import random
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

Document = dict[str, Any]

NODE_IPS = {"IPv4": "192.0.2.1", "IPv6": "2001:db8::1"}
POD_CIDRS = {"IPv4": "10.4.0.0/16", "IPv6": "fd04::/64"}
NODE = {
    "metadata": {"name": "n1", "labels": {"topology.kubernetes.io/zone": "z1"}},
    "status": {"addresses": [{"type": "InternalIP", "address": ip} for ip in NODE_IPS.values()]},
}
_PORTS = ({"name": "a", "port": 80, "protocol": "TCP"}, {"name": "b", "port": 53, "protocol": "UDP"})


@dataclass(frozen=True)
class Case:
    """A Service with its EndpointSlices."""

    service: Document
    slices: list[Document]

    def frontends(self) -> Iterator[tuple[str, int, str]]:
        """Yields the address, port and protocol of everything at which the node serves the Service."""
        spec = self.service["spec"]
        balancers = [each["ip"] for each in self.service["status"]["loadBalancer"]["ingress"]]
        for port in spec["ports"]:
            for ip in (*spec["clusterIPs"], *spec["externalIPs"], *balancers):
                yield ip, port["port"], port["protocol"]
            for family in spec["ipFamilies"] if "nodePort" in port else ():
                yield NODE_IPS[family], port["nodePort"], port["protocol"]

    def udp_flows(self) -> Iterator[tuple[str, int, str]]:
        """Yields a flow from each frontend for UDP to each address in the slices: IP address, port and pod."""
        pods = sorted({endpoint["addresses"][0] for each in self.slices for endpoint in each["endpoints"]})
        for ip, port, protocol in self.frontends():
            if protocol == "UDP":
                yield from ((ip, port, pod) for pod in pods if (":" in pod) == (":" in ip))


UDP_TARGET_PORT = 5353


def generate(count: int) -> list[Case]:
    """Returns the same cases in each call. A higher count only adds some."""
    return [_case(number, random.Random(number)) for number in range(1, count + 1)]


def _case(number: int, rng: random.Random) -> Case:
    families = rng.choice([["IPv4"], ["IPv4"], ["IPv4"], ["IPv6"], ["IPv4", "IPv6"]])
    kind = rng.choice(["ClusterIP", "NodePort", "LoadBalancer"])
    ports = [dict(port) for port in rng.choice([_PORTS[:1], _PORTS[1:], _PORTS])]
    cluster_ips = [_address(family, 5, number) for family in families]
    spec = {
        "type": kind,
        "ipFamilies": families,
        "clusterIP": cluster_ips[0],
        "clusterIPs": cluster_ips,
        "ports": ports,
        "externalIPs": [_address(families[0], 6, number)] if rng.random() < 0.2 else [],
        "internalTrafficPolicy": rng.choice(["Cluster", "Cluster", "Local"]),
    }
    if kind != "ClusterIP" or spec["externalIPs"]:
        spec["externalTrafficPolicy"] = rng.choice(["Cluster", "Local"])
    for index, port in enumerate(ports if kind != "ClusterIP" else ()):
        port["nodePort"] = 20000 + 3 * number + index
    balancers = []
    if kind == "LoadBalancer":
        balancers.append({"ip": _address(families[-1], 7, number), "ipMode": rng.choice(["VIP", "VIP", "Proxy"])})
        if spec["externalTrafficPolicy"] == "Local":
            spec["healthCheckNodePort"] = 20000 + 3 * number + 2
    name = f"s{number}"
    service = {
        "metadata": {"name": name, "namespace": "default"},
        "spec": spec,
        "status": {"loadBalancer": {"ingress": balancers}},
    }
    return Case(service, list(_slices(name, families, rng)))


def _slices(service: str, families: list[str], rng: random.Random) -> Iterator[Document]:
    """Slices may share endpoints, but agree about them: otherwise the choice of kube-proxy is not defined."""
    shares = {"ready": rng.choice([0, 0.5, 0.9]), "nodes": rng.choice([0, 0.8, 1]), "zones": rng.choice([0, 0.8, 1])}
    pods = [_endpoint(rng, shares) for _ in range(rng.choice([1, 3, 5, 7]))]
    kinds = [*families, *(rng.choice([*families, *families, "IPv6", "FQDN"]) for _ in range(rng.choice([0, 1, 2])))]
    for index, kind in enumerate(kinds):
        ports = [
            {"name": rng.choice("aaaaac"), "port": rng.choice([8080, 8080, 8081]), "protocol": "TCP"},
            {"name": "b", "port": UDP_TARGET_PORT, "protocol": rng.choice(["UDP"] * 5 + ["TCP"])},
        ]
        endpoints = [
            pod | {"addresses": [_address(kind, 4, number), _address(kind, 4, 100 + number)][: rng.choice([1, 1, 2])]}
            for number, pod in enumerate(pods, 1)
            if rng.random() < 0.8
        ]
        labels = {"kubernetes.io/service-name": service}
        metadata = {"name": f"{service}-{index}", "namespace": "default", "labels": labels}
        yield {"metadata": metadata, "addressType": kind, "ports": ports, "endpoints": endpoints}


def _endpoint(rng: random.Random, shares: dict[str, float]) -> Document:
    conditions = {
        "ready": rng.choice([True, True, None]) if rng.random() < shares["ready"] else False,
        "serving": rng.choice([True, True, None, False]),
        "terminating": rng.choice([True, True, None, False]),
    }
    hints = {}
    if rng.random() < shares["nodes"]:
        hints["forNodes"] = [{"name": name} for name in rng.choice([["n1"], ["n2"], ["n3"], ["n2", "n1"]])]
    if rng.random() < shares["zones"]:
        hints["forZones"] = [{"name": name} for name in rng.choice([["z1"], ["z2"], ["z2"], ["z2", "z1"]])]
    return {"conditions": conditions, "hints": hints, "nodeName": rng.choice(["n1", "n1", "n2", "n3", None])}


def _address(kind: str, network: int, number: int) -> str:
    """The names of the type FQDN look like addresses, which the API allows."""
    if kind == "IPv6":
        return f"fd0{network}::{number}"
    return f"10.{network}.{number // 256 + (200 if kind == 'FQDN' else 0)}.{number % 256}"
