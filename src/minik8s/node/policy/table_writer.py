"""Keeps the table of NetworkPolicies (policy_table.py) and its file up to date. It runs in the service proxy.

Pods and namespaces are watched only from the first policy on, so a cluster without policies pays for one idle watch.
"""

import asyncio
import random
from asyncio import sleep
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from minik8s.api.cluster_dns import DNS_NAMESPACE
from minik8s.api.core_v1 import NAMESPACES
from minik8s.api.ingress_controller import PEER_NAMESPACE, PEER_NAMESPACE_LABELS
from minik8s.api.networking_v1 import NETWORKPOLICIES
from minik8s.client.client import Client
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.informer import Informer, stale_watches_error
from minik8s.kit.linux.durable_files import replace_file
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.policy.built_in_services import BuiltInServices
from minik8s.node.policy.ingress_controller import with_ingress_controller
from minik8s.node.policy.table_rules import build_policy_table, for_loopback_pods
from minik8s.node.policy_table import INGRESS_CONTROLLER_IP, MACHINE_IP, Address, PolicyTable, read_policy_table

log = get_logger(__name__)

_BATCH_S = 0.005  # changes within this time are processed together
_PAUSE_PER_POD_S = 200e-6  # after each new table, which is built from all pods
_RETRY_S = 2.0


class PolicyTableWriter:
    """Watches NetworkPolicies and what they refer to, and writes the table to `file`."""

    def __init__(
        self, file: Path, built_in: BuiltInServices, client: Client, *, clock: Clock, rng: random.Random
    ) -> None:
        self._file = file
        self._built_in = built_in
        self._policies = Informer(client, NETWORKPOLICIES, clock=clock, rng=rng)
        self._pods = Informer(client, COMPACT_PODS, clock=clock, rng=rng)
        self._namespaces = Informer(client, NAMESPACES, clock=clock, rng=rng)
        self._running: list[Informer[Any]] = []
        self._endpoints: Mapping[str, tuple[Address, ...]] | None = None
        self._changed = asyncio.Event()
        self._error: str | None = "the NetworkPolicies are not applied yet"  # None after a successful write
        self.table = read_policy_table(file)
        """The current table; None if the cluster has no policies."""

    def error(self) -> str | None:
        """Returns why the file may be outdated; None if it is not."""
        return self._error or stale_watches_error(self._running)

    def set_endpoints(self, endpoints: Mapping[str, tuple[Address, ...]]) -> None:
        """Sets the endpoints of all addresses of Services. Nothing is written before the first call."""
        self._endpoints = endpoints
        self._changed.set()

    async def run(self) -> None:
        """Writes the file after each change, until cancelled. The file stays."""
        async with asyncio.TaskGroup() as group:
            await self._watch(group, self._policies)
            written = self.table
            while True:
                if self._policies.items and self._pods not in self._running:
                    await self._watch(group, self._pods, self._namespaces)
                self._changed.clear()
                self.table = self._build_table() if self._policies.items else None
                if self._endpoints is not None:
                    table = self.table and replace(self.table, endpoints=self._endpoints)
                    if table != written or self._error:
                        await self._write(table)
                        written = table
                await sleep(len(self._pods.items) * _PAUSE_PER_POD_S)
                await self._changed.wait()
                await sleep(_BATCH_S)

    async def _watch(self, group: asyncio.TaskGroup, *informers: Informer[Any]) -> None:
        for informer in informers:
            informer.add_handler(lambda *_: self._changed.set())
            group.create_task(informer.run())
            self._running.append(informer)
        for informer in informers:
            await informer.synced.wait()

    def _build_table(self) -> PolicyTable:
        namespaces = {each.metadata.name: each.metadata.labels or {} for each in self._namespaces.items.values()}
        controller_labels = {**PEER_NAMESPACE_LABELS, **namespaces.get(PEER_NAMESPACE, {})}
        policies = [
            with_ingress_controller(for_loopback_pods(policy), {INGRESS_CONTROLLER_IP: MACHINE_IP}, controller_labels)
            for policy in self._policies.items.values()
        ]
        built_in = replace(self._built_in, dns_namespace_labels=namespaces.get(DNS_NAMESPACE, {}))
        return build_policy_table(policies, self._pods.items.values(), namespaces, built_in)

    async def _write(self, table: PolicyTable | None) -> None:
        try:
            replace_file(self._file, msgspec.json.encode(table), mode=0o600, is_synced=False)
        except OSError as error:
            self._error = f"cannot write the NetworkPolicies to {self._file}: {error.strerror}"
            log.error("changes of NetworkPolicies do not apply", path=str(self._file), error=error.strerror)
            await sleep(_RETRY_S)
            self._changed.set()
        else:
            self._error = None
