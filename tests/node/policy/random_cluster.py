"""A small cluster whose pods, policies and namespaces change at random."""

import random
from typing import Any

import msgspec

from minik8s.api.core_v1 import Pod
from minik8s.api.networking_v1 import NetworkPolicy
from minik8s.node.policy.nft_changes import IncrementalPolicyRenderer

NODE, DNS_IP = "n", "10.5.0.10"
ADDRESSES = [f"10.4.0.{number}" for number in range(4)] + [f"fd00::{number}" for number in range(1, 4)]
"""So few that pods share them."""
PORTS, PROTOCOLS = (80, 81, 90), ("TCP", "UDP")
_BLOCKS = ({"cidr": "10.4.0.0/30", "except": ["10.4.0.1/32"]}, {"cidr": "10.4.0.2/31"}, {"cidr": "fd00::/127"})


class RandomCluster:
    """Tells `renderer` of each change."""

    def __init__(self, seed: int) -> None:
        self.renderer = IncrementalPolicyRenderer(NODE, DNS_IP, has_ipv6=True)
        self.pods: dict[tuple[str, str], Pod] = {}
        self.policies: dict[tuple[str, str], NetworkPolicy] = {}
        self.namespaces: dict[str, dict[str, str]] = {}
        self._rng = random.Random(seed)

    def change(self) -> None:
        """Makes one to five changes."""
        rng = self._rng
        for _ in range(rng.randint(1, 5)):
            key, kind, is_gone = (rng.choice("ab"), rng.choice("xyz")), rng.random(), rng.random() < 0.25
            if kind < 0.15:
                self.namespaces[key[0]] = self._labels()
                self.renderer.set_namespace(key[0], self.namespaces[key[0]])
            elif kind < 0.7:
                self.pods.pop(key, None) if is_gone else self.pods.update({key: self._pod(*key)})
                self.renderer.set_pod(*key, self.pods.get(key))
            else:
                self.policies.pop(key, None) if is_gone else self.policies.update({key: self._policy(*key)})
                self.renderer.set_policy(*key, self.policies.get(key))

    def script_rendered_anew(self) -> str:
        """Returns the script of a renderer that only knows the current state."""
        renderer = IncrementalPolicyRenderer(NODE, DNS_IP, has_ipv6=True)
        for namespace, labels in self.namespaces.items():
            renderer.set_namespace(namespace, labels)
        for key, pod in self.pods.items():
            renderer.set_pod(*key, pod)
        for key, policy in self.policies.items():
            renderer.set_policy(*key, policy)
        return renderer.render_whole_script()

    def _labels(self) -> dict[str, str]:
        return self._rng.choice([{}, {"l": "1"}, {"l": "2"}])

    def _selector(self) -> dict[str, Any]:
        other = {"matchExpressions": [{"key": "l", "operator": "NotIn", "values": ["1"]}]}
        return other if self._rng.random() < 0.2 else {"matchLabels": self._labels()}

    def _pod(self, namespace: str, name: str) -> Pod:
        rng = self._rng
        port = {"name": "web", "containerPort": rng.choice(PORTS), "protocol": rng.choice(PROTOCOLS)}
        spec = {"nodeName": rng.choice([NODE, "other"]), "containers": [{"name": "c", "ports": [port]}]}
        ips = [rng.choice(ADDRESSES[:4]), rng.choice(ADDRESSES[4:])][: rng.choice([0, 1, 2, 2, 2])]
        status = {"podIPs": [{"ip": ip} for ip in ips], "phase": "Failed" if rng.random() < 0.1 else "Running"}
        meta = {"namespace": namespace, "name": name, "uid": namespace + name, "labels": self._labels()}
        return msgspec.convert({"metadata": meta, "spec": spec, "status": status}, Pod)

    def _policy(self, namespace: str, name: str) -> NetworkPolicy:
        rng = self._rng
        spec = {"podSelector": self._selector(), "policyTypes": rng.sample(["Ingress", "Egress"], rng.randint(1, 2))}
        for direction, field in (("ingress", "from"), ("egress", "to")):
            spec[direction] = [
                {field: self._some(self._peer), "ports": self._some(self._port)} for _ in range(rng.randint(0, 2))
            ]
        return msgspec.convert({"metadata": {"namespace": namespace, "name": name}, "spec": spec}, NetworkPolicy)

    def _some(self, make: Any) -> list[dict[str, Any]]:
        return [make() for _ in range(self._rng.randint(0, 2))]

    def _peer(self) -> dict[str, Any]:
        pods, namespaces = {"podSelector": self._selector()}, {"namespaceSelector": self._selector()}
        return self._rng.choice([pods, namespaces, pods | namespaces, {"ipBlock": self._rng.choice(_BLOCKS)}])

    def _port(self) -> dict[str, Any]:
        number = self._rng.choice([{}, {"port": "web"}, {"port": 80}, {"port": 81, "endPort": 90}])
        return {"protocol": self._rng.choice(PROTOCOLS)} | number
