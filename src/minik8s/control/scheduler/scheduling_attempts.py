"""One attempt to schedule one pod: the scheduling cycle, and the writes that follow from its result.

    run: (held back?) ─▶ filters ─▶ extenders ─▶ scores ─▶ assume ─▶ reserve ─▶│─▶ permit ─▶ volumes, pre-bind ─▶ bind
                              └ no node: post-filter: victims ─▶ nominate        │─▶ event, condition, evict

The steps before the line run for one pod after another, so that no two cycles use the same resources. They wait only
for extenders and users' plugins. The steps after it run concurrently with later cycles.
"""

import asyncio
import functools
import random
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from minik8s.api.conditions import find_condition
from minik8s.api.core_v1 import PODS, Node, Pod
from minik8s.api.errors import StatusError
from minik8s.api.policy_v1 import PodDisruptionBudget
from minik8s.api.syntax.duration import parse_duration_ns
from minik8s.api.volumes import volume_matching
from minik8s.client.events import NORMAL, WARNING, EventRecorder
from minik8s.client.in_flight import COUNTED_S
from minik8s.client.places import Place
from minik8s.client.victims import Victim
from minik8s.control.scheduler import queueing_hints, scheduling_cycle
from minik8s.control.scheduler.config.plugin_args import DefaultPreemptionArgs, DynamicResourcesArgs, VolumeBindingArgs
from minik8s.control.scheduler.device_binder import PodDeviceBinder
from minik8s.control.scheduler.extenders import Extenders
from minik8s.control.scheduler.metrics import SchedulerMetrics
from minik8s.control.scheduler.nominations import PodNominator
from minik8s.control.scheduler.plugins import (
    defaultpreemption,
    dynamicresources,
    hostpathties,
    nodeaffinity,
    volumebinding,
)
from minik8s.control.scheduler.plugins.defaultpreemption import PreemptionResult
from minik8s.control.scheduler.pod_info import EXPECTED, GOING, PodInfo, pod_info
from minik8s.control.scheduler.pod_writes import SchedulingDecisionWriter
from minik8s.control.scheduler.profile import Profile
from minik8s.control.scheduler.queue import ANYTHING, SchedulingQueue
from minik8s.control.scheduler.scheduling_cycle import PodRejected, ScheduleResult, SchedulingError
from minik8s.control.scheduler.snapshot import NodeInfo, Snapshot
from minik8s.control.scheduler.volume_binder import PodVolumeBinder
from minik8s.control.scheduler.waiting_pods import WaitingPods
from minik8s.kit.process.log import get_logger

log = get_logger(__name__)

_DEFAULT_BINDER = "DefaultBinder"


class SchedulingAttemptRunner:
    """Schedules one pod at a time: selects a node and binds the pod, or preempts other pods.

    The attempts update the snapshot, the nominations and the set of preempted pods. `refresh_pods` waits until
    the snapshot and the queue show all that has happened to pods so far.
    """

    def __init__(
        self,
        *,
        queue: SchedulingQueue,
        snapshot: Snapshot,
        nominations: PodNominator,
        evicted: set[str],
        waiting: WaitingPods,
        refresh_pods: Callable[[], Awaitable[None]],
        volumes: PodVolumeBinder,
        devices: PodDeviceBinder,
        nodes: Mapping[str, Node],
        budgets: Mapping[str, PodDisruptionBudget],
        extenders: Extenders,
        writes: SchedulingDecisionWriter,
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
        self._metrics = meters
        self._rng = rng
        self._slots = asyncio.Semaphore(bindings_max)
        self._held_slots: dict[str, Place] = {}  # of the attempts in progress, by the UID of the pod
        self._evicted = evicted
        self._waiting = waiting
        self._announced: set[str] = set()  # UIDs of assumed pods whose status names their node
        self._refresh_pods = refresh_pods

    async def run(self, key: str, pod: Pod, profile: Profile) -> Coroutine[Any, Any, None]:
        """Runs the scheduling cycle for a pod, once few enough pods are being bound. Slow bindings do not count.

        The caller awaits the returned coroutine, which writes the result, concurrently with later cycles.
        """
        await self._slots.acquire()
        info = pod_info(pod)
        since = self._queue.wakes  # With it, the queue notices the events that occur during this attempt.
        try:
            binding_cycle = await self._begin_attempt(profile, key, info, since)
        except (PodRejected, SchedulingError) as error:
            binding_cycle = self._handle_binding_failure(profile, key, info, error)
        return self._finish_attempt(binding_cycle, info, profile, Place(self._slots))

    async def _finish_attempt(
        self, binding_cycle: Awaitable[None], info: PodInfo, profile: Profile, slot: Place
    ) -> None:
        self._held_slots[info.uid] = slot
        try:
            with slot.given_up_after(COUNTED_S):
                await binding_cycle
        except (StatusError, SchedulingError) as error:
            log.info("scheduling attempt failed", pod=info.key, error=str(error))
        finally:
            profile.user_plugins.end_attempt(info)
            self._devices.end_cycle(info)
            self._announced.discard(info.uid)
            self._held_slots.pop(info.uid, None)
            slot.give_up()

    async def _begin_attempt(self, profile: Profile, key: str, info: PodInfo, since: int) -> Awaitable[None]:
        if profile.user_plugins and (plugin := profile.user_plugins.gating_plugin(info)):
            self._queue.mark_gated(key, plugin, ANYTHING)
            return _no_op_write()
        if dynamicresources.NAME in profile.enabled["preEnqueue"] and self._devices.must_wait_for_claims(info.pod, key):
            self._queue.mark_gated(key, dynamicresources.NAME)
            return _no_op_write()

        with self._metrics.duration.time():
            decision = await self._schedule_pod(profile, info)
        if key not in self._queue:
            return _no_op_write()  # The pod was deleted or bound while an extender or plugin ran.
        if decision.node:
            self._assume_and_reserve(profile, info, decision.node)
            return self._run_binding_cycle(profile, key, info, decision.node)

        outcome, notes = await self._run_post_filter(profile, key, info, decision)
        self._metrics.record_attempt("unschedulable", profile.name)
        message = _unschedulable_message(decision, outcome, notes)
        self._emit_event(profile, info, WARNING, "FailedScheduling", message)
        report = self._report_unschedulable(profile, key, info, message, outcome, self._pods_on(outcome.node))
        return self._requeue_after_write(report, key, _requeue_triggers(profile, decision.plugins), since)

    def _assume_and_reserve(self, profile: Profile, info: PodInfo, node: str) -> None:
        """Counts the pod, its volumes and its devices on the selected node. Raises PodRejected and SchedulingError."""
        if node not in self._nodes:  # It was deleted while an extender ran.
            raise SchedulingError(f'binding rejected: node "{node}" no longer exists')
        nominated_node = self._nominations.delete(info.uid)
        self._snapshot.assume(info, node)
        if nominated_node not in ("", node):
            self._queue.on_cluster_change(queueing_hints.ROOM)

        if volume_matching.pod_volume_claims(info.pod) and volumebinding.NAME in profile.enabled["preBind"]:
            self._volumes.assume(info, self._nodes[node])
        self._devices.reserve(info, node)
        if profile.user_plugins:
            profile.user_plugins.reserve(info, node)

    async def _schedule_pod(self, profile: Profile, info: PodInfo) -> ScheduleResult:
        nodes = self._snapshot.nodes()
        plugins = profile.enabled["preFilter"]
        if volumebinding.NAME in plugins and (refusal := self._volumes.volume_needs(info.pod).refusal):
            return _all_nodes_rejected_result(nodes, refusal, volumebinding.NAME)
        if dynamicresources.NAME in plugins and dynamicresources.may_need_devices(info.pod):
            if refusal := self._devices.prepare_cycle(info.pod, _binding_timeout_s(profile)):
                return _all_nodes_rejected_result(nodes, refusal, dynamicresources.NAME)
            info = self._devices.with_device_class_resources(info)
        named_nodes = nodeaffinity.node_names_required_by_affinity(info) if nodeaffinity.NAME in plugins else None
        if named_nodes is not None:
            if not named_nodes:
                return _all_nodes_rejected_result(nodes, nodeaffinity.CONFLICT, nodeaffinity.NAME)
            nodes = [node for name in sorted(named_nodes) if (node := self._snapshot.find_node(name))]

        # Try the nominated node first.
        if nominated := self._snapshot.find_node(self._nominations.node_of(info.uid)):
            decision = await self._evaluate_nodes([nominated], profile, info)
            if decision.node:
                return decision

        decision = await self._evaluate_nodes(nodes, profile, info)
        if decision.node or named_nodes is None:
            return decision
        # The nodes that the pod's affinity does not name were skipped, but the message has to count them.
        reasons: dict[str, Sequence[str]] = {node.name: nodeaffinity.NOT_NAMED for node in self._snapshot.nodes()}
        reasons.update(decision.reasons)
        return ScheduleResult(reasons=reasons, plugins=decision.plugins | {nodeaffinity.NAME})

    async def _evaluate_nodes(self, nodes: Sequence[NodeInfo], profile: Profile, info: PodInfo) -> ScheduleResult:
        with self._nominations.hide_own_and_lower_nominations(info):
            feasible = scheduling_cycle.find_feasible_nodes(
                info,
                nodes,
                filters=profile.filters,
                scores=profile.scores,
                normalized_scores=profile.normalized_scores,
                prepared=self._prepare_filters(profile, info, self._snapshot),
                rng=self._rng,
                percentage=100 if self._may_have_files_on_node(info) else profile.percentage,
            )
            if not self._extenders or not feasible.nodes:
                return self._select_node(profile, info, feasible)
        # Extenders run outside of `hide_own_and_lower_nominations`, because event handlers need the complete snapshot
        # in the meantime.
        feasible = await self._extenders.filter(info, feasible)
        extender_scores = await self._extenders.total_scores(info, feasible.nodes) if len(feasible.nodes) > 1 else None
        with self._nominations.hide_own_and_lower_nominations(info):
            return self._select_node(profile, info, feasible, extender_scores)

    def _select_node(
        self,
        profile: Profile,
        info: PodInfo,
        feasible: scheduling_cycle.FeasibleNodes,
        extender_scores: Mapping[str, int] | None = None,
    ) -> ScheduleResult:
        rankings = profile.score_functions_for_pod(info, self._snapshot)
        if weight := profile.enabled["score"].get(dynamicresources.NAME):
            rankings |= self._devices.weighted_score_functions(info, weight)
        weight = profile.enabled["score"].get(volumebinding.NAME)
        if weight and volume_matching.pod_volume_claims(info.pod):
            args: VolumeBindingArgs = profile.args[volumebinding.NAME]
            rankings[volumebinding.NAME] = partial(self._volumes.volume_needs(info.pod).rank_nodes, args.shape), weight
        has_files_on_node = bool(feasible.nodes) and self._has_files_on_node(info, feasible.nodes[0])
        if has_files_on_node:
            feasible = hostpathties.without_load(feasible, info, profile.scores)
            rankings = {name: ranking for name, ranking in rankings.items() if name not in hostpathties.LOAD}
        return scheduling_cycle.select_best_node(
            feasible,
            normalized_scores=profile.normalized_scores,
            rankings=rankings,
            rng=None if has_files_on_node else self._rng,
            extender_scores=extender_scores,
        )

    def _may_have_files_on_node(self, info: PodInfo) -> bool:
        volumes = info.pod.spec.volumes or ()
        has_source = any(volume.hostPath or volume.persistentVolumeClaim or volume.ephemeral for volume in volumes)
        return has_source and self._volumes.ties is not None

    def _has_files_on_node(self, info: PodInfo, node: NodeInfo) -> bool:
        ties = self._volumes.ties
        if ties is None or node.node is None or not self._may_have_files_on_node(info):
            return False
        return hostpathties.has_files_on_node(info.pod, self._volumes.volume_needs(info.pod), node.node, ties.paths)

    def _prepare_filters(
        self, profile: Profile, info: PodInfo, snapshot: Snapshot
    ) -> dict[str, scheduling_cycle.Filter]:
        """Creates the filters for one pod, for the cycle and for preemption."""
        enabled = profile.enabled["filter"]
        filters = self._volumes.filters(info, snapshot, enabled) | profile.prepare_filters(info, snapshot)
        if dynamicresources.NAME in enabled:
            filters |= self._devices.filters(info)
        return filters

    async def _run_post_filter(
        self, profile: Profile, key: str, info: PodInfo, decision: ScheduleResult
    ) -> tuple[PreemptionResult, list[str]]:
        """Runs the PostFilter plugins for a pod that fits on no node: preemption, devices, and users' plugins.

        Also returns messages for the pod.
        """
        outcome = PreemptionResult()
        notes = []
        plugins = profile.enabled["postFilter"] if decision.reasons else {}
        for name in plugins:
            if name == defaultpreemption.NAME:
                outcome = await self._preempt(profile, self._devices.with_device_class_resources(info), decision)
            elif name == dynamicresources.NAME:
                notes += await self._devices.deallocate(info)
            elif profile.user_plugins.has_plugin(name):
                node = await profile.user_plugins.post_filter(name, info, decision.reasons)
                if node and self._snapshot.find_node(node) is None:
                    raise SchedulingError(f'running PostFilter plugin "{name}": there is no node "{node}"')
                if node:
                    outcome = PreemptionResult(node)
            if outcome.node:
                break

        nominated_node = self._nominations.delete(info.uid)
        if outcome.node and key in self._queue:
            self._nominations.nominate(info, outcome.node)
        if nominated_node not in ("", outcome.node):
            self._queue.on_cluster_change(queueing_hints.ROOM)
        return outcome, notes

    async def _preempt(self, profile: Profile, info: PodInfo, decision: ScheduleResult) -> PreemptionResult:
        """Selects pods to preempt, and treats them as terminating from now on."""

        def all_filters(info: PodInfo, snapshot: Snapshot) -> dict[str, scheduling_cycle.Filter]:
            return {**profile.filters, **self._prepare_filters(profile, info, snapshot)}

        args: DefaultPreemptionArgs = profile.args[defaultpreemption.NAME]
        with self._nominations.hide_own_and_lower_nominations(info):
            search = defaultpreemption.find_candidates(
                info,
                self._snapshot,
                decision.reasons,
                nominated=self._nominations.node_of(info.uid),
                is_leaving=self._is_already_preempted,
                budgets=self._budgets.values(),
                filters_for=all_filters,
                rng=self._rng,
                percentage=args.minCandidateNodesPercentage,
                absolute=args.minCandidateNodesAbsolute,
            )
        if self._extenders and search.candidates:
            search = await self._extenders.preempt(info, search, self._snapshot)
        outcome = search.pick_best_candidate()
        self._metrics.record_preemption(len(outcome.victims))
        if outcome.victims:
            self._evicted.update(victim.uid for victim in outcome.victims)
            log.info(
                "preempting pods", pod=info.key, node=outcome.node, victims=[victim.key for victim in outcome.victims]
            )
        return outcome

    def _is_already_preempted(self, info: PodInfo) -> bool:
        """Whether a pod has been preempted already."""
        if info.uid in self._evicted:
            return True
        disruption = find_condition(info.pod, "DisruptionTarget") if info.presence == GOING else None
        return disruption is not None and disruption.reason == "PreemptionByScheduler"

    async def _run_binding_cycle(self, profile: Profile, key: str, info: PodInfo, node: str) -> None:
        """Binds the pod to the selected node, and reports the result."""
        try:
            await self._run_pre_bind_steps(profile, info, node)
            await self._run_bind_plugins(profile, info, node)
        except (PodRejected, SchedulingError, StatusError) as error:
            await self._handle_binding_failure(profile, key, info, error)
            return
        self._volumes.release(info)
        self._queue.delete(key)
        self._metrics.record_attempt("scheduled", profile.name)
        log.debug("pod bound", pod=info.key, node=node)
        self._emit_event(profile, info, NORMAL, "Scheduled", f"Successfully assigned {info.key} to {node}")
        if profile.user_plugins:
            await profile.user_plugins.post_bind(info, node)

    async def _run_pre_bind_steps(self, profile: Profile, info: PodInfo, node: str) -> None:
        """Runs the steps before the binding: Permit, volumes and PreBind.

        Raises PodRejected, SchedulingError and StatusError.
        """
        if profile.user_plugins.has_permit_plugins():
            await self._wait_without_slot(info, profile.user_plugins.permit(info, node))
        for plugin in profile.enabled["preBind"]:
            if plugin == volumebinding.NAME:
                if node not in self._nodes:
                    raise SchedulingError(f'binding rejected: node "{node}" no longer exists')
                if self._volumes.has_claims_to_bind(info):
                    await self._bind_volumes(profile, info, node)
                if self._volumes.ties:
                    await self._volumes.ties.write_assumed(info.pod, node)
            elif plugin == dynamicresources.NAME:
                if not await self._devices.bind(info):
                    await self._wait_for_devices(profile, info, node)
            elif profile.user_plugins.has_plugin(plugin):
                await profile.user_plugins.pre_bind(plugin, info, node)

    async def _bind_volumes(self, profile: Profile, info: PodInfo, node: str) -> None:
        """Has the pod's claims bound, and waits for that. Raises PodRejected, SchedulingError and StatusError."""
        await self._announce_node(info, node)
        await self._volumes.write_choices(info, node)
        args: VolumeBindingArgs = profile.args[volumebinding.NAME]
        timeout_s = args.bindTimeoutSeconds
        find_node = functools.partial(self._nodes.get, node)
        bound = self._volumes.wait_until_bound(info, find_node, timeout_s)
        await self._wait_without_slot(info, self._waiting.wait(info.uid, bound))

    async def _wait_for_devices(self, profile: Profile, info: PodInfo, node: str) -> None:
        """Waits until drivers have prepared the pod's devices. Raises SchedulingError and StatusError."""
        message = f"waiting for binding conditions for device on node {node}"
        self._emit_event(profile, info, NORMAL, "BindingConditionsPending", message)
        await self._announce_node(info, node)
        prepared = self._devices.wait_until_prepared(info, _binding_timeout_s(profile))
        await self._wait_without_slot(info, self._waiting.wait(info.uid, prepared))

    async def _announce_node(self, info: PodInfo, node: str) -> None:
        """Nominates the node in the status of a pod that will wait, so that the next leader keeps its room, too."""
        self._announced.add(info.uid)
        await self._writes.nominate_node(info.pod, node)

    async def _wait_without_slot(self, info: PodInfo, until: Awaitable[None]) -> None:
        """Frees the binding slot before a wait, which may depend on pods that need slots."""
        if slot := self._held_slots.get(info.uid):
            slot.give_up()
        await until

    async def _run_bind_plugins(self, profile: Profile, info: PodInfo, node: str) -> None:
        """Binds the pod by the first extender or Bind plugin that can do it. Raises SchedulingError and StatusError."""
        if self._extenders and await self._extenders.bind(info, node):
            return None
        for plugin in profile.enabled["bind"]:
            if plugin == _DEFAULT_BINDER:
                return await self._writes.bind(info, node)
            if await profile.user_plugins.bind(plugin, info, node):
                return None
        raise SchedulingError("binding rejected: no plugin has bound the pod")

    def _handle_binding_failure(
        self, profile: Profile, key: str, info: PodInfo, error: Exception
    ) -> Coroutine[Any, Any, None]:
        """Releases the resources of an assumed pod whose binding failed, and returns the coroutine that retries it."""
        node = self._snapshot.assumed_node(info.uid)
        self._volumes.release(info)
        self._devices.release(info)
        self._evicted.discard(info.uid)
        if node:
            self._snapshot.unassume(info.uid)
            # Other pods may have been rejected for lack of these resources.
            self._queue.on_cluster_change(queueing_hints.ROOM)

        # As upstream, a volume that cannot be bound counts as an error.
        is_rejected = isinstance(error, PodRejected) and error.plugin != volumebinding.NAME
        self._metrics.record_attempt("unschedulable" if is_rejected else "error", profile.name)
        message = f"binding rejected: {error.message}" if isinstance(error, StatusError) else str(error)
        self._emit_event(profile, info, WARNING, "FailedScheduling", message)
        plugins = _requeue_triggers(profile, frozenset({error.plugin})) if isinstance(error, PodRejected) else None
        report = self._report_failure(profile, info, error, node, is_rejected=is_rejected)
        return self._requeue_after_write(report, key, plugins, self._queue.wakes)

    async def _requeue_after_write(
        self, write: Awaitable[None], key: str, plugins: frozenset[str] | None, since: int
    ) -> None:
        """Puts the pod back into the queue once `write` has finished; `plugins` is None after an error.

        It waits until the pod's status has been written and victims have been deleted, because the next attempt may
        succeed.
        """
        try:
            await write
        except StatusError, SchedulingError:
            self._queue.retry_after_error(key)
            raise
        if plugins is None:
            self._queue.retry_after_error(key)
        else:
            self._queue.mark_unschedulable(key, plugins, since=since)

    async def _report_failure(
        self, profile: Profile, info: PodInfo, error: Exception, node: str, *, is_rejected: bool
    ) -> None:
        if profile.user_plugins and node:
            profile.user_plugins.unreserve(info, node)
        await self._devices.unreserve(info)
        if info.uid in self._announced:
            await self._writes.clear_nominated_node(info.pod)
        if isinstance(error, StatusError):
            raise error
        reason = "Unschedulable" if is_rejected else "SchedulerError"
        await self._writes.mark_unschedulable(info.pod, str(error), reason=reason)

    async def _report_unschedulable(
        self, profile: Profile, key: str, info: PodInfo, message: str, outcome: PreemptionResult, counted: set[str]
    ) -> None:
        """Writes to a pod why it has no node, and evicts the pods that it preempts.

        `counted` has the UIDs of the pods that the cycle has seen on the nominated node.
        """
        # As upstream, a preemptor whose victims are all terminating already ends no nomination.
        is_evicting = any(not victim.pod.metadata.deletionTimestamp for victim in outcome.victims)
        displaced = self._nominations.lower_priority_pods(info.priority, outcome.node) if is_evicting else []
        for pod in displaced:
            self._nominations.delete(pod.uid)
        not_evicted = {victim.uid for victim in outcome.victims}
        try:
            # Write the nomination first: a new leader must know for which pod the victims are evicted.
            await self._writes.mark_unschedulable(info.pod, message, outcome.node)
            for pod in displaced:
                with suppress(StatusError):  # As upstream: it may be gone, and its next attempt corrects the field.
                    await self._writes.clear_nominated_node(pod.pod)
            if displaced:  # They may preempt on other nodes now.
                self._queue.on_cluster_change(queueing_hints.ROOM)
            still_lacks_room = functools.partial(self._still_lacks_room, key, info, outcome.node, counted)
            chosen = [victim.pod for victim in outcome.victims]
            for victim in await Victim.confirmed(PODS, chosen, still_lacks_room, may_change=True):
                await self._evict(profile, victim, f"Preempted by pod {info.uid} on node {outcome.node}")
                not_evicted.discard(victim.obj.metadata.uid)
        finally:
            self._evicted -= not_evicted  # `_preempt` has counted all victims as leaving.

    def _pods_on(self, node: str) -> set[str]:
        """Returns the UIDs of the pods that are bound to a node, or are being bound."""
        node_info = self._snapshot.find_node(node)
        return {pod.uid for pod in node_info.pods.values() if pod.presence != EXPECTED} if node_info else set()

    async def _still_lacks_room(self, key: str, info: PodInfo, node: str, counted: set[str]) -> bool:
        """Whether, by the server's present state, the pod still waits for the node, and no pod has left the node."""
        try:
            await self._refresh_pods()
        except TimeoutError:
            raise SchedulingError("preemption: the cache of pods is not up to date") from None
        is_waiting = key in self._queue and self._nominations.node_of(info.uid) == node
        return is_waiting and counted <= self._pods_on(node)

    async def _evict(self, profile: Profile, victim: Victim[Pod], message: str) -> None:
        """Makes a preempted pod leave its node, unless it is leaving already. Raises StatusError."""
        pod = victim.obj
        if pod.metadata.deletionTimestamp:
            return
        if not self._waiting.interrupt(pod.metadata.uid):  # As upstream, a pod that waits there only loses its node.
            await self._writes.evict(victim, profile.name)
        self._events.event(pod, NORMAL, "Preempted", message, component=profile.name)

    def _emit_event(self, profile: Profile, info: PodInfo, type_: str, reason: str, message: str) -> None:
        self._events.event(info.pod, type_, reason, message, component=profile.name)


def _requeue_triggers(profile: Profile, plugins: frozenset[str]) -> frozenset[str]:
    """Returns the plugins, and ANYTHING if users' plugins are among them, because their relevant events are unknown."""
    if profile.user_plugins and any(map(profile.user_plugins.has_plugin, plugins)):
        return plugins | {ANYTHING}
    return plugins


def _unschedulable_message(decision: ScheduleResult, outcome: PreemptionResult, notes: Sequence[str]) -> str:
    """Returns why a pod has no node, followed by what the PostFilter plugins have found."""
    if outcome.message:
        notes = [*notes, f"preemption: {outcome.message}"]
    elif outcome.victims:
        placement = f"found a potential placement for pod on node {outcome.node}"
        notes = [*notes, f"preemption: {placement}, preempting {len(outcome.victims)} victims"]
    return f"{decision.failure_message()} {', '.join(notes)}" if notes else decision.failure_message()


def _binding_timeout_s(profile: Profile) -> float:
    """Returns how long drivers may take to prepare devices."""
    args: DynamicResourcesArgs = profile.args[dynamicresources.NAME]
    return parse_duration_ns(args.bindingTimeout) / 1e9


def _all_nodes_rejected_result(nodes: Sequence[NodeInfo], refusal: str, plugin: str) -> ScheduleResult:
    """Returns the result for a pod that a plugin rejects on every node."""
    reasons = {node.name: (refusal,) for node in nodes}
    return ScheduleResult(reasons=reasons, plugins=frozenset({plugin}), refusal=refusal)


async def _no_op_write() -> None:
    """Does nothing: the attempt needs no writes."""
