"""How many replicas metrics ask for: upstream's rules, by table."""

import msgspec
import pytest

from minik8s.control.controllers.autoscaling.replica_calculator import (
    MetricUnavailable,
    PodMetric,
    ReplicaCalculatorSettings,
    pod_resource_request,
    replicas_for_average,
    replicas_for_utilization,
    replicas_for_value,
    replicas_for_value_per_pod,
    usage_of_pods,
)
from tests.control.controllers.factories import NOW_S, at, changed, pod


def worker(name, *, request="100m", started_s=-1000.0, ready=True, ready_s=-900.0, phase="Running", **meta):
    """A pod that requests processors."""
    made = msgspec.to_builtins(pod(name, ready=ready, ready_s=ready_s, phase=phase, **meta))
    made["spec"]["containers"] = [{"name": "c", "resources": {"requests": {"cpu": request}}}]
    made["status"]["startTime"] = at(started_s)
    return msgspec.convert(made, type(pod()))


def measured(**values):
    return {name: PodMetric(value, NOW_S, 10.0) for name, value in values.items()}


THREE = [worker("a"), worker("b"), worker("c")]
BUSY = measured(a=100, b=100, c=100)


@pytest.mark.parametrize(
    ("pods", "metrics", "replicas"),
    [
        (THREE, BUSY, 6),
        (THREE, measured(a=50, b=55, c=54), 3),
        (THREE, measured(a=10, b=10, c=10), 1),
        (THREE, measured(a=0, b=0, c=0), 0),
        # Without a measure, a pod counts as idle against growth and as busy against shrinking.
        (THREE, measured(a=100, b=100), 4),
        (THREE, measured(a=10, b=10), 3),
        (THREE, measured(a=70), 3),
        # One that is not ready yet counts as idle, and only against growth.
        ([*THREE[:2], worker("c", ready=False, started_s=-20)], BUSY, 4),
        ([*THREE[:2], worker("c", ready=False, started_s=-20)], measured(a=10, b=10, c=900), 1),
        ([*THREE[:2], worker("c", phase="Pending")], measured(a=100, b=100), 4),
        # What it used before it was ready is no measure of its work; nor is what it does on its way out.
        ([*THREE[:2], worker("c", started_s=-20, ready_s=-5)], measured(a=50, b=50, c=2000), 3),
        ([*THREE[:2], worker("c", started_s=-20, ready_s=-15)], measured(a=50, b=50, c=200), 6),
        ([*THREE[:2], worker("c", deletionTimestamp=at(0))], measured(a=100, b=100, c=900), 4),
        ([*THREE[:2], worker("c", phase="Failed")], measured(a=100, b=100), 4),
    ],
)
def test_desired_replicas_are_calculated_for_a_50_percent_cpu_target(pods, metrics, replicas):
    rules = {"target": 50, "current": 3, "rules": ReplicaCalculatorSettings(), "now_s": NOW_S}
    assert replicas_for_utilization(pods, metrics, resource="cpu", container="", **rules).replicas == replicas
    # Half of 100m is 50m, so this must come to the same.
    if len(metrics) == 3 or replicas != 3:
        assert replicas_for_average(pods, metrics, resource="cpu", **rules).replicas == replicas


def test_current_average_value_and_utilization_are_returned():
    found = replicas_for_utilization(
        THREE,
        measured(a=20, b=30, c=41),
        resource="cpu",
        container="",
        target=50,
        current=3,
        rules=ReplicaCalculatorSettings(),
        now_s=NOW_S,
    )
    assert (found.average, found.utilization) == (30, 30)


@pytest.mark.parametrize(
    ("pods", "metrics", "text"),
    [
        ([], BUSY, "no pods returned by selector while calculating replica count"),
        (THREE, {}, r"did not receive metrics for targeted pods \(pods might be unready\)"),
        ([pod("a")], BUSY, "missing request for cpu in container c of Pod a"),
    ],
)
def test_calculation_errors_match_upstream(pods, metrics, text):
    with pytest.raises(MetricUnavailable, match=text):
        replicas_for_utilization(
            pods,
            metrics,
            resource="cpu",
            container="",
            target=50,
            current=3,
            rules=ReplicaCalculatorSettings(),
            now_s=NOW_S,
        )


def test_metric_can_target_a_single_container():
    made = msgspec.to_builtins(worker("a"))
    made["spec"]["containers"].append({"name": "side", "resources": {"requests": {"cpu": "1"}}})
    two = msgspec.convert(made, type(pod()))
    assert [pod_resource_request(two, "cpu", name) for name in ("", "c", "side")] == [1100, 100, 1000]
    with pytest.raises(MetricUnavailable, match="container other not found in Pod a"):
        pod_resource_request(two, "cpu", "other")


@pytest.mark.parametrize(
    ("usage", "current", "value", "share"),
    [(1000, 3, 3, 10), (2000, 3, 6, 20), (105, 1, 1, 1), (0, 3, 0, 0), (3000, 0, 3, 30), (290, 3, 1, 3)],
)
def test_desired_replicas_are_calculated_for_value_and_average_value_targets(usage, current, value, share):
    """As a value of 1000 that they bring about together, or 100 for each."""
    assert (
        replicas_for_value(THREE, usage, target=1000, current=current, rules=ReplicaCalculatorSettings()).replicas
        == value
    )
    assert (
        replicas_for_value_per_pod(usage, target=100, current=current, rules=ReplicaCalculatorSettings()).replicas
        == share
    )


@pytest.mark.parametrize(
    ("one", "trusted"),
    [
        (worker("a"), {"cpu", "memory"}),
        (worker("a", ready=False), {"cpu", "memory"}),
        (worker("a", ready_s=-1), {"cpu", "memory"}),
        (worker("a", ready=False, ready_s=-990), {"memory"}),
        (worker("a", ready=False, started_s=-200, ready_s=-100), {"memory"}),
        (worker("a", started_s=-200, ready_s=-1), {"memory"}),
        (changed(worker("a"), status={"startTime": None}), {"memory"}),
        (changed(worker("a"), status={"conditions": None}), {"memory"}),
        (worker("a", phase="Pending"), set()),
        (worker("a", phase="Failed"), set()),
        (worker("a", deletionTimestamp=at(0)), set()),
    ],
)
def test_samples_count_while_a_pod_runs_and_those_of_cpu_only_after_its_startup(one, trusted):
    for resource in ("cpu", "memory"):
        usage = usage_of_pods([one], measured(a=1), resource, ReplicaCalculatorSettings(), NOW_S)
        assert bool(usage.measured) == (resource in trusted)


@pytest.mark.parametrize(
    ("usage", "target", "current", "by_utilization", "by_average"),
    [(10, 50, 9, 5, 3), (10, 200, 9, 3, 3), (10, 50, 2, 2, 2), (100, 50, 20, 20, 20), (56, 50, 12, 12, 12)],
)
def test_pods_without_a_sample_dampen_a_change_and_never_reverse_it(usage, target, current, by_utilization, by_average):
    pods = [*THREE, worker("d"), worker("e"), worker("f"), worker("g")]
    metrics = measured(a=usage, b=usage, c=usage, d=usage, e=usage)
    rules = {"target": target, "current": current, "rules": ReplicaCalculatorSettings(), "now_s": NOW_S}
    assert replicas_for_utilization(pods, metrics, resource="cpu", container="", **rules).replicas == by_utilization
    assert replicas_for_average(pods, metrics, **rules).replicas == by_average


ONE_CPU = {"resources": {"requests": {"cpu": "1"}}}
SIDECAR = {"initContainers": [{"name": "i", "restartPolicy": "Always"} | ONE_CPU]}


@pytest.mark.parametrize(
    ("spec", "container", "expected"),
    [
        ({"initContainers": [{"name": "i"} | ONE_CPU]}, "", 100),
        (SIDECAR, "", 1100),
        (SIDECAR, "i", 1000),
        (ONE_CPU, "", 1000),
        (ONE_CPU, "c", 100),
        ({"resources": {"limits": {"cpu": "1"}}}, "", 100),
        ({"resources": {"requests": {"memory": "1Gi"}}}, "", 100),
        (ONE_CPU | {"overhead": {"cpu": "50m"}}, "", 1050),
    ],
)
def test_request_is_that_of_the_pod_or_else_of_its_containers_and_sidecars(spec, container, expected):
    assert pod_resource_request(changed(worker("a"), spec=spec), "cpu", container) == expected


@pytest.mark.parametrize("state", [{"ready": False}, {"phase": "Pending"}, {"phase": "Failed"}])
def test_value_target_counts_only_running_and_ready_pods(state):
    pods = [*THREE, worker("d", **state)]
    assert replicas_for_value(pods, 2, target=1, current=4, rules=ReplicaCalculatorSettings()).replicas == 6
