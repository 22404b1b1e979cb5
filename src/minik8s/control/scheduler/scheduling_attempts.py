"""One attempt to schedule one pod: the scheduling cycle, and the writes that follow from its result.

    run: (held back?) ─▶ filters ─▶ extenders ─▶ scores ─▶ assume ─▶ reserve ─▶│─▶ permit ─▶ volumes, pre-bind ─▶ bind
                              └ no node: post-filter: victims ─▶ nominate        │─▶ event, condition, evict

The steps before the line run for one pod after another, so that no two cycles use the same resources. They wait only
for extenders and users' plugins. The steps after it run concurrently with later cycles.
"""

import asyncio
import functools
import random
from collections.abc import Awaitable, Coroutine, Mapping, Sequence
from typing import Any

from minik8s.api.core_v1 import Node, Pod
from minik8s.api.errors import StatusError
from minik8s.api.policy_v1 import PodDisruptionBudget
from minik8s.api.syntax.duration import duration_ns
from minik8s.client.events import NORMAL, WARNING, EventRecorder
from minik8s.control.scheduler import cycle, queueing_hints
from minik8s.control.scheduler.cycle import PodRejected, ScheduleResult, SchedulingError
from minik8s.control.scheduler.device_binder import PodDeviceBinder
from minik8s.control.scheduler.extenders import Extenders
from minik8s.control.scheduler.metrics import SchedulerMetrics
from minik8s.control.scheduler.nominations import Nominations
from minik8s.control.scheduler.plugins import defaultpreemption, dynamicresources, nodeaffinity, volumebinding
from minik8s.control.scheduler.plugins.defaultpreemption import Preemption
from minik8s.control.scheduler.pod_info import GOING, PodInfo, pod_info
from minik8s.control.scheduler.pod_writes import PodWrites
from minik8s.control.scheduler.profile import Profile
from minik8s.control.scheduler.queue import ANYTHING, SchedulingQueue
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot
from minik8s.control.scheduler.volume_binder import PodVolumeBinder
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

_BINDER = "DefaultBinder"


class SchedulingAttempts:
    """Schedules one pod at a time: selects a node and binds the pod, or preempts other pods.

    The attempts update the snapshot, the nominations and the set of preempted pods.
    """

    def __init__(
        self,
        *,
        queue: SchedulingQueue,
        snapshot: Snapshot,
        nominations: Nominations,
        evicted: set[str],
        volumes: PodVolumeBinder,
        devices: PodDeviceBinder,
        nodes: Mapping[str, Node],
        budgets: Mapping[str, PodDisruptionBudget],
        extenders: Extenders,
        writes: PodWrites,
        events: EventRecorder,
        meters: SchedulerMetrics,
        rng: random.Random,
        bindings_max: int,
    ) -> None:
        self._queue = queue
        self._snapshot = snapshot
        self._nominations = nominations
        self._volumes = volumes
        self._devices = devices
        self._nodes = nodes
        self._budgets = budgets
        self._extenders = extenders
        self._writes = writes
        self._events = events
        self._meters = meters
        self._rng = rng
        self._slots = asyncio.Semaphore(bindings_max)
        self._evicted = evicted

    async def run(self, key: str, pod: Pod, profile: Profile) -> Coroutine[Any, Any, None]:
        """Runs the scheduling cycle for a pod, once few enough pods are being bound.

        The caller awaits the returned coroutine, which writes the result, concurrently with later cycles.
        """
        await self._slots.acquire()
        info, since = pod_info(pod), self._queue.wakes
        try:
            rest = await self._begin(profile, key, info, since)
        except (PodRejected, SchedulingError) as error:
            rest = self._fail(profile, key, info, error)
        return self._finish(rest, info, profile)

    async def _finish(self, rest: Awaitable[None], info: PodInfo, profile: Profile) -> None:
        try:
            await rest
        except (StatusError, SchedulingError) as error:
            log.info("scheduling attempt failed", pod=info.key, error=str(error))
        finally:
            profile.user_plugins.end(info)
            self._devices.end(info)
            self._slots.release()

    async def _begin(self, profile: Profile, key: str, info: PodInfo, since: int) -> Awaitable[None]:
        if profile.user_plugins and (plugin := profile.user_plugins.held_by(info)):
            self._queue.hold(key, plugin, ANYTHING)
            return _nothing()
        if dynamicresources.NAME in profile.enabled["preEnqueue"] and self._devices.holds(info.pod, key):
            self._queue.hold(key, dynamicresources.NAME)
            return _nothing()
        with self._meters.duration.time():
            decision = await self._decide(profile, info)
        if key not in self._queue:
            return _nothing()  # The pod was deleted or bound while an extender or plugin ran.
        if decision.node:
            nominated = self._nominations.delete(info.uid)
            self._snapshot.assume(info, decision.node)
            if nominated not in ("", decision.node):
                self._queue.wake(queueing_hints.ROOM)
            self._devices.reserve(info, decision.node)
            if profile.user_plugins:
                profile.user_plugins.reserve(info, decision.node)
            return self._bind(profile, key, info, decision.node)
        outcome, notes = await self._rescue(profile, key, info, decision)
        self._meters.tried("unschedulable", profile.name)
        notes += [f"preemption: {outcome.message}"] if outcome.message else []
        message = decision.message() + (f" {', '.join(notes)}" if notes else "")
        self._event(profile, info, WARNING, "FailedScheduling", message)
        writes = self._give_up(profile, info, message, outcome)
        return self._again_after(writes, key, _sources(profile, decision.plugins), since)

    async def _decide(self, profile: Profile, info: PodInfo) -> ScheduleResult:
        nodes, plugins = self._snapshot.nodes(), profile.enabled["preFilter"]
        if volumebinding.NAME in plugins and (refusal := self._volumes.needs(info.pod).refusal):
            return _refused(nodes, refusal, volumebinding.NAME)
        if dynamicresources.NAME in plugins and dynamicresources.may_need_devices(info.pod):
            if refusal := self._devices.prepare(info.pod, _binding_timeout_s(profile)):
                return _refused(nodes, refusal, dynamicresources.NAME)
            info = self._devices.with_classes(info)
        named_nodes = nodeaffinity.named_nodes(info) if nodeaffinity.NAME in plugins else None
        if named_nodes is not None:
            if not named_nodes:
                return _refused(nodes, nodeaffinity.CONFLICT, nodeaffinity.NAME)
            nodes = [node for name in sorted(named_nodes) if (node := self._snapshot.find(name))]
        # Try the nominated node first.
        likely = self._snapshot.find(self._nominations.node_of(info.uid))
        if likely and (decision := await self._look_at([likely], profile, info)).node:
            return decision
        decision = await self._look_at(nodes, profile, info)
        if decision.node or named_nodes is None:
            return decision
        reasons: dict[str, Sequence[str]] = dict.fromkeys(
            (node.name for node in self._snapshot.nodes()), nodeaffinity.NOT_NAMED
        )
        reasons.update(decision.reasons)
        return ScheduleResult(reasons=reasons, plugins=decision.plugins | {nodeaffinity.NAME})

    async def _look_at(self, nodes: Sequence[NodeInfo], profile: Profile, info: PodInfo) -> ScheduleResult:
        with self._nominations.seen_by(info):
            feasible = cycle.find(
                info,
                nodes,
                filters=profile.filters,
                scores=profile.scores,
                tastes=profile.normalized_scores,
                prepared=self._prepare(profile, info, self._snapshot),
                rng=self._rng,
                percentage=profile.percentage,
            )
            if not self._extenders or not feasible.nodes:
                return self._choose(profile, info, feasible)
        # Extenders run outside of `seen_by`, because event handlers need the complete snapshot in the meantime.
        feasible = await self._extenders.filter(info, feasible)
        more = await self._extenders.scores(info, feasible.nodes) if len(feasible.nodes) > 1 else None
        with self._nominations.seen_by(info):
            return self._choose(profile, info, feasible, more)

    def _choose(
        self, profile: Profile, info: PodInfo, feasible: cycle.FeasibleNodes, more: Mapping[str, int] | None = None
    ) -> ScheduleResult:
        rankings = profile.rankings_for(info, self._snapshot)
        if weight := profile.enabled["score"].get(dynamicresources.NAME):
            rankings |= self._devices.rankings(info, weight)
        return cycle.choose(feasible, tastes=profile.normalized_scores, rankings=rankings, rng=self._rng, more=more)

    def _prepare(self, profile: Profile, info: PodInfo, snapshot: Snapshot) -> dict[str, cycle.Filter]:
        """Creates the filters for one pod, for the cycle and for preemption."""
        filters = self._volumes.filters(info, snapshot, profile.enabled["filter"]) | profile.prepare(info, snapshot)
        return filters | self._devices.filters(info) if dynamicresources.NAME in profile.enabled["filter"] else filters

    async def _rescue(
        self, profile: Profile, key: str, info: PodInfo, decision: ScheduleResult
    ) -> tuple[Preemption, list[str]]:
        """Runs the PostFilter plugins for a pod that fits on no node: preemption, devices, and users' plugins.

        Also returns messages for the pod.
        """
        outcome, notes = Preemption(), []
        for name in profile.enabled["postFilter"] if decision.reasons else ():
            if name == defaultpreemption.NAME:
                outcome = await self._preempt(profile, self._devices.with_classes(info), decision)
            elif name == dynamicresources.NAME:
                notes += await self._devices.deallocate(info)
            elif profile.user_plugins.has(name) and (
                node := await profile.user_plugins.rescue(name, info, decision.reasons)
            ):
                if self._snapshot.find(node) is None:
                    raise SchedulingError(f'running PostFilter plugin "{name}": there is no node "{node}"')
                outcome = Preemption(node)
            if outcome.node:
                break
        nominated = self._nominations.delete(info.uid)
        if outcome.node and key in self._queue:
            self._nominations.set(info, outcome.node)
        if nominated not in ("", outcome.node):
            self._queue.wake(queueing_hints.ROOM)
        return outcome, notes

    async def _preempt(self, profile: Profile, info: PodInfo, decision: ScheduleResult) -> Preemption:
        """Selects pods to preempt, and treats them as terminating from now on."""
        args = profile.args[defaultpreemption.NAME]
        with self._nominations.seen_by(info):
            search = defaultpreemption.search(
                info,
                self._snapshot,
                decision.reasons,
                nominated=self._nominations.node_of(info.uid),
                is_leaving=self._is_leaving,
                budgets=self._budgets.values(),
                filters_for=lambda info, snapshot: {**profile.filters, **self._prepare(profile, info, snapshot)},
                rng=self._rng,
                percentage=args.minCandidateNodesPercentage,
                absolute=args.minCandidateNodesAbsolute,
            )
        if self._extenders and search.candidates:
            search = await self._extenders.preempt(info, search, self._snapshot)
        outcome = search.best()
        self._meters.preempted(len(outcome.victims))
        if outcome.victims:
            self._evicted.update(victim.uid for victim in outcome.victims)
            log.info(
                "preempting pods", pod=info.key, node=outcome.node, victims=[victim.key for victim in outcome.victims]
            )
        return outcome

    def _is_leaving(self, info: PodInfo) -> bool:
        """Whether a pod has been preempted already."""
        conditions = (info.pod.status and info.pod.status.conditions) or ()
        return info.uid in self._evicted or (
            info.presence == GOING
            and any(
                (condition.type, condition.reason) == ("DisruptionTarget", "PreemptionByScheduler")
                for condition in conditions
            )
        )

    async def _bind(self, profile: Profile, key: str, info: PodInfo, node: str) -> None:
        """Binds the pod to the selected node, and reports the result."""
        try:
            await self._prepare_node(profile, info, node)
            await self._give_node(profile, info, node)
        except (PodRejected, SchedulingError, StatusError) as error:
            await self._fail(profile, key, info, error)
            return
        self._queue.delete(key)
        self._meters.tried("scheduled", profile.name)
        log.info("pod bound", pod=info.key, node=node)
        self._event(profile, info, NORMAL, "Scheduled", f"Successfully assigned {info.key} to {node}")
        if profile.user_plugins:
            await profile.user_plugins.post_bind(info, node)

    async def _prepare_node(self, profile: Profile, info: PodInfo, name: str) -> None:
        """Runs the steps before the binding: Permit, volumes and PreBind.

        Raises PodRejected, SchedulingError and StatusError.
        """
        if profile.user_plugins.waits():
            # Free the binding slot: the plugin may wait for other pods, which need slots themselves.
            self._slots.release()
            try:
                await profile.user_plugins.permit(info, name)
            finally:
                await self._slots.acquire()
        for plugin in profile.enabled["preBind"]:
            if plugin == volumebinding.NAME:
                timeout_s = profile.args[plugin].bindTimeoutSeconds
                why = await self._volumes.bind(info.pod, functools.partial(self._nodes.get, name), timeout_s)
                if why:
                    raise PodRejected(plugin, f'running PreBind plugin "{plugin}": binding volumes: {why}')
            elif plugin == dynamicresources.NAME:
                if not await self._devices.bind(info):
                    await self._wait_for_devices(profile, info, name)
            elif profile.user_plugins.has(plugin):
                await profile.user_plugins.pre_bind(plugin, info, name)

    async def _wait_for_devices(self, profile: Profile, info: PodInfo, node: str) -> None:
        """Waits until drivers have prepared the pod's devices. Raises SchedulingError."""
        message = f"waiting for binding conditions for device on node {node}"
        self._event(profile, info, NORMAL, "BindingConditionsPending", message)
        self._slots.release()  # This can take minutes.
        try:
            await self._devices.wait_until_prepared(info, _binding_timeout_s(profile))
        finally:
            await self._slots.acquire()

    async def _give_node(self, profile: Profile, info: PodInfo, node: str) -> None:
        """Binds the pod by the first extender or Bind plugin that can do it. Raises SchedulingError and StatusError."""
        if self._extenders and await self._extenders.bind(info, node):
            return None
        for plugin in profile.enabled["bind"]:
            if plugin == _BINDER:
                return await self._writes.bind(info, node)
            if await profile.user_plugins.bind(plugin, info, node):
                return None
        raise SchedulingError("binding rejected: no plugin has bound the pod")

    def _fail(self, profile: Profile, key: str, info: PodInfo, error: Exception) -> Coroutine[Any, Any, None]:
        """Releases the resources of an assumed pod whose binding failed, and returns the coroutine that retries it."""
        node = self._snapshot.assumed_node(info.uid)
        if node:
            self._snapshot.unassume(info.uid)
            self._devices.release(info)
            self._queue.wake(queueing_hints.ROOM)  # Other pods may have been rejected for lack of these resources.
        self._meters.tried("error", profile.name)
        message = f"binding rejected: {error.message}" if isinstance(error, StatusError) else str(error)
        self._event(profile, info, WARNING, "FailedScheduling", message)
        plugins = _sources(profile, frozenset({error.plugin})) if isinstance(error, PodRejected) else None
        return self._again_after(self._report_failure(profile, info, error, node), key, plugins, self._queue.wakes)

    async def _again_after(self, write: Awaitable[None], key: str, plugins: frozenset[str] | None, since: int) -> None:
        """Puts the pod back into the queue once `write` has finished; `plugins` is None after an error.

        It waits until the pod's status has been written and victims have been deleted, because the next attempt may
        succeed.
        """
        try:
            await write
        except (StatusError, SchedulingError):
            self._queue.retry(key)
            raise
        if plugins is None:
            self._queue.retry(key)
        else:
            self._queue.failed(key, plugins, since=since)

    async def _report_failure(self, profile: Profile, info: PodInfo, error: Exception, node: str) -> None:
        if profile.user_plugins and node:
            profile.user_plugins.unreserve(info, node)
        await self._devices.unreserve(info)
        if isinstance(error, StatusError):
            raise error
        reason = "Unschedulable" if isinstance(error, PodRejected) else "SchedulerError"
        await self._writes.mark_unschedulable(info.pod, str(error), reason=reason)

    async def _give_up(self, profile: Profile, info: PodInfo, message: str, outcome: Preemption) -> None:
        """Writes to a pod why it has no node, and evicts the pods that it preempts."""
        displaced = self._nominations.below(info.priority, outcome.node) if outcome.victims else []
        for pod in displaced:
            self._nominations.delete(pod.uid)
        try:
            # Write the nomination first: a new leader must know for which pod the victims are evicted.
            await self._writes.mark_unschedulable(info.pod, message, outcome.node)
            for pod in displaced:
                await self._writes.forget_nomination(pod.pod)
            for victim in outcome.victims:
                await self._writes.evict(victim, profile.name)
                event_message = f"Preempted by pod {info.uid} on node {outcome.node}"
                self._event(profile, victim, NORMAL, "Preempted", event_message)
        except StatusError:
            self._evicted.difference_update(victim.uid for victim in outcome.victims)
            raise

    def _event(self, profile: Profile, info: PodInfo, type_: str, reason: str, message: str) -> None:
        self._events.event(info.pod, type_, reason, message, component=profile.name)


def _sources(profile: Profile, plugins: frozenset[str]) -> frozenset[str]:
    """Returns the plugins, and ANYTHING if users' plugins are among them, because their relevant events are unknown."""
    return plugins | {ANYTHING} if profile.user_plugins and any(map(profile.user_plugins.has, plugins)) else plugins


def _binding_timeout_s(profile: Profile) -> float:
    """Returns how long drivers may take to prepare devices."""
    return duration_ns(profile.args[dynamicresources.NAME].bindingTimeout) / 1e9


def _refused(nodes: Sequence[NodeInfo], refusal: str, plugin: str) -> ScheduleResult:
    """Returns the result for a pod that a plugin rejects on every node."""
    reasons = {node.name: (refusal,) for node in nodes}
    return ScheduleResult(reasons=reasons, plugins=frozenset({plugin}), refusal=refusal)


async def _nothing() -> None:
    """Does nothing: the attempt needs no writes."""
