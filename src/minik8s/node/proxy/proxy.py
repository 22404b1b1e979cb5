"""The service proxy: watches Services and EndpointSlices, and has a backend apply the rules (rules.py)."""

import asyncio
import random
from asyncio import sleep
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Network, ip_address
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace
from prometheus_client import CollectorRegistry, Histogram

from minik8s.api.core_v1 import SERVICES, Node, Pod, Service
from minik8s.api.discovery_v1 import ENDPOINTSLICES, WITHOUT_APISERVER_COPY, EndpointSlice
from minik8s.api.meta_v1 import key_of
from minik8s.client.client import Client
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.events import NORMAL, WARNING, EventRecorder
from minik8s.client.informer import Informer, stale_watches_error
from minik8s.client.unstructured import PartialObject
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger
from minik8s.kit.rootless.socket_broker import SocketBroker
from minik8s.kit.time.clock import Clock
from minik8s.node.endpoints.slices import SERVICE_NAME
from minik8s.node.nftables.sync_state import LATE_S
from minik8s.node.proxy.external_addresses import ExternalAddressProxy
from minik8s.node.proxy.http_endpoints import ProxyHttpServer
from minik8s.node.proxy.kernelspace import KernelProxy
from minik8s.node.proxy.machine_servers import MachineServerRelay
from minik8s.node.proxy.mapped_ports import MappedPort, tcp_host_ports, with_mapped_ports
from minik8s.node.proxy.node_liveness import NodeLivenessMonitor
from minik8s.node.proxy.published_node_ports import with_published_node_ports
from minik8s.node.proxy.rules import (
    FrontendRule,
    RuleChanges,
    RuleRenderer,
    Rules,
    ServiceFrontend,
    apply_changes,
    changes_between,
)
from minik8s.node.proxy.sockets import OWN_NETWORK
from minik8s.node.proxy.traffic_policy import (
    LoopbackNodes,
    ProxyNodeSets,
    node_sets_for_single_node,
    node_sets_with_all_nodes_local,
    nodes_in_network,
    other_node_kubelets,
)
from minik8s.node.proxy.userspace import PRIVILEGED, UserspaceProxy

log = get_logger(__name__)

_LABEL_SELECTOR = "!service.kubernetes.io/service-proxy-name,!service.kubernetes.io/headless"
"""Services and EndpointSlices with one of these labels are not for this proxy."""

_BUILT_IN_SERVICES = ("default/kubernetes", "kube-system/kube-dns")
"""Without root, pods reach these at other ports. So their ports below 1024 are no reason for a warning."""

# The pause after a sync grows with the number of nodes and rules.
_PAUSE_PER_NODE_S = 200e-6
_PAUSE_PER_RULE_S = 20e-6
_PAUSE_MAX_S = 1.0  # as upstream's minSyncPeriod


class Config(msgspec.Struct, frozen=True):
    """The configuration of a service proxy."""

    mode: str = "userspace"  # or nftables, or iptables
    node_ports_ip: str = "127.0.0.1"
    """In user space: the address of node ports, beside the nodes' own addresses; "": no node ports."""
    node: str = ""  # in the kernel: the node in whose network the proxy runs
    cluster_cidr: str = ""  # in the kernel, and with `gate`: the addresses of all pods
    skips_silent: bool = False  # in the kernel: use no endpoints on nodes that do not respond, whatever the API reports
    gate: Path | None = None
    """In user space: the socket that gives access to the machine's network, if the proxy runs in another one.

    Loopback addresses are then served in both networks. With `cluster_cidr`, its own also gets other external IPs.
    """
    forwards: Rules = msgspec.field(default_factory=dict)  # served beside the Services, and before they are listed
    machine_servers: tuple[tuple[str, int], ...] = ()  # with `gate`: as for `MachineServerRelay`
    batch_s: float = 0.005  # changes within this time are processed together: a rolling update causes several
    checks_listeners: bool = False  # in user space: as for `UserspaceProxy`
    node_ports_for: IPv4Network | None = None
    """In user space: serve only `node_ports_ip`, for the nodes with an address in this network."""
    published: Mapping[ServiceFrontend, ServiceFrontend] = {}
    """In user space: further frontends, each with the node port at `node_ports_ip` whose rule it shares."""
    mapped: tuple[MappedPort, ...] = ()  # in user space


class ServiceProxy:
    """The service proxy of one network, which is that of a host or of a node.

    Two proxies in one network would conflict, as they listen on the same addresses.
    """

    name = "proxy"

    def __init__(self, config: Config, client: Client, *, clock: Clock, rng: random.Random) -> None:
        self.registry = CollectorRegistry()
        self._config = config
        self._clock = clock
        self._services = Informer(client, SERVICES, label_selector=_LABEL_SELECTOR, clock=clock, rng=rng)
        self._slices = Informer(
            client, ENDPOINTSLICES, label_selector=f"{_LABEL_SELECTOR},{WITHOUT_APISERVER_COPY}", clock=clock, rng=rng
        )
        self._nodes = Informer(client, COMPACT_NODES, clock=clock, rng=rng)
        self._pods = Informer(client, COMPACT_PODS, clock=clock, rng=rng)
        self._informers: list[Informer[Any]] = [self._services, self._slices, self._nodes]
        self._pods.add_index("host port", tcp_host_ports)
        self._needs_pods = asyncio.Event()  # Only a fallback needs pods, which kube-proxy may not read.
        if any(port.fallback for port in config.mapped):
            self._informers.append(self._pods)
        self._events = EventRecorder(client, "kube-proxy", clock=clock)

        network = SocketBroker(config.gate) if config.gate else OWN_NETWORK
        userspace = UserspaceProxy(
            clock=clock,
            rng=rng,
            registry=self.registry,
            on_trouble=self._emit_failure_event,
            network=network,
            is_healthy=self._is_healthy,
            checks_listeners=config.checks_listeners,
        )
        self._inner_proxy = None
        self._machine_servers = None
        self._external_addresses = None
        if config.gate:
            # Programs in the cluster's network find the same on their loopback as those of the machine.
            self._inner_proxy = _silent_proxy(clock, rng)
            self._machine_servers = MachineServerRelay(config.machine_servers, SocketBroker(config.gate))
        if config.gate and config.cluster_cidr:
            self._external_addresses = ExternalAddressProxy(KernelProxy(config.cluster_cidr, _silent_proxy(clock, rng)))
        uses_kernel = config.mode != "userspace"
        self._kernel = KernelProxy(config.cluster_cidr, userspace, mode=config.mode) if uses_kernel else None
        self._backend = self._kernel or userspace
        self._http_server = self._make_http_server(self._kernel) if self._kernel and config.node else None
        self._node_liveness = (
            NodeLivenessMonitor(self._on_liveness_changed) if self._kernel and config.skips_silent else None
        )

        # The addresses of the nodes that do not respond, and of those that have just come back.
        self._silent: frozenset[str] = frozenset()
        self._returning: frozenset[str] = frozenset()
        self._loopback_nodes = LoopbackNodes()
        self._host = ProxyNodeSets()
        self._renderer = RuleRenderer()
        self._rules: Rules = {}  # of the Services
        self._slices.add_index("service", _service_keys)
        self._changed_services: dict[str, None] | None = None  # keys since the last sync; None: all
        self._have_nodes_changed = True
        self._has_synced_rules = False
        self._dirty = asyncio.Event()
        self._syncs = Histogram(
            "kubeproxy_sync_proxy_rules_duration_seconds", "Time to render and apply all rules.", registry=self.registry
        )

    def checks(self) -> Mapping[str, Check]:
        return {
            "informers": self._informer_sync_error,
            "rules": self._rules_error,
            "watches": lambda: stale_watches_error(self._informers),
        }

    def _make_http_server(self, kernel: KernelProxy) -> ProxyHttpServer:
        return ProxyHttpServer(
            self._config.mode,
            delay_s=kernel.sync_delay_s,
            find_node=lambda: self._nodes.get(self._config.node),
            clock=self._clock,
            registry=self.registry,
        )

    def _informer_sync_error(self) -> str | None:
        waiting = [informer.kind.plural for informer in self._informers if not informer.synced.is_set()]
        return f"not yet listed: {', '.join(waiting)}" if waiting else None

    def _rules_error(self) -> str | None:
        if not self._has_synced_rules:
            return "the rules of the Services are not applied yet"
        return self._kernel.sync_state.readiness_error() if self._kernel else None

    def _is_healthy(self) -> bool:
        return not self._kernel or self._kernel.sync_delay_s() < LATE_S

    async def run(self) -> None:
        """Serves until cancelled."""
        self._services.add_handler(self._on_service_changed)
        self._slices.add_handler(self._on_slice_changed)
        self._nodes.add_handler(self._on_node_changed)
        self._pods.add_handler(self._on_pod_changed)
        if self._config.forwards:
            self._backend.apply(self._config.forwards)
        async with asyncio.TaskGroup() as group:
            parts = (self._events, self._backend, self._node_liveness, self._http_server)
            for part in (*self._informers, *parts, self._inner_proxy, self._machine_servers, self._external_addresses):
                if part:
                    group.create_task(part.run())
            if self._pods not in self._informers:
                group.create_task(self._watch_pods_when_needed())
            # With incomplete data endpoints would be missing, and connections refused.
            for informer in self._informers:
                await informer.synced.wait()
            while True:
                pause_s = self._sync_rules()
                if pause_s > self._config.batch_s:
                    await sleep(pause_s)
                await self._dirty.wait()
                await sleep(self._config.batch_s)

    def set_ports(self, config: Config) -> None:
        """Takes the `forwards`, `published` and `mapped` of another configuration. Open connections stay."""
        assert self._kernel is None
        self._config = replace(self._config, forwards=config.forwards, published=config.published, mapped=config.mapped)
        if any(port.fallback for port in config.mapped):
            self._needs_pods.set()
        if self._has_synced_rules:
            self._sync_rules()
        else:
            self._backend.apply(config.forwards)

    async def _watch_pods_when_needed(self) -> None:
        await self._needs_pods.wait()
        self._informers.append(self._pods)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._pods.run())
            await self._pods.synced.wait()
            self._dirty.set()

    def _on_service_changed(self, type_: str, old: Service | None, new: Service) -> None:
        self._mark_services_changed([key_of(new)])

    def _on_slice_changed(self, type_: str, old: EndpointSlice | None, new: EndpointSlice) -> None:
        self._mark_services_changed(_service_keys(new))
        if old:
            self._mark_services_changed(_service_keys(old))

    def _mark_services_changed(self, services: Iterable[str]) -> None:
        if self._changed_services is not None:
            self._changed_services |= dict.fromkeys(services)
        self._dirty.set()

    def _on_node_changed(self, type_: str, old: Node | None, new: Node) -> None:
        """Most changes of Nodes do not matter here, and they are frequent."""
        if old is None or type_ != "MODIFIED" or _rule_relevant_fields(old) != _rule_relevant_fields(new):
            if old:
                self._loopback_nodes.remove(old)
            if type_ != "DELETED":
                self._loopback_nodes.add(new)
            self._have_nodes_changed = True
            self._dirty.set()

    def _on_pod_changed(self, type_: str, old: Pod | None, new: Pod) -> None:
        if tcp_host_ports(new) or (old and tcp_host_ports(old)):
            self._dirty.set()

    def _ports_without_pods(self) -> set[int]:
        """Returns those of the nodes' mapped ports with a fallback that no pod of the cluster asks for."""
        ports = {port.target.port for port in self._config.mapped if port.fallback}
        return {
            port for port in ports if self._pods.synced.is_set() and not self._pods.by_index("host port", str(port))
        }

    def _update_node_sets(self) -> None:
        """Determines which nodes are local, and which do not respond. After a change, all rules are rendered again."""
        self._have_nodes_changed = False
        nodes = self._nodes.items.values()
        config = self._config
        if config.node:
            host = node_sets_for_single_node(nodes, config.node)
        elif config.node_ports_for:
            local = nodes_in_network(nodes, config.node_ports_for)
            host = node_sets_with_all_nodes_local(local, node_ports_ip=config.node_ports_ip)
        elif config.gate:
            host = node_sets_with_all_nodes_local(nodes, node_ports_ip=config.node_ports_ip)
        else:
            host = self._loopback_nodes.node_sets(config.node_ports_ip)
        if self._node_liveness:
            other_nodes = other_node_kubelets(nodes, config.node)
            self._node_liveness.set_nodes({ip: node.kubelet_port for ip, node in other_nodes.items()})
            silent = frozenset(node.name for ip, node in other_nodes.items() if ip in self._silent)
            returning = frozenset(node.name for ip, node in other_nodes.items() if ip in self._returning)
            host = replace(host, silent=silent, returning=returning)
        if host != self._host:
            self._host = host
            self._changed_services = None

    def _on_liveness_changed(self, silent: frozenset[str], returning: frozenset[str]) -> None:
        log.info("nodes that do not respond have changed", silent=sorted(silent), returning=sorted(returning))
        self._silent = silent
        self._returning = returning
        self._have_nodes_changed = True
        self._dirty.set()

    def _sync_rules(self) -> float:
        """Applies the current rules. Returns the pause until the next call, in proportion to the work."""
        self._dirty.clear()
        changed_node_count = len(self._nodes.items) if self._have_nodes_changed else 0
        if self._have_nodes_changed:
            self._update_node_sets()
        with self._syncs.time():
            changes = self._render_changes()
            apply_changes(self._rules, changes)
            if self._kernel:
                forwards = self._config.forwards
                self._kernel.change({frontend: rule for frontend, rule in changes.items() if frontend not in forwards})
            else:
                rules = with_published_node_ports(self._rules, self._config.published, self._host.node_ports)
                rules = with_mapped_ports(
                    rules, self._config.mapped, node_ips=self._host.node_ports, unused_ports=self._ports_without_pods()
                )
                self._backend.apply(rules | self._config.forwards)
                if self._inner_proxy:
                    self._inner_proxy.apply(self._rules | _forwards_from_loopback(self._config.forwards))
        self._has_synced_rules = True
        if self._kernel and (self._host.silent or self._host.returning):
            self._kernel.reroute_unanswered_connections()
        # Even the program nft takes longer for a change if the table is large.
        return min(changed_node_count * _PAUSE_PER_NODE_S + len(self._rules) * _PAUSE_PER_RULE_S, _PAUSE_MAX_S)

    def _render_changes(self) -> RuleChanges:
        keys = self._changed_services
        self._changed_services = {}
        if keys is None:
            rules = self._renderer.render(self._services.items.values(), self._slices.items.values(), self._host)
            changes = changes_between(self._rules, rules)
        else:
            changed = {key: (self._services.get(key), self._slices.by_index("service", key)) for key in keys}
            changes = self._renderer.render_changes(changed, self._host)
        if self._external_addresses:
            self._external_addresses.change(changes)
        if self._config.gate:
            self._report_external_ipv6_addresses(changes)
        return {frontend: rule for frontend, rule in changes.items() if self._can_serve(frontend)}

    def _report_external_ipv6_addresses(self, changes: RuleChanges) -> None:
        for frontend, rule in changes.items():
            if rule and rule.is_external and ":" in frontend.ip:
                why = "without root, only pods reach an IPv6 address. From this machine, use one of IPv4"
                self._emit_failure_event(frontend, rule, why, reason="UnreachableFromMachine")

    def _can_serve(self, frontend: ServiceFrontend) -> bool:
        if self._config.node_ports_for:
            return frontend.ip == self._config.node_ports_ip
        # In user space, this machine has addresses for Services on its IPv4 loopback alone.
        if not self._kernel and ":" in frontend.ip:
            return False
        return not self._config.gate or ip_address(frontend.ip).is_loopback

    def _emit_failure_event(
        self, frontend: ServiceFrontend, rule: FrontendRule, why: str, *, reason: str = "FailedToServe"
    ) -> None:
        """Emits an event for a Service that cannot be served."""
        service_key, _, _port_name = rule.service.partition(":")
        if service := self._services.get(service_key):
            subject = PartialObject(apiVersion="v1", kind="Service", metadata=service.metadata)
            is_expected = why.startswith(PRIVILEGED) and key_of(service) in _BUILT_IN_SERVICES
            self._events.event(subject, NORMAL if is_expected else WARNING, reason, f"{frontend}: {why}")


def _silent_proxy(clock: Clock, rng: random.Random) -> UserspaceProxy:
    """Returns a proxy in user space that has no metrics and records no events."""
    return UserspaceProxy(clock=clock, rng=rng, registry=CollectorRegistry(), on_trouble=lambda *_: None)


def _forwards_from_loopback(forwards: Rules) -> Rules:
    """Returns the forwards from 127.0.0.1 to servers that do not listen on the loopback of the proxy's own network."""
    return {
        frontend: rule
        for frontend, rule in forwards.items()
        if frontend.ip == "127.0.0.1" and not any(ip_address(endpoint.ip).is_loopback for endpoint in rule.endpoints)
    }


def _service_keys(endpoint_slice: EndpointSlice) -> list[str]:
    name = (endpoint_slice.metadata.labels or {}).get(SERVICE_NAME)
    return [f"{endpoint_slice.metadata.namespace}/{name}"] if name else []


def _rule_relevant_fields(node: Node) -> tuple[Any, ...]:
    """Returns the parts of a Node that rules depend on."""
    return node.metadata.labels, node.status and (node.status.addresses, node.status.daemonEndpoints)
