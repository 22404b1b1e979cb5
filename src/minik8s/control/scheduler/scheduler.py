"""The component `scheduler`: watches pods and nodes, and assigns every unscheduled pod to a node.

    pods, nodes ──informers──▶ Snapshot, SchedulingQueue ──▶ a cycle ──▶ assume ──▶ pods/binding
                                                               └─ no node: event, condition, wait; perhaps preemption

Scheduling cycles run one after another, and up to 32 bindings run concurrently; cycles wait when there are more. Each
pod is assumed to run on its node from the cycle on, so that no two cycles use the same resources. The API ensures that
no pod is bound twice: pods/binding rejects a pod that has a node. A binding of unknown outcome is repeated until the
outcome is known.
"""

import asyncio
import random
from collections.abc import Mapping
from typing import Any

import msgspec
from prometheus_client import CollectorRegistry

from minik8s.api.core_v1 import NAMESPACES, NODES, PODS, SERVICES, Namespace, Node, Pod, Service
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import key_of
from minik8s.api.nodes.simulation import copied_state
from minik8s.api.policy_v1 import PODDISRUPTIONBUDGETS
from minik8s.client.client import Client
from minik8s.client.compact_nodes import COMPACT_NODES
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.events import EventRecorder
from minik8s.client.informer import Informer, reach_all, stale_watches_error
from minik8s.client.leader import LeaderElection, LeaderElectionTiming
from minik8s.client.victims import catch_up
from minik8s.control.scheduler import queueing_hints
from minik8s.control.scheduler.config.parsing import DEFAULT_NAME, with_defaults
from minik8s.control.scheduler.config.schema import Configuration
from minik8s.control.scheduler.device_binder import PodDeviceBinder
from minik8s.control.scheduler.devices.allocator import SelectorCompiler
from minik8s.control.scheduler.extenders import Extenders
from minik8s.control.scheduler.extension import Find, installed
from minik8s.control.scheduler.metrics import SchedulerMetrics
from minik8s.control.scheduler.nominations import PodNominator
from minik8s.control.scheduler.plugins import interpodaffinity, podtopologyspread
from minik8s.control.scheduler.pod_info import pod_info, priority_of
from minik8s.control.scheduler.pod_writes import SchedulingDecisionWriter
from minik8s.control.scheduler.profile import Profile, build_profiles
from minik8s.control.scheduler.queue import SchedulingQueue
from minik8s.control.scheduler.scheduling_attempts import SchedulingAttemptRunner
from minik8s.control.scheduler.scheduling_cycle import SchedulingError
from minik8s.control.scheduler.snapshot import Snapshot, is_finished
from minik8s.control.scheduler.volume_binder import PodVolumeBinder
from minik8s.control.scheduler.waiting_pods import WaitingPods
from minik8s.kit.data.backoff import Backoff
from minik8s.kit.linux.node_mounts import MachinePaths
from minik8s.kit.net.machine_route import NO_MACHINE_ROUTE, MachineRoute
from minik8s.kit.net.proxies import NO_PROXIES, ProxySettings
from minik8s.kit.process.health import Check
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock

log = get_logger(__name__)

_GATES_PLUGIN = "SchedulingGates"


class Config(msgspec.Struct, frozen=True):
    """The settings of the scheduler component."""

    settings: Configuration = msgspec.field(default_factory=lambda: with_defaults(Configuration()))  # from --config
    bindings_max: int = 32  # the maximum number of concurrent bindings
    leader_elect: bool = True
    timing: LeaderElectionTiming = msgspec.field(default_factory=LeaderElectionTiming)  # of the leader election Lease
    proxies: ProxySettings = NO_PROXIES  # HTTP proxies for requests to extenders
    replaces_other_schedulers: bool = False  # the first profile also takes the new pods of unknown schedulers
    machine: MachineRoute = NO_MACHINE_ROUTE  # for requests to extenders
    machine_paths: MachinePaths | None = None  # enables the plugin HostPathTies


class Scheduler:
    """The component `scheduler`: watches pods and nodes, and assigns every unscheduled pod to a node.

    The constructor raises ValueError if the settings name unknown plugins.
    """

    name = "scheduler"

    def __init__(
        self,
        config: Config,
        client: Client,
        *,
        clock: Clock,
        rng: random.Random,
        identity: str,
        compile_selector: SelectorCompiler,
        find: Find = installed,
    ) -> None:
        """`compile_selector` compiles the CEL expressions that select devices."""
        self.registry = CollectorRegistry()
        self._config = config
        self._client = client
        self._rng = rng
        settings = config.settings
        self._profiles = build_profiles(settings, client, find=find)
        self._extenders = Extenders(settings.extenders, config.proxies, config.machine)
        self._events = EventRecorder(client, settings.profiles[0].schedulerName or "", clock=clock)
        self._queue = SchedulingQueue(
            clock, backoff_first_s=settings.podInitialBackoffSeconds, backoff_max_s=settings.podMaxBackoffSeconds
        )
        self._metrics = SchedulerMetrics(self.registry, pending=lambda: len(self._queue))
        self._writes = SchedulingDecisionWriter(client, clock=clock, rng=rng)
        self._snapshot = Snapshot()
        self._nominations = PodNominator(self._snapshot)
        self._evicted: set[str] = set()  # UIDs of preempted pods, until they are gone
        self._waiting = WaitingPods()

        # Extenders and users' plugins receive pods and nodes, and may need all of their fields.
        has_user_code = bool(self._extenders) or any(profile.user_plugins for profile in self._profiles.values())
        self._pods: Informer[Pod] = Informer(client, PODS if has_user_code else COMPACT_PODS, clock=clock, rng=rng)
        self._nodes: Informer[Node] = Informer(client, NODES if has_user_code else COMPACT_NODES, clock=clock, rng=rng)
        self._volumes = PodVolumeBinder(
            client,
            clock=clock,
            rng=rng,
            on_change=lambda: self._queue.on_cluster_change(queueing_hints.VOLUMES),
            machine_paths=config.machine_paths,
        )
        self._devices = PodDeviceBinder(
            client,
            clock=clock,
            rng=rng,
            writes=self._writes,
            compile_selector=compile_selector,
            on_change=lambda: self._queue.on_cluster_change(queueing_hints.DEVICES),
            on_claim=self._queue.on_pod_change,
            on_class=lambda: self._queue.on_cluster_change(queueing_hints.DEVICE_CLASSES),
        )
        self._namespaces = Informer(client, NAMESPACES, clock=clock, rng=rng)
        self._budgets = Informer(client, PODDISRUPTIONBUDGETS, clock=clock, rng=rng)
        self._services = Informer(client, SERVICES, clock=clock, rng=rng)
        self._informers: tuple[Informer[Any], ...] = (
            self._pods,
            self._nodes,
            self._namespaces,
            self._budgets,
            self._services,
            *self._volumes.informers,
        )

        self._pods.add_handler(self._on_pod_change)
        if self._volumes.ties:
            self._pods.add_handler(self._volumes.ties.on_pod_change)
        self._nodes.add_handler(self._on_node_change)
        self._namespaces.add_handler(self._on_namespace_change)
        self._services.add_handler(self._on_service_change)
        self._election = LeaderElection(
            client,
            settings.leaderElection.resourceName,
            namespace=settings.leaderElection.resourceNamespace,
            identity=identity,
            clock=clock,
            rng=rng,
            timing=config.timing,
        )

    def checks(self) -> Mapping[str, Check]:
        """Returns the checks of /readyz."""
        return {
            "informer-sync": self._check_informers_synced,
            "watches": self._stale_watches_error,
            "leader-election": self._election.lost_lease_error,
        }

    async def run(self) -> None:
        """Schedules pods until cancelled, while this instance is the leader."""
        async with asyncio.TaskGroup() as tasks:
            for informer in self._informers:
                tasks.create_task(informer.run())
            tasks.create_task(self._devices.run())
            tasks.create_task(self._events.run())
            try:
                if self._config.leader_elect:
                    await self._election.run(
                        self._schedule_as_leader,
                        stale_watches=self._stale_watches_error,
                        sees_all=lambda: all(informer.is_current for informer in self._informers),
                    )
                else:
                    await self._schedule_as_leader()
            finally:
                await self._extenders.close()

    async def _schedule_as_leader(self) -> None:
        """Schedules pods as the leader.

        Forgets the decisions of an earlier term: the caches show those that were written.
        """
        await self._wait_for_fresh_caches()
        self._nominations.clear()
        self._snapshot.unassume_all()
        self._evicted.clear()
        self._queue.clear()
        self._volumes.forget_choices()
        self._devices.forget_pending_allocations()
        for cached_pod in self._pods.items.values():
            self._reserve_nominated_node(cached_pod)
            self._enqueue(cached_pod)

        attempts = SchedulingAttemptRunner(
            queue=self._queue,
            snapshot=self._snapshot,
            nominations=self._nominations,
            evicted=self._evicted,
            waiting=self._waiting,
            refresh_pods=lambda: catch_up(self._client, self._nodes, self._pods),
            volumes=self._volumes,
            devices=self._devices,
            nodes=self._nodes.items,
            budgets=self._budgets.items,
            extenders=self._extenders,
            writes=self._writes,
            events=self._events,
            meters=self._metrics,
            rng=self._rng,
            bindings_max=self._config.bindings_max,
        )
        async with asyncio.TaskGroup() as tasks:
            if self._volumes.ties:
                tasks.create_task(self._volumes.ties.tie_volumes_of_placed_pods())
            while True:
                key = await self._queue.pop()
                pod_key, _, _ = key.partition(" ")  # See `_queue_key`.
                pod = self._pods.get(pod_key)
                if pod is None or _queue_key(pod) != key or not self._needs_scheduling(pod):
                    self._queue.delete(key)
                    continue
                write_result = await attempts.run(key, pod, self._profile_of(pod))
                tasks.create_task(write_result)
                # Let informers and bindings run between cycles.
                await asyncio.sleep(0)

    def _reserve_nominated_node(self, pod: Pod) -> None:
        """Reserves the node that a pod's status nominates."""
        uid = pod.metadata.uid
        node = _nominated_node(pod) if self._needs_scheduling(pod) else ""
        if self._snapshot.is_assumed(uid) or node == self._nominations.node_of(uid):
            return
        is_released = bool(self._nominations.delete(uid))
        if node:
            self._nominations.nominate(pod_info(pod), node)
        if is_released:
            self._queue.on_cluster_change(queueing_hints.ROOM)

    def _on_pod_change(self, type_: str, old: Pod | None, new: Pod) -> None:
        if type_ == "DELETED":
            self._on_pod_deleted(new)
        elif new.spec.nodeName:
            self._on_bound_pod_change(old, new)
        else:
            self._on_pending_pod_change(old, new)

    def _on_pod_deleted(self, pod: Pod) -> None:
        uid = pod.metadata.uid
        self._queue.delete(_queue_key(pod))
        self._nominations.delete(uid)
        self._snapshot.delete_pod(uid)
        self._evicted.discard(uid)
        self._waiting.interrupt(uid)
        self._queue.on_cluster_change(queueing_hints.ROOM)

    def _on_bound_pod_change(self, old: Pod | None, new: Pod) -> None:
        uid = new.metadata.uid
        self._queue.delete(_queue_key(new))
        nominated_node = self._nominations.delete(uid)
        old_info = self._snapshot.find_pod(uid)
        self._snapshot.set_pod(new)

        affected_plugins = queueing_hints.plugins_affected_by_pod_change(old_info, self._snapshot.find_pod(uid))
        if old is None or not old.spec.nodeName:
            has_freed_other_node = nominated_node not in ("", new.spec.nodeName)
            affected_plugins |= queueing_hints.ROOM if has_freed_other_node else queueing_hints.NEIGHBOURS
        if affected_plugins:
            self._queue.on_cluster_change(affected_plugins)

    def _on_pending_pod_change(self, old: Pod | None, new: Pod) -> None:
        uid = new.metadata.uid
        if old is not None and old.spec.nodeName:  # The store was restored to a state without the binding.
            self._snapshot.delete_pod(uid)
            self._evicted.discard(uid)
            self._queue.on_cluster_change(queueing_hints.ROOM)
        self._devices.start_caches_if_needed(new)
        if new.metadata.deletionTimestamp:
            self._waiting.interrupt(uid)

        if old and new.spec.resourceClaims and _resource_claim_statuses(old) != _resource_claim_statuses(new):
            self._queue.on_pod_change(_queue_key(new))
        if old is None or _nominated_node(old) != _nominated_node(new) or not self._needs_scheduling(new):
            # Other status changes may be older than the scheduler's latest decision.
            self._reserve_nominated_node(new)
        if old is None or old.spec != new.spec or old.metadata.labels != new.metadata.labels:
            # A change of the status alone is this scheduler's own write.
            self._enqueue(new)

    def _on_node_change(self, type_: str, old: Node | None, new: Node) -> None:
        if type_ == "DELETED":
            self._snapshot.delete_node(new.metadata.name)
            self._volumes.wake_waiting_pods()
            self._queue.on_cluster_change(queueing_hints.NEIGHBOURS)
            return
        self._snapshot.set_node(new)
        if old is None:
            self._queue.on_cluster_change()
        elif affected_plugins := queueing_hints.plugins_affected_by_node_change(old, new):
            self._queue.on_cluster_change(affected_plugins)

    def _on_namespace_change(self, type_: str, old: Namespace | None, new: Namespace) -> None:
        if type_ == "DELETED":
            self._snapshot.delete_namespace(new.metadata.name)
            return
        self._snapshot.set_namespace(new)
        if old is None or old.metadata.labels != new.metadata.labels:
            self._queue.on_cluster_change(frozenset({interpodaffinity.NAME}))

    def _on_service_change(self, type_: str, old: Service | None, new: Service) -> None:
        if type_ == "DELETED":
            self._snapshot.delete_service(new)
        else:
            self._snapshot.set_service(new)
        if type_ == "DELETED" or old is None or old.spec.selector != new.spec.selector:
            self._queue.on_cluster_change(frozenset({podtopologyspread.NAME}))

    def _enqueue(self, pod: Pod) -> None:
        if self._needs_scheduling(pod):
            self._queue.add(_queue_key(pod), self._queue_sort_key(pod))

    def _queue_sort_key(self, pod: Pod) -> Any:
        """Returns the sort key of a waiting pod; the lowest comes first."""
        user_plugins = self._profile_of(pod).user_plugins
        if user_plugins:
            try:
                if (order := user_plugins.queue_sort_key(pod_info(pod))) is not None:
                    return order
            except SchedulingError as error:
                log.warning("cannot compute a pod's place in the queue", pod=key_of(pod), error=str(error))
        return -priority_of(pod)

    def _profile_of(self, pod: Pod) -> Profile:
        """Returns the pod's profile, or the first one for a pod of another scheduler."""
        return self._profiles.get(_scheduler_name(pod)) or next(iter(self._profiles.values()))

    def _needs_scheduling(self, pod: Pod) -> bool:
        """Whether this scheduler has to schedule the pod now."""
        if pod.spec.nodeName or pod.metadata.deletionTimestamp is not None or is_finished(pod):
            return False
        takes_over = self._config.replaces_other_schedulers and not copied_state(pod)
        if not takes_over and _scheduler_name(pod) not in self._profiles:
            return False
        is_gated = pod.spec.schedulingGates and _GATES_PLUGIN in self._profile_of(pod).enabled["preEnqueue"]
        return not is_gated and not self._snapshot.is_assumed(pod.metadata.uid)

    async def _wait_for_fresh_caches(self) -> None:
        """Waits until the caches include all writes of earlier leaders.

        Without another leader since the last term, the scheduler goes on without broken kinds, as it did then.
        """
        for informer in self._informers:
            await informer.synced.wait()
        backoff = Backoff(self._rng)
        while True:
            try:
                revision = await self._client.current_revision(NODES)
                informers = [*self._informers, *self._devices.informers]
                needed = [informer for informer in informers if not (informer.is_broken and self._election.is_resumed)]
                await reach_all([self._pods, *needed], revision, expects_event=False)
                return
            except (StatusError, TimeoutError) as error:
                log.info("waiting for caches", error=str(error))
                await asyncio.sleep(backoff.next_delay_s())

    def _stale_watches_error(self) -> str | None:
        return stale_watches_error(self._informers)

    def _check_informers_synced(self) -> str | None:
        waiting = [informer.kind.plural for informer in self._informers if not informer.synced.is_set()]
        return f"not yet listed: {', '.join(waiting)}" if waiting else None


def _queue_key(pod: Pod) -> str:
    """Returns the pod's key in the queue.

    It includes the UID, because attempts for a deleted pod may still be running.
    """
    return f"{key_of(pod)} {pod.metadata.uid}"


def _resource_claim_statuses(pod: Pod) -> Any:
    return pod.status and pod.status.resourceClaimStatuses


def _nominated_node(pod: Pod) -> str:
    return (pod.status and pod.status.nominatedNodeName) or ""


def _scheduler_name(pod: Pod) -> str:
    return pod.spec.schedulerName or DEFAULT_NAME
