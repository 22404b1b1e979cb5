"""Computes how many replicas a metric requires. Values are in thousandths. Pure."""

from collections.abc import Callable, Mapping, Sequence
from math import ceil, inf

import msgspec

from minik8s.api.compute_resources.resource_lists import add, pod_requests_or_limits
from minik8s.api.conditions import find_condition, is_ready
from minik8s.api.core_v1 import Pod
from minik8s.api.meta_v1 import document_of, is_terminating
from minik8s.api.syntax.quantity import milli_value
from minik8s.control.controllers.shared.context import ReplicaCalculatorSettings
from minik8s.control.controllers.shared.pod_states import phase

REPLICAS_MAX = 2**31 - 1


class MetricUnavailable(Exception):
    """A metric of an autoscaler cannot be read or evaluated. The message is upstream's."""


class PodMetric(msgspec.Struct, frozen=True):
    """The value of a metric for a pod: the average over the `window_s` before `at_s`."""

    value: int
    at_s: float = 0.0
    window_s: float = 60.0


class ReplicaProposal(msgspec.Struct, frozen=True):
    """The number of replicas that a metric requires, and the values for the autoscaler's status."""

    replicas: int
    average: int  # the average of the pods with a value, or of all replicas
    utilization: int | None = None  # in per cent of the pods' requests


def replicas_for_utilization(
    pods: Sequence[Pod],
    metrics: Mapping[str, PodMetric],
    *,
    resource: str,
    container: str,
    target: int,
    current: int,
    rules: ReplicaCalculatorSettings,
    now_s: float,
) -> ReplicaProposal:
    """Computes replicas so that pods, or one `container` of each, use `target` per cent of their requests.

    Raises MetricUnavailable.
    """
    usage = _read_usage(pods, metrics, resource, rules, now_s)
    requests = {pod.metadata.name: pod_resource_request(pod, resource, container) for pod in pods}

    def percentage(values: Mapping[str, int]) -> int:
        names = values.keys() & requests.keys()
        if requested := sum(requests[name] for name in names):
            return 100 * sum(values[name] for name in names) // requested
        raise MetricUnavailable("no metrics returned matched known pods")

    assumed_if_silent = {name: requests[name] * max(100, target) // 100 for name in usage.silent}
    replicas = _cautious_size(usage, assumed_if_silent, lambda values: percentage(values) / target, current, rules)
    return ReplicaProposal(replicas, _mean(usage.measured), percentage(usage.measured))


def replicas_for_average(
    pods: Sequence[Pod],
    metrics: Mapping[str, PodMetric],
    *,
    target: int,
    current: int,
    rules: ReplicaCalculatorSettings,
    now_s: float,
    resource: str = "",
) -> ReplicaProposal:
    """Computes replicas so that the average value of the pods is `target`. Raises MetricUnavailable."""
    usage = _read_usage(pods, metrics, resource, rules, now_s)
    assumed_if_silent = dict.fromkeys(usage.silent, target)
    replicas = _cautious_size(usage, assumed_if_silent, lambda values: _mean(values) / target, current, rules)
    return ReplicaProposal(replicas, _mean(usage.measured))


def replicas_for_value(
    pods: Sequence[Pod], usage: int, *, target: int, current: int, rules: ReplicaCalculatorSettings
) -> ReplicaProposal:
    """Computes replicas so that a single value, which depends on all pods together, is `target`.

    Raises MetricUnavailable.
    """
    ratio = usage / target
    if current and rules.is_within_tolerance(ratio):
        return ReplicaProposal(current, usage)
    if current and not pods:
        raise MetricUnavailable(
            "unable to calculate ready pods: no pods returned by selector while calculating replica count"
        )
    ready = sum(phase(pod) == "Running" and is_ready(pod) for pod in pods) if current else 1
    return ReplicaProposal(_round_up_replicas(ratio * ready), usage)


def replicas_for_value_per_pod(
    usage: int, *, target: int, current: int, rules: ReplicaCalculatorSettings
) -> ReplicaProposal:
    """Computes replicas so that a single value, divided by their number, is `target`."""
    is_near_target = current > 0 and rules.is_within_tolerance(usage / (target * current))
    replicas = current if is_near_target else _round_up_replicas(usage / target)
    average = ceil(usage / max(current, 1))  # Without pods, the status shows the whole load that waits for one.
    return ReplicaProposal(replicas, average)


def pod_resource_request(pod: Pod, resource: str, container: str = "") -> int:
    """Returns the resource request of a pod, or of one of its containers. Raises MetricUnavailable if it has none."""
    name = pod.metadata.name
    pod_level = pod.spec.resources
    if pod_level and pod_level.requests and not container:
        pod_requests = add(pod_requests_or_limits(document_of(pod.spec), "requests"), pod.spec.overhead or {})
        if resource not in pod_requests:
            raise MetricUnavailable(f"missing pod-level request for {resource} in Pod {name}")
        return milli_value(pod_requests[resource])

    sidecars = [init for init in pod.spec.initContainers or () if init.restartPolicy == "Always"]
    specs = [spec for spec in (*pod.spec.containers, *sidecars) if container in ("", spec.name)]
    if not specs:
        raise MetricUnavailable(f"container {container} not found in Pod {name}")

    total = 0
    for spec in specs:
        requests = (spec.resources and spec.resources.requests) or {}
        if resource not in requests:
            raise MetricUnavailable(f"missing request for {resource} in container {spec.name} of Pod {name}")
        total += milli_value(requests[resource])
    return total


def _round_up_replicas(replicas: float) -> int:
    return min(ceil(replicas), REPLICAS_MAX)


class WorkloadUsage(msgspec.Struct, frozen=True):
    """What is known about the load of a workload's pods, by their names."""

    active: set[str]  # neither failed nor terminating
    measured: dict[str, int]  # the trusted samples, also of pods that have just gone
    silent: set[str]  # started, but without any sample


def _read_usage(
    pods: Sequence[Pod], metrics: Mapping[str, PodMetric], resource: str, rules: ReplicaCalculatorSettings, now_s: float
) -> WorkloadUsage:
    if not pods:
        raise MetricUnavailable("no pods returned by selector while calculating replica count")
    usage = usage_of_pods(pods, metrics, resource, rules, now_s)
    if not usage.measured:
        raise MetricUnavailable("did not receive metrics for targeted pods (pods might be unready)")
    return usage


def usage_of_pods(
    pods: Sequence[Pod], metrics: Mapping[str, PodMetric], resource: str, rules: ReplicaCalculatorSettings, now_s: float
) -> WorkloadUsage:
    """Returns which pods count, and which of the samples can be trusted."""
    by_name = {pod.metadata.name: pod for pod in pods}
    active = {name for name, pod in by_name.items() if phase(pod) != "Failed" and not is_terminating(pod)}
    started = {name for name in active if phase(by_name[name]) != "Pending"}

    def is_trusted(name: str, sample: PodMetric) -> bool:
        if name not in started:
            return name not in by_name  # Only the sample of a pod that has just gone counts.
        return resource != "cpu" or sample.at_s - sample.window_s >= _warm_since_s(by_name[name], rules, now_s)

    measured = {name: sample.value for name, sample in metrics.items() if is_trusted(name, sample)}
    return WorkloadUsage(active=active, measured=measured, silent=started - metrics.keys())


def _warm_since_s(pod: Pod, rules: ReplicaCalculatorSettings, now_s: float) -> float:
    """Returns since when a pod's CPU usage shows its load rather than its startup: inf for never, -inf for always."""
    ready = find_condition(pod, "Ready")
    if not (ready and pod.status and pod.status.startTime):
        return inf
    start_s = pod.status.startTime.timestamp()
    change_s = ready.lastTransitionTime.timestamp() if ready.lastTransitionTime else 0.0
    is_mature = now_s - start_s >= rules.cpu_initialization_period_s
    if ready.status != "False":
        return -inf if is_mature else change_s
    was_once_ready = change_s - start_s >= rules.initial_readiness_delay_s
    return -inf if is_mature and was_once_ready else inf


def _cautious_size(
    usage: WorkloadUsage,
    assumed_if_silent: dict[str, int],
    ratio_of: Callable[[Mapping[str, int]], float],
    current: int,
    rules: ReplicaCalculatorSettings,
) -> int:
    """Returns the size that is justified even if each unknown value speaks against the change.

    A workload grows as if the unmeasured pods were idle, and shrinks as if the silent ones had the assumed values.
    """
    trend = ratio_of(usage.measured) - 1
    is_growing = trend > 0
    assumed = dict.fromkeys(usage.active, 0) if is_growing else assumed_if_silent
    values = assumed | usage.measured
    ratio = ratio_of(values)

    is_trend_reversed = trend * (ratio - 1) <= 0
    if is_trend_reversed or rules.is_within_tolerance(ratio):
        return current
    if values == usage.measured:  # Nothing had to be assumed.
        return _round_up_replicas(ratio * len(usage.active & values.keys()))
    size = _round_up_replicas(ratio * len(values))
    return max(size, current) if is_growing else min(size, current)


def _mean(values: Mapping[str, int]) -> int:
    return sum(values.values()) // len(values)
