"""The HorizontalPodAutoscaler controller: sets the number of replicas of a workload from its metrics.

    Scale of the target ─▶ metric_proposals (each metric) ─▶ the largest proposal ─▶ scaling_limits ─▶ Scale

It evaluates each autoscaler once per sync period, even if objects change in between. The target can be of any kind with
the subresource `scale`, built-in or custom. Conditions, reasons and events are upstream's.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

import msgspec
from msgspec.structs import replace

from minik8s.api.autoscaling_v2 import (
    HORIZONTALPODAUTOSCALERS,
    HorizontalPodAutoscaler,
    HorizontalPodAutoscalerBehavior,
    HorizontalPodAutoscalerCondition,
)
from minik8s.api.conditions import is_condition_true, set_condition
from minik8s.api.core_v1 import Pod
from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import key_of
from minik8s.api.syntax.quantity import parse
from minik8s.api.syntax.selectors import ParsedLabelSelector, parse_label_selector
from minik8s.client.compact_pods import COMPACT_PODS
from minik8s.client.controller import Writes
from minik8s.client.events import NORMAL, WARNING
from minik8s.control.controllers.autoscaling.metric_proposals import (
    MetricFailed,
    MetricReplicaProposal,
    ScaledWorkload,
    evaluate_metric,
)
from minik8s.control.controllers.autoscaling.metric_sources import MetricsClient
from minik8s.control.controllers.autoscaling.scale_targets import ScaleClient
from minik8s.control.controllers.autoscaling.scaling_limits import (
    AutoscalerCondition,
    ScalingBounds,
    ScalingHistory,
    limit_replicas,
)
from minik8s.control.controllers.shared.context import Context, ReplicaCalculatorSettings, Watch
from minik8s.control.controllers.shared.selector_indexes import LabelIndex
from minik8s.kit.time.clock import timestamp
from minik8s.kit.time.cluster_timers import RoutineDelay

_COMPONENT = "horizontal-pod-autoscaler"
_GOT_SCALE = "the HPA controller was able to get the target's current scale"
_BELOW_MIN = "Current number of replicas below Spec.MinReplicas"
_TRIES_MAX = 5  # attempts to scale a target that is being changed concurrently, for example by its own controller
_CANNOT_GET_SCALE = "the HPA controller was unable to get the target's current scale"
_SCALED_TO_ZERO = AutoscalerCondition(
    "ScaledToZero", True, "ScaledToZero", "the HPA controller scaled the workload to zero"
)
_NOT_SCALED_TO_ZERO = AutoscalerCondition(
    "ScaledToZero", False, "NotScaledToZero", "the HPA controller did not scale the workload to zero"
)


class EvaluationFailed(Exception):
    """The autoscaler cannot be evaluated now. `findings` are the conditions to set; an event has the same reason."""

    def __init__(self, reason: str, message: str, *findings: AutoscalerCondition) -> None:
        super().__init__(message)
        self.reason = reason
        self.findings = findings


@dataclass(slots=True)
class _AutoscalerState:
    """The state of an autoscaler that the controller keeps in memory."""

    uid: str | None = None
    generation: int | None = None  # of the spec, at the last evaluation
    next_s: float = 0.0  # time of the next evaluation
    selector: ParsedLabelSelector | None = None  # of its target's pods
    history: ScalingHistory = field(default_factory=ScalingHistory)


@dataclass(slots=True)
class _EvaluationOutcome:
    """The result of one evaluation of an autoscaler, from which its status is written."""

    current: int | None = None  # replicas; None if that is not known
    desired: int | None = None
    metrics: list[Document] | None = None
    is_scaled: bool = False
    findings: list[AutoscalerCondition] = field(default_factory=list)


class HorizontalPodAutoscalerController:
    """Scales workloads to the size that their metrics require. Keys are HorizontalPodAutoscalers."""

    name = "horizontalpodautoscaler"

    def __init__(self, context: Context) -> None:
        self._context = context
        self._autoscalers = context.informer(HORIZONTALPODAUTOSCALERS)
        self._pods = LabelIndex(context.informer(COMPACT_PODS))
        self._targets = ScaleClient(context)
        self._sources = MetricsClient(context.client)
        self._states: dict[str, _AutoscalerState] = {}

    def watches(self) -> Iterable[Watch]:
        return (Watch(HORIZONTALPODAUTOSCALERS, lambda autoscaler: [key_of(autoscaler)]),)

    def on_elected(self) -> None:
        """Forgets the recommendations of an earlier term: those of the leader in between are unknown."""
        self._states.clear()

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        autoscaler = self._autoscalers.get(key)
        if autoscaler is None:
            self._states.pop(key, None)
            return None
        if key not in self._states or self._states[key].uid != autoscaler.metadata.uid:
            self._states[key] = _AutoscalerState(autoscaler.metadata.uid)
        state = self._states[key]
        now_s = self._context.clock.monotonic_s()
        generation = autoscaler.metadata.generation
        if state.generation == generation and now_s < state.next_s:
            return RoutineDelay(state.next_s - now_s)  # The change is this controller's own write of the status.

        period_s = self._context.config.autoscaling.sync_period_s
        state.generation = generation
        state.next_s = now_s + period_s
        outcome = _EvaluationOutcome()
        try:
            await self._evaluate_and_scale(autoscaler, state, outcome, writes)
        except EvaluationFailed as failure:
            outcome.findings += failure.findings
            last_desired = autoscaler.status and autoscaler.status.desiredReplicas
            outcome.desired = last_desired or 0
            self._emit_event(autoscaler, WARNING, failure.reason, str(failure))
        await self._write_status(autoscaler, outcome, writes)
        return RoutineDelay(period_s)

    async def _evaluate_and_scale(
        self, autoscaler: HorizontalPodAutoscaler, state: _AutoscalerState, outcome: _EvaluationOutcome, writes: Writes
    ) -> None:
        """Evaluates the autoscaler and scales its target if needed. Raises EvaluationFailed."""
        spec = autoscaler.spec
        scale = await self._read_scale(autoscaler)
        outcome.findings.append(AutoscalerCondition("AbleToScale", True, "SucceededGetScale", _GOT_SCALE))
        current = scale.get("spec", {}).get("replicas", 0)
        outcome.current = current
        outcome.desired = current
        now_s = self._context.clock.monotonic_s()
        if not state.history.proposals:
            state.history.proposals.append((now_s, current))

        min_replicas = 1 if spec.minReplicas is None else spec.minReplicas
        if not current and not is_condition_true(autoscaler, _SCALED_TO_ZERO.type):  # A user has stopped the target.
            message = "scaling is disabled since the replica count of the target is zero"
            outcome.findings.append(AutoscalerCondition("ScalingActive", False, "ScalingDisabled", message))
            return

        if current > spec.maxReplicas:
            desired = spec.maxReplicas
            reason = "Current number of replicas above Spec.MaxReplicas"
        elif 0 < current < min_replicas:  # As upstream, a target leaves zero only while a metric can be read.
            desired = min_replicas
            reason = _BELOW_MIN
        else:
            best = await self._evaluate_metrics(autoscaler, state, scale, outcome)
            down_window_s = self._context.config.autoscaling.down_window_s
            bounds = ScalingBounds(min_replicas, spec.maxReplicas, spec.behavior, down_window_s)
            desired, findings = limit_replicas(best.replicas, current, bounds, state.history, now_s)
            outcome.findings += findings
            reason = f"{best.name} above target" if best.replicas > current else "All metrics below target"
            if not current:
                desired = max(desired, min_replicas)
                reason = reason if best.replicas else _BELOW_MIN

        if desired != current:
            if not desired:
                # Without this record, a crash after the next write would leave the target at zero for ever.
                await self._write_status(autoscaler, _EvaluationOutcome(findings=[_SCALED_TO_ZERO]), writes)
            await self._write_scale(autoscaler, scale, desired, reason, writes)
            state.history.changes.append((now_s, desired - current))
            message = f"the HPA controller was able to update the target scale to {desired}"
            outcome.findings.append(AutoscalerCondition("AbleToScale", True, "SucceededRescale", message))
            outcome.findings.append(_NOT_SCALED_TO_ZERO if desired else _SCALED_TO_ZERO)
            outcome.desired = desired
            outcome.is_scaled = True

    async def _read_scale(self, autoscaler: HorizontalPodAutoscaler) -> Document:
        """Reads the Scale of the target. Raises EvaluationFailed."""
        try:
            return await self._targets.read_scale(autoscaler.spec.scaleTargetRef, autoscaler.metadata.namespace)
        except StatusError as error:
            message = f"{_CANNOT_GET_SCALE}: {error.message}"
            raise EvaluationFailed(
                "FailedGetScale", error.message, AutoscalerCondition("AbleToScale", False, "FailedGetScale", message)
            ) from error

    async def _evaluate_metrics(
        self, autoscaler: HorizontalPodAutoscaler, state: _AutoscalerState, scale: Document, outcome: _EvaluationOutcome
    ) -> MetricReplicaProposal:
        """Evaluates all metrics, and returns the one that proposes the most replicas. Raises EvaluationFailed."""
        spec = autoscaler.spec
        target = self._scaled_workload(autoscaler, state, scale)
        rules = self._calculator_settings(spec.behavior)
        proposals: list[MetricReplicaProposal] = []
        failures: list[MetricFailed] = []
        outcome.metrics = []
        for metric in spec.metrics or ():
            try:
                described_resource = metric.object and self._targets.resource_of(metric.object.describedObject)
                workload = replace(target, resource=described_resource or "")
                proposal = await evaluate_metric(metric, workload, self._sources, rules, self._context.clock.now_s())
            except MetricFailed as failure:
                self._emit_event(autoscaler, WARNING, failure.reason, failure.why)
                failures.append(failure)
                outcome.metrics.append({"type": metric.type})  # Clients match status and spec metrics by position.
                continue
            proposals.append(proposal)
            outcome.metrics.append(proposal.status)

        best = max(proposals, key=lambda proposal: proposal.replicas, default=None)
        if failures and (best is None or best.replicas < target.desired):
            # Do not scale down: a metric that failed may be the one that requires the present size.
            first = failures[0]
            message = f"the HPA was unable to compute the replica count: {first.why}"
            count = f"invalid metrics ({len(failures)} invalid out of {len(outcome.metrics)})"
            finding = AutoscalerCondition("ScalingActive", False, first.reason, message)
            raise EvaluationFailed("FailedComputeMetricsReplicas", f"{count}, first error is: {first}", finding)
        assert best is not None, "the API gives every autoscaler a metric"
        message = f"the HPA was able to successfully calculate a replica count from {best.name}"
        outcome.findings.append(AutoscalerCondition("ScalingActive", True, "ValidMetricFound", message))
        return best

    def _scaled_workload(
        self, autoscaler: HorizontalPodAutoscaler, state: _AutoscalerState, scale: Document
    ) -> ScaledWorkload:
        """Returns the target and its pods.

        Raises EvaluationFailed if its selector is invalid, or matches another autoscaler's pods.
        """
        status = scale.get("status", {})
        namespace = autoscaler.metadata.namespace
        selector_text = status.get("selector", "")
        if not selector_text:
            message = "the HPA target's scale is missing a selector"
            finding = AutoscalerCondition("ScalingActive", False, "InvalidSelector", message)
            raise EvaluationFailed("SelectorRequired", "selector is required", finding)
        try:
            selector = parse_label_selector(selector_text)
        except StatusError as error:
            message = f"couldn't convert selector into a corresponding internal selector object: {error.message}"
            finding = AutoscalerCondition("ScalingActive", False, "InvalidSelector", message)
            raise EvaluationFailed("InvalidSelector", message, finding) from error
        state.selector = selector

        pods = self._pods.matching_objects(namespace, selector)
        autoscaler_keys = self._autoscalers_selecting(namespace, pods)
        if len(autoscaler_keys) > 1:
            examples = " ".join(sorted(autoscaler_keys)[:2])
            message = f"pods by selector {selector_text} are controlled by more than one HPA (e.g. [{examples}])"
            finding = AutoscalerCondition("ScalingActive", False, "AmbiguousSelector", message)
            raise EvaluationFailed("AmbiguousSelector", message, finding)

        desired = scale.get("spec", {}).get("replicas", 0)
        return ScaledWorkload(namespace, selector_text, pods, desired=desired, present=status.get("replicas", 0))

    def _autoscalers_selecting(self, namespace: str, pods: Iterable[Pod]) -> list[str]:
        """Returns the keys of the autoscalers whose targets select one of the pods."""
        # Pods with equal labels share one mapping, which has to be matched only once.
        label_sets = {id(pod.metadata.labels): pod.metadata.labels or {} for pod in pods}.values()
        keys = []
        for key, state in self._states.items():
            if key.partition("/")[0] != namespace or not state.selector:
                continue
            if any(map(state.selector.matches, label_sets)):
                keys.append(key)
        return keys

    def _calculator_settings(self, behavior: HorizontalPodAutoscalerBehavior | None) -> ReplicaCalculatorSettings:
        """Returns the rules from the flags, with the tolerances from the autoscaler's own behavior."""
        rules = self._context.config.autoscaling.rules
        up = behavior and behavior.scaleUp and behavior.scaleUp.tolerance
        down = behavior and behavior.scaleDown and behavior.scaleDown.tolerance
        return replace(
            rules,
            up_tolerance=rules.up_tolerance if up is None else float(parse(up)),
            down_tolerance=rules.down_tolerance if down is None else float(parse(down)),
        )

    async def _write_scale(
        self, autoscaler: HorizontalPodAutoscaler, scale: Document, desired: int, reason: str, writes: Writes
    ) -> None:
        """Writes the new size to the target's Scale. Raises EvaluationFailed."""
        event_message = f"New size: {desired}; reason: {reason}"
        for tries_left in reversed(range(_TRIES_MAX)):
            try:
                await self._targets.write_replicas(autoscaler.spec.scaleTargetRef, scale, desired, writes)
                break
            except StatusError as error:
                if error.reason == "Conflict" and tries_left:
                    evaluated_scale = scale
                    scale = await self._read_scale(autoscaler)
                    # Retry only if the size has not been changed by another client.
                    if scale["spec"] == evaluated_scale["spec"]:
                        continue
                message = f"the HPA controller was unable to update the target scale: {error.message}"
                findings = [AutoscalerCondition("AbleToScale", False, "FailedUpdateScale", message)]
                if not desired and error.code >= 500:
                    findings.append(_SCALED_TO_ZERO)  # The write may have been stored, and must not pass for a user's.
                event_message += f"; error: {error.message}"
                raise EvaluationFailed("FailedRescale", event_message, *findings) from error
        self._emit_event(autoscaler, NORMAL, "SuccessfulRescale", event_message)

    def _emit_event(self, autoscaler: HorizontalPodAutoscaler, type_: str, reason: str, message: str) -> None:
        self._context.events.event(autoscaler, type_, reason, message, component=_COMPONENT)

    async def _write_status(
        self, autoscaler: HorizontalPodAutoscaler, outcome: _EvaluationOutcome, writes: Writes
    ) -> None:
        old = autoscaler.status
        now = timestamp(self._context.clock)
        status: Document = {"conditions": _updated_conditions((old and old.conditions) or (), outcome.findings, now)}
        if outcome.current is not None:
            status |= {"currentReplicas": outcome.current, "desiredReplicas": outcome.desired}
            status["observedGeneration"] = autoscaler.metadata.generation or 0
            status["currentMetrics"] = outcome.metrics or None
        if outcome.is_scaled:
            status["lastScaleTime"] = now
        before = msgspec.to_builtins(old) if old else {}
        if all(before.get(name) == value for name, value in status.items()):
            return
        meta = autoscaler.metadata
        patch = {"metadata": {"uid": meta.uid}, "status": status}
        await writes.patch(HORIZONTALPODAUTOSCALERS, meta.name, patch, namespace=meta.namespace, subresource="status")


def _updated_conditions(
    old: Sequence[HorizontalPodAutoscalerCondition], findings: Iterable[AutoscalerCondition], now: str
) -> list[Document]:
    """Returns the autoscaler's conditions with `findings` applied.

    Of two findings of the same type, the later applies.
    """
    conditions: list[Document] = [msgspec.to_builtins(condition) for condition in old]
    for finding in findings:
        status = "True" if finding.status else "False"
        condition = {"type": finding.type, "status": status, "reason": finding.reason, "message": finding.message}
        set_condition(conditions, condition, now)
    return conditions
