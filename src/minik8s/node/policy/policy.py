"""The network policy agent: watches NetworkPolicies, pods and namespaces, and loads the rules into the kernel."""

import asyncio
import contextlib
import random
import shutil
from asyncio import sleep
from collections.abc import Mapping
from typing import Any

import msgspec
from prometheus_client import CollectorRegistry, Histogram

from minik8s.api.core_v1 import NAMESPACES, Namespace, Pod
from minik8s.api.networking_v1 import NETWORKPOLICIES, NetworkPolicy
from minik8s.client.client import Client
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.informer import Informer, stale_watches_error
from minik8s.kit.data.dataclass_compat import DataclassCompatible
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger
from minik8s.kit.process.run import StartError
from minik8s.kit.process.run_command import run
from minik8s.kit.time.clock import Clock
from minik8s.node.policy.allowed_traffic import pod_addresses
from minik8s.node.policy.nft_changes import IncrementalPolicyRenderer

log = get_logger(__name__)

RETRY_S = 2.0
RELOAD_S = 60.0
"""The whole table is loaded this long after a change, as the kernel accepts changes even after `nft flush table`."""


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
        self._renderer = IncrementalPolicyRenderer(config.node, config.dns_ip, has_ipv6=config.has_ipv6)
        self._dirty = asyncio.Event()
        self._was_loaded = False
        self._needs_whole_table = True
        self._reload_at_s: float | None = None  # in the time of the event loop; None: no change since the whole table
        self._syncs = Histogram("minik8s_policy_sync_seconds", "Time to load rules.", registry=self.registry)

    def checks(self) -> Mapping[str, Check]:
        return {
            "rules": lambda: None if self._was_loaded else "not loaded yet",
            "watches": lambda: stale_watches_error(self._informers),
        }

    async def run(self) -> None:
        """Enforces policies until cancelled. The rules stay in the kernel. Raises StartError."""
        if not shutil.which("nft"):
            raise StartError("nft is not installed: install nftables")
        self._policies.add_handler(self._on_policy_changed)
        self._pods.add_handler(self._on_pod_changed)
        self._namespaces.add_handler(self._on_namespace_changed)
        async with asyncio.TaskGroup() as group:
            for informer in self._informers:
                group.create_task(informer.run())
            for informer in self._informers:
                await informer.synced.wait()
            while True:
                self._dirty.clear()
                await self._sync_rules()
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout_at(self._reload_at_s):
                        await self._dirty.wait()
                await sleep(self._config.batch_s)

    def _on_policy_changed(self, type_: str, old: NetworkPolicy | None, new: NetworkPolicy) -> None:
        self._renderer.set_policy(new.metadata.namespace, new.metadata.name, None if type_ == "DELETED" else new)
        self._mark_dirty_if_changed()

    def _on_namespace_changed(self, type_: str, old: Namespace | None, new: Namespace) -> None:
        self._renderer.set_namespace(new.metadata.name, {} if type_ == "DELETED" else new.metadata.labels or {})
        self._mark_dirty_if_changed()

    def _on_pod_changed(self, type_: str, old: Pod | None, new: Pod) -> None:
        """Ignores changes that rules do not depend on, such as most changes of a status."""
        if old and type_ == "MODIFIED" and _rule_relevant_fields(old) == _rule_relevant_fields(new):
            return
        self._renderer.set_pod(new.metadata.namespace, new.metadata.name, None if type_ == "DELETED" else new)
        self._mark_dirty_if_changed()

    def _mark_dirty_if_changed(self) -> None:
        if self._renderer.has_changes:
            self._dirty.set()

    async def _sync_rules(self) -> None:
        now_s = asyncio.get_running_loop().time()
        reload_at_s = self._reload_at_s or now_s + RELOAD_S
        is_whole = self._needs_whole_table or now_s >= reload_at_s
        script = self._renderer.render_whole_script() if is_whole else self._renderer.render_update_script()
        if not script:
            return
        self._reload_at_s = None if is_whole else reload_at_s
        with self._syncs.time():
            code, output = await run("nft", "-f", "-", stdin=script)
        self._needs_whole_table = code != 0
        if code == 0:
            self._was_loaded = True
            return
        log.error("nft rejected the rules; loading all of them again", error=output[:2000])
        self._dirty.set()
        if is_whole:
            await sleep(RETRY_S)


def _rule_relevant_fields(pod: Pod) -> tuple[Any, ...]:
    """The parts of a pod that rules depend on. Its ports cannot change."""
    return pod_addresses(pod), pod.metadata.labels, pod.spec and pod.spec.nodeName
