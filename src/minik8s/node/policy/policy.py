"""The network policy agent: watches NetworkPolicies, pods and namespaces, and loads the rules into the kernel."""

import asyncio
import random
import shutil
from asyncio import sleep
from collections.abc import Mapping
from typing import Any

import msgspec
from prometheus_client import CollectorRegistry, Histogram

from minik8s.api.core_v1 import NAMESPACES, Pod
from minik8s.api.networking_v1 import NETWORKPOLICIES
from minik8s.client.client import Client
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.informer import Informer
from minik8s.kit.data.dataclass_compat import DataclassCompatible
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger
from minik8s.kit.process.run import StartError
from minik8s.kit.process.run_command import run
from minik8s.kit.time.clock import Clock
from minik8s.node.policy.allowed_traffic import PolicyPeerResolver, pod_addresses
from minik8s.node.policy.nft import render

log = get_logger(__name__)

RETRY_S = 2.0


class Config(DataclassCompatible, msgspec.Struct, frozen=True):
    """The configuration of a network policy agent."""

    node: str  # the agent runs in this node's network, and enforces policies for its pods
    dns_ip: str = ""  # the DNS Service that every pod may use; "": none
    has_ipv6: bool = False  # whether pods have IPv6 addresses as well
    batch_s: float = 0.005  # changes within this time are processed together


class NetworkPolicyAgent:
    """Enforces NetworkPolicies for the pods of one node."""

    name = "policy"

    def __init__(self, config: Config, client: Client, *, clock: Clock, rng: random.Random) -> None:
        self.registry = CollectorRegistry()
        self._config = config
        self._policies = Informer(client, NETWORKPOLICIES, clock=clock, rng=rng)
        self._pods = Informer(client, COMPACT_PODS, clock=clock, rng=rng)
        self._namespaces = Informer(client, NAMESPACES, clock=clock, rng=rng)
        self._informers = (self._policies, self._pods, self._namespaces)
        self._policies.add_index("namespace", lambda policy: [policy.metadata.namespace])
        self._peers = PolicyPeerResolver((), {})  # of the last rules
        self._dirty = asyncio.Event()
        self._loaded = ""
        self._syncs = Histogram("minik8s_policy_sync_seconds", "Time to load all rules.", registry=self.registry)

    def checks(self) -> Mapping[str, Check]:
        return {"rules": lambda: None if self._loaded else "not loaded yet"}

    async def run(self) -> None:
        """Enforces policies until cancelled. The rules stay in the kernel. Raises StartError."""
        if not shutil.which("nft"):
            raise StartError("nft is not installed: install nftables")
        async with asyncio.TaskGroup() as group:
            for informer in self._informers:
                informer.add_handler(self._on_pod_changed if informer is self._pods else self._mark_dirty)
                group.create_task(informer.run())
            for informer in self._informers:
                await informer.synced.wait()
            while True:
                self._dirty.clear()
                await self._sync_rules()
                await self._dirty.wait()
                await sleep(self._config.batch_s)

    def _mark_dirty(self, *_: Any) -> None:
        self._dirty.set()

    def _on_pod_changed(self, type_: str, old: Any, new: Any) -> None:
        """Ignores changes that rules do not depend on: most changes of a status, and all of most pods."""
        if type_ == "MODIFIED" and _rule_relevant_fields(old) == _rule_relevant_fields(new):
            return
        if self._can_pod_affect_rules(new) or (old is not None and self._can_pod_affect_rules(old)):
            self._dirty.set()

    def _can_pod_affect_rules(self, pod: Pod) -> bool:
        if not pod_addresses(pod):
            return False
        if pod.spec.nodeName == self._config.node and self._policies.store.indexed("namespace", pod.metadata.namespace):
            return True
        return self._peers.matches_any_resolved_peer(pod)

    async def _sync_rules(self) -> None:
        labels = {
            name: (namespace.metadata and namespace.metadata.labels) or {}
            for name, namespace in self._namespaces.items.items()
        }
        cluster = self._peers = PolicyPeerResolver(self._pods.items.values(), labels)
        config = self._config
        policies = self._policies.items.values()
        script = render(cluster, policies, config.node, config.dns_ip, has_ipv6=config.has_ipv6)
        if script == self._loaded:
            return
        with self._syncs.time():
            code, output = await run("nft", "-f", "-", stdin=script)
        if code == 0:
            self._loaded = script
            return
        log.error("nft rejected the rules", error=output[:2000])
        self._dirty.set()
        await sleep(RETRY_S)


def _rule_relevant_fields(pod: Pod) -> tuple[Any, ...]:
    """The parts of a pod that rules depend on. Its ports cannot change."""
    return pod_addresses(pod), pod.metadata.labels, pod.spec and pod.spec.nodeName
