"""The component of `minik8s nodes --simulation realistic`: runs a kubelet for each Node that asks for one.

    Node with `simulated` ─▶ kubelet and runtime run ─▶ `lost` ─▶ they stop; their state stays in ROOT/HASH
                                       ▲──────── `lost` is removed ────────┘
    Node is deleted ─▶ they stop, and their state is deleted

Only the API says which nodes exist. The nodes of the command line are created once: ROOT/created.json has their names.
"""

import asyncio
import hashlib
import random
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import msgspec
from prometheus_client import CollectorRegistry

from minik8s.api.core_v1 import NODES, Node
from minik8s.api.errors import StatusError
from minik8s.api.nodes import simulation
from minik8s.client.client import Client
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.client.informer import Informer
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.linux.durable_files import write_private_file
from minik8s.kit.linux.file_trees import delete_tree
from minik8s.kit.net.ip_ranges import Network
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger
from minik8s.kit.time import cluster_timers
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.kubelet import Kubelet
from minik8s.node.kubelet.node.node_object import StaticNodeInfo, node_document
from minik8s.node.runtime.server import RuntimeServer
from minik8s.node.simulated_nodes import CONCURRENT_STARTS, SimulationTask
from minik8s.node.simulation.machines import choose_addresses, machine_of, reported_addresses

log = get_logger(__name__)

_CREATED = "created.json"
_STARTING_S = 20.0  # After this time, a node that is not ready no longer delays others, or a change of the time.
_UNLOGGED_ATTEMPTS = 5  # Failures to create a node are logged only after this many retries.


class NodeParts(msgspec.Struct, frozen=True):
    """What runs on one simulated node."""

    kubelet: Kubelet
    runtime: RuntimeServer
    services: Sequence[SimulationTask] = ()


class NodePoolConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The settings of a NodePool."""

    root: Path
    default: StaticNodeInfo  # the properties of nodes whose Node does not have them
    instances: Mapping[str, Sequence[str]]  # the nodes to create, with their addresses
    ranges: Sequence[Network]  # of the nodes' addresses, one for each IP family
    concurrent_starts: int = CONCURRENT_STARTS


@dataclass(slots=True)
class _RunningNode:
    machine: StaticNodeInfo
    task: asyncio.Task[None]
    started: asyncio.Event  # set when the node is ready, or has had its time for that


class NodePool:
    """Starts and stops simulated nodes as their Node objects say. `build` makes a node with a given directory."""

    name = "nodes"

    def __init__(
        self,
        config: NodePoolConfig,
        client: Client,
        build: Callable[[StaticNodeInfo, Path], NodeParts],
        *,
        clock: Clock,
        rng: random.Random,
        services: Sequence[SimulationTask] = (),
    ) -> None:
        self.registry = CollectorRegistry()
        self._config = config
        self._client = client
        self._build = build
        self._rng = rng
        self._services = services
        self._nodes: Informer[Node] = Informer(client, COMPACT_NODES, clock=clock, rng=rng)
        self._nodes.add_handler(self._on_node_changed)
        self._changed: dict[str, Node | None] = {}  # by UID; None: the Node is deleted
        self._has_changes = asyncio.Event()
        self._is_in_sync = asyncio.Event()
        self._running: dict[str, _RunningNode] = {}  # by UID
        self._addresses: dict[str, tuple[str, ...]] = {}  # by UID, also of lost nodes
        self._start_slots = asyncio.Semaphore(config.concurrent_starts)

    def checks(self) -> Mapping[str, Check]:
        return {"nodes": self._starting_nodes_error}

    async def run(self) -> None:
        """Runs until it is cancelled."""
        self._config.root.mkdir(parents=True, exist_ok=True, mode=0o700)
        await self._create_instances()
        async with asyncio.TaskGroup() as group:
            for service in (self._nodes, *self._services):
                group.create_task(service.run())
            await self._nodes.synced.wait()
            self._delete_orphaned_directories()
            with cluster_timers.before_each_skip(self._prepare_for_skip):
                while True:
                    await self._apply_changes(group)
                    self._has_changes.clear()
                    self._is_in_sync.set()
                    await self._has_changes.wait()

    async def _create_instances(self) -> None:
        file = self._config.root / _CREATED
        created = msgspec.json.decode(file.read_bytes(), type=set[str]) if file.exists() else set()
        if missing := [name for name in self._config.instances if name not in created]:
            for name in missing:
                await self._create_node(name)
            write_private_file(file, msgspec.json.encode(sorted({*created, *missing})))

    async def _create_node(self, name: str) -> None:
        document = node_document(msgspec.structs.replace(self._config.default, name=name))
        document["metadata"]["annotations"] = {simulation.SIMULATED: "true"}
        backoff = Backoff(self._rng, first_s=0.05, max_s=2.0)
        while True:
            try:
                await self._client.create(NODES, document)
                return
            except StatusError as error:
                if error.reason == "AlreadyExists":
                    return
                if backoff.attempts > _UNLOGGED_ATTEMPTS:
                    log.warning("node not created yet", node=name, error=error.message)
                await asyncio.sleep(backoff.next_delay_s())

    def _delete_orphaned_directories(self) -> None:
        kept = {self._directory(node.metadata.uid) for node in self._nodes.items.values()}
        for path in self._config.root.iterdir():
            if path.is_dir() and path not in kept:
                delete_tree(path)

    def _on_node_changed(self, type_: str, old: Node | None, new: Node) -> None:
        self._changed[new.metadata.uid] = new if type_ != "DELETED" and simulation.is_simulated(new) else None
        self._is_in_sync.clear()
        self._has_changes.set()

    async def _apply_changes(self, group: asyncio.TaskGroup) -> None:
        while self._changed:
            changed = self._changed
            self._changed = {}
            # Deleted nodes free their addresses, and nodes that have one keep it, before new nodes choose theirs.
            for uid, node in sorted(changed.items(), key=lambda item: _order_of_change(item[1])):
                if node is None:
                    await self._stop(uid)
                    if self._addresses.pop(uid, None):
                        delete_tree(self._directory(uid))
                else:
                    await self._sync(uid, node, group)

    async def _sync(self, uid: str, node: Node, group: asyncio.TaskGroup) -> None:
        config = self._config
        ips = self._addresses.get(uid)
        if not ips:
            taken = {addresses[0] for addresses in self._addresses.values()}
            ips = choose_addresses(node, config.ranges, config.instances, taken)
        if not ips:
            log.error("no address is left for a simulated node", node=node.metadata.name, range=str(config.ranges[0]))
            return
        self._addresses[uid] = ips

        machine = None if simulation.is_lost(node) else machine_of(node, ips, config.default)
        if uid in self._running and self._running[uid].machine != machine:
            await self._stop(uid)
        if machine and uid not in self._running:
            started = asyncio.Event()
            task = group.create_task(self._run_node(machine, self._directory(uid), started))
            task.add_done_callback(lambda _: started.set())
            self._running[uid] = _RunningNode(machine, task, started)

    async def _stop(self, uid: str) -> None:
        if running := self._running.pop(uid, None):
            running.task.cancel()
            await asyncio.wait([running.task])

    async def _run_node(self, machine: StaticNodeInfo, directory: Path, started: asyncio.Event) -> None:
        # The kubelet stops before its runtime. Otherwise it would report that the runtime is down.
        async with asyncio.TaskGroup() as runtime_group, asyncio.TaskGroup() as group:
            async with self._start_slots:
                parts = self._build(machine, directory)
                runtime_group.create_task(parts.runtime.run())
                await parts.runtime.connection.serving.wait()
                for service in (parts.kubelet, *parts.services):
                    group.create_task(service.run())
                with suppress(TimeoutError):
                    async with asyncio.timeout(_STARTING_S):
                        await parts.kubelet.wait_until_node_is_ready()
            started.set()

    async def _prepare_for_skip(self, by_s: float) -> None:
        """Lets nodes start and stop as clients have asked for so far, so that the skipped time finds them so."""
        with suppress(StatusError, TimeoutError):
            await self._nodes.reach(await self._client.current_revision(NODES), expects_event=False)
        await self._is_in_sync.wait()
        for running in list(self._running.values()):
            await running.started.wait()

    def _starting_nodes_error(self) -> str | None:
        if not self._is_in_sync.is_set():
            return "the nodes are not known yet"
        starting = sorted(node.machine.name for node in self._running.values() if not node.started.is_set())
        return f"not started yet: {', '.join(starting)}" if starting else None

    def _directory(self, uid: str) -> Path:
        """Returns the directory of a node. Its name is short, as the path of a socket in it has a limit."""
        return self._config.root / hashlib.sha256(uid.encode()).hexdigest()[:10]


def _order_of_change(node: Node | None) -> int:
    """Returns the sort key of a change: deleted nodes first, then those with addresses, then new ones."""
    if node is None:
        return 0
    return 1 if reported_addresses(node) else 2
