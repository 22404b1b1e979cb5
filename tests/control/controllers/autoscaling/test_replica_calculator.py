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
)
from tests.control.controllers.factories import NOW_S, at, pod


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
