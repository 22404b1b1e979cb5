"""The control plane in virtual time: a true apiserver over the in-process store, our scheduler and controllers behind
transports that fail, kubelets that are pretended. Invariants are checked at every event, on a view that has no faults.
"""

import asyncio
import contextlib
import random
from collections.abc import AsyncIterator
from typing import Any

from minik8s.api.apps_v1 import DEPLOYMENTS, REPLICASETS, Deployment
from minik8s.api.conditions import is_ready
from minik8s.api.core_v1 import NODES, PODS, Pod
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import controller_of
from minik8s.api.request import STRATEGIC_MERGE_PATCH
from minik8s.client.client import Client
from minik8s.client.informer import Informer
from minik8s.client.leader import LeaderElectionTiming
from minik8s.client.manager import Manager
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.controllers.manager import make_manager
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.context import Config as ControllersConfig
from minik8s.control.scheduler.scheduler import Config as SchedulerConfig
from minik8s.control.scheduler.scheduler import Scheduler
from minik8s.kit.time.clock import timestamp
from tests.control.apiserver.harness import ADMIN, local_api
from tests.helpers.clocks import LoopClock
from tests.helpers.waiting import until
from tests.sim.control.faulty import CALM, Faults, FaultyTransport

TIMING = LeaderElectionTiming(5.0, 3.0, 0.5)


class Directories:
    """Volumes' directories, without a disk."""

    def __init__(self) -> None:
        self.names: set[str] = set()

    def path(self, name: str) -> str:
        return f"/volumes/{name}"

    async def create(self, name: str) -> None:
        self.names.add(name)

    async def remove(self, name: str) -> None:
        self.names.discard(name)


class World:
    """One cluster. Enter it with `world()`."""

    def __init__(self, api: Any, seed: int, faults: Faults, *, nodes: int, pods_per_node: int) -> None:
        self.rng = random.Random(seed)
        self.clock = LoopClock()
        self.faults = faults
        self.client = Client(api.as_user(ADMIN), field_manager="test")
        self.pods = Informer(self.client, PODS, clock=self.clock, rng=self.rng)
        self.replicasets = Informer(self.client, REPLICASETS, clock=self.clock, rng=self.rng)
        self.deployments = Informer(self.client, DEPLOYMENTS, clock=self.clock, rng=self.rng)
        self.kubelets_alive = {f"n{number}": True for number in range(nodes)}
        self._api = api
        self._pods_per_node = pods_per_node
        self._tasks: dict[str, tuple[asyncio.Task[None], FaultyTransport]] = {}
        self._sizes: dict[str, list[tuple[float, int]]] = {}  # ReplicaSet's uid → (until when it counts, size)
        self.max_pods: dict[str, int] = {}  # Deployment → bound, by the story
        self.min_available: dict[str, int] = {}
        self.failing = 0.2  # ratio of pods that end and fail
        self.surplus = 0
        self._running: set[str] = set()  # UIDs of pods whose containers a kubelet has started and not stopped
        self.violations: list[str] = []
        self.managers: list[Manager] = []
        self.directories = Directories()
        self.pods.add_handler(self._check)
        self.replicasets.add_handler(self._note_size)

    @property
    def transports(self) -> dict[str, FaultyTransport]:
        """The transports of the components that run, by name."""
        return {name: transport for name, (_, transport) in self._tasks.items()}

    def start(self, name: str) -> None:
        """Start a component: `scheduler…` or `controllers…`."""
        transport = FaultyTransport(self._api.as_user(ADMIN), self.rng, self.faults)
        client = Client(transport, field_manager=name)
        identity = f"{name}-{self.rng.random()}"
        component: Any
        if name.startswith("scheduler"):
            config = SchedulerConfig(timing=TIMING)
            component = Scheduler(
                config, client, clock=self.clock, rng=self.rng, identity=identity, compile_selector=compile_selector
            )
        else:
            component = make_manager(
                ControllersConfig(timing=TIMING, cluster_cidr="10.0.0.0/16", local_volumes=self.directories),
                client,
                clock=self.clock,
                rng=self.rng,
                identity=identity,
            )
            self.managers.append(component)
        self._tasks[name] = (asyncio.ensure_future(component.run()), transport)

    async def kill(self, name: str) -> None:
        """End a component as kill -9 does: what it sent is under way, nothing else happens."""
        task, transport = self._tasks.pop(name)
        transport.cut()
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task

    def set_faults(self, faults: Faults) -> None:
        self.faults = faults
        for _, transport in self._tasks.values():
            transport.faults = faults

    async def settle(self, *names: str, within_s: float = 120.0) -> None:
        """Wait, without faults, until the Deployments are what they should be."""
        before, self.faults = self.faults, CALM
        self.set_faults(CALM)
        revision = await self.client.current_revision(NODES)
        for informer in (self.deployments, self.replicasets, self.pods):
            await informer.reach(revision)
        await self.until(lambda: all(self._is_settled(name) for name in names), within_s=within_s)
        self.set_faults(before)

    async def until(self, condition: Any, *, within_s: float = 60.0) -> None:
        """Wait for a condition; what ends a component ends the test."""

        def is_so() -> Any:
            for task, _ in self._tasks.values():
                if task.done():
                    task.result()
            return condition()

        await until(is_so, self.describe, within_s=within_s)

    def describe(self) -> str:
        lines = [f"t={self.clock.monotonic_s():.1f}"]
        lines += [f"{key}: {one.spec.replicas} {one.status}" for key, one in self.deployments.items.items()]
        lines += [f"{key}: {one.spec.replicas} {one.status}" for key, one in self.replicasets.items.items()]
        for key, pod in self.pods.items.items():
            lines.append(f"{key} on {pod.spec.nodeName} {pod_rules.phase(pod)} ready={is_ready(pod)}")
        return "\n".join(lines)

    def active(self, deployment: str) -> list[Pod]:
        """Pods of a Deployment that are neither finished nor going."""
        return [pod for pod in self.pods.items.values() if self._belongs(pod, deployment) and pod_rules.is_active(pod)]

    def is_settled_status(self, deployment: Deployment) -> bool:
        status, wanted = deployment.status, deployment.spec.replicas
        return (
            status is not None
            and status.observedGeneration == deployment.metadata.generation
            and wanted == (status.updatedReplicas or 0) == (status.replicas or 0) == (status.availableReplicas or 0)
        )

    def _is_settled(self, name: str) -> bool:
        deployment = self.deployments.get(f"default/{name}")
        return (
            deployment is not None
            and self.is_settled_status(deployment)
            and len(self.active(name)) == deployment.spec.replicas
            and all(is_ready(pod) for pod in self.active(name))
        )

    def _belongs(self, pod: Pod, deployment: str) -> bool:
        return (pod.metadata.labels or {}).get("app") == deployment

    def _note_size(self, type_: str, old: Any, new: Any) -> None:
        """Remember sizes for a while: a controller may act on one that was changed a moment ago."""
        history = self._sizes.setdefault(new.metadata.uid, [])
        if history:
            history[-1] = (self.clock.monotonic_s() + 30, history[-1][1])
        history.append((float("inf"), new.spec.replicas))

    def _check(self, type_: str, old: Any, new: Pod) -> None:
        now_s = self.clock.monotonic_s()
        if old is not None and old.metadata.uid == new.metadata.uid and old.spec.nodeName:
            assert new.spec.nodeName == old.spec.nodeName, "a pod was bound twice"
        name = (new.metadata.labels or {}).get("app", "")
        active = self.active(name)
        if name in self.max_pods and len(active) > self.max_pods[name]:
            self.violations.append(f"{now_s:.2f}: {len(active)} pods of {name}, at most {self.max_pods[name]} allowed")
        available = sum(map(is_ready, active))
        if name in self.min_available and available < self.min_available[name]:
            self.violations.append(f"{now_s:.2f}: {available} of {name} available, not {self.min_available[name]}")
        owner = controller_of(new)
        if type_ == "DELETED" and owner and owner.kind == "StatefulSet" and new.metadata.uid in self._running:
            self.violations.append(f"{now_s:.2f}: {new.metadata.name} can be replaced while its containers run")
        if type_ == "ADDED" and owner is not None:
            siblings = [pod for pod in active if controller_of(pod).uid == owner.uid]
            allowed = max((size for until, size in self._sizes.get(owner.uid, []) if until >= now_s), default=0)
            if len(siblings) > allowed:
                self.surplus += 1
        for node in self.kubelets_alive:
            here = [pod for pod in self.pods.items.values() if pod.spec.nodeName == node]
            assert len(here) <= self._pods_per_node, f"{len(here)} pods on {node}"

    async def register(self, node: str) -> None:
        """A kubelet's first word."""
        await self.client.create(NODES, {"metadata": {"name": node, "labels": {"kubernetes.io/hostname": node}}})
        resources = {"cpu": "4", "memory": "8Gi", "pods": str(self._pods_per_node)}
        status = {"capacity": resources, "allocatable": resources, "conditions": [self._ready_condition()]}
        await self.client.patch(NODES, node, {"status": status}, patch_type=STRATEGIC_MERGE_PATCH, subresource="status")

    async def run_kubelet(self, node: str) -> None:
        """Make pods ready a moment after they are bound, let them go a moment after they are asked to, beat."""
        beat_s = 0.0
        while True:
            await asyncio.sleep(self.rng.uniform(0.05, 0.3))
            if not self.kubelets_alive[node]:
                continue
            try:
                if self.clock.monotonic_s() >= beat_s:
                    beat_s = self.clock.monotonic_s() + 10
                    status = {"status": {"conditions": [self._ready_condition()]}}
                    await self.client.patch(NODES, node, status, patch_type=STRATEGIC_MERGE_PATCH, subresource="status")
                for pod in list(self.pods.items.values()):
                    if pod.spec.nodeName == node and self.rng.random() < 0.5:
                        await self._sync(pod)
            except StatusError as error:
                assert error.reason in ("NotFound", "Conflict"), error

    async def _sync(self, pod: Pod) -> None:
        meta = pod.metadata
        if meta.deletionTimestamp is not None:
            self._running.discard(meta.uid)
            await self.client.delete(PODS, meta.name, namespace=meta.namespace, uid=meta.uid, grace_period_s=0)
        elif pod_rules.phase(pod) in ("Succeeded", "Failed"):
            return
        elif not is_ready(pod) and "broken" not in pod.spec.containers[0].image:
            self._running.add(meta.uid)
            number = 2 + int(meta.uid[:4], 16) % 250
            status = {"phase": "Running", "podIP": f"10.0.0.{number}", "conditions": [self._ready_condition()]}
            await self._tell(pod, status)
        elif pod.spec.restartPolicy == "Never" and self.rng.random() < 0.3:
            phase = "Failed" if self.rng.random() < self.failing else "Succeeded"
            await self._tell(pod, {"phase": phase, "conditions": [self._ready_condition("False")]})

    async def _tell(self, pod: Pod, status: dict[str, Any]) -> None:
        await self.client.patch(
            PODS,
            pod.metadata.name,
            {"metadata": {"uid": pod.metadata.uid}, "status": status},
            namespace=pod.metadata.namespace,
            patch_type=STRATEGIC_MERGE_PATCH,
            subresource="status",
        )

    def _ready_condition(self, status: str = "True") -> dict[str, str]:
        now = timestamp(self.clock)
        return {"type": "Ready", "status": status, "lastTransitionTime": now, "lastHeartbeatTime": now}


@contextlib.asynccontextmanager
async def world(seed: int, faults: Faults = CALM, *, nodes: int = 2, pods_per_node: int = 30) -> AsyncIterator[World]:
    """A cluster with its components started; what they raise is raised here."""
    async with local_api(clock=LoopClock(), seed=seed) as api, asyncio.TaskGroup() as tasks:
        made = World(api, seed, faults, nodes=nodes, pods_per_node=pods_per_node)
        background = [tasks.create_task(one.run()) for one in (made.pods, made.replicasets, made.deployments)]
        for node in made.kubelets_alive:
            await made.register(node)
            background.append(tasks.create_task(made.run_kubelet(node)))
        made.start("scheduler")
        made.start("controllers")
        yield made
        for name in list(made._tasks):
            await made.kill(name)
        for task in background:
            task.cancel()
