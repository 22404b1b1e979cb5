"""Disruption budgets: what they come to."""

import msgspec
import pytest

from minik8s.api.policy_v1 import PodDisruptionBudget
from minik8s.control.controllers.workloads.disruption import WorkloadScaleUnknown, compute_budget_counts
from tests.control.controllers.factories import NOW_S, at, pod


def budget(disrupted=None, **spec):
    return msgspec.convert(
        {
            "metadata": {"name": "b", "namespace": "d"},
            "spec": {"selector": {"matchLabels": {"app": "web"}}} | spec,
            "status": {
                "currentHealthy": 0,
                "desiredHealthy": 0,
                "disruptionsAllowed": 0,
                "expectedPods": 0,
                "disruptedPods": disrupted or {},
            },
        },
        PodDisruptionBudget,
    )


def pods(ready, unready=0, owner="web"):
    return [pod(f"r{number}", owner=owner) for number in range(ready)] + [
        pod(f"u{number}", ready=False, owner=owner) for number in range(unready)
    ]


def scale(sizes):
    return lambda owner, namespace: (owner.uid, sizes[owner.uid]) if owner.uid in sizes else None


@pytest.mark.parametrize(
    ("spec", "found", "sizes", "expected", "desired", "healthy", "allowed"),
    [
        ({"minAvailable": 2}, pods(3), {}, 3, 2, 3, 1),
        ({"minAvailable": 2}, pods(1, 2), {}, 3, 2, 1, 0),
        ({"minAvailable": 2}, [], {}, 0, 2, 0, 0),
        ({"minAvailable": "50%"}, pods(3), {"web": 5}, 5, 3, 3, 0),
        ({"maxUnavailable": 1}, pods(3), {"web": 3}, 3, 2, 3, 1),
        ({"maxUnavailable": "34%"}, pods(3), {"web": 3}, 3, 1, 3, 2),
        ({"maxUnavailable": 5}, pods(3), {"web": 3}, 3, 0, 3, 3),
        # Sets of several sizes add up; pods of nobody are not expected by anybody.
        ({"maxUnavailable": 1}, pods(2) + pods(1, owner="b") + pods(1, owner=""), {"web": 2, "b": 4}, 6, 5, 4, 0),
        ({}, pods(2), {}, 0, 0, 2, 0),
    ],
)
def test_budget_status_is_calculated(spec, found, sizes, expected, desired, healthy, allowed):
    named = [
        msgspec.structs.replace(one, metadata=msgspec.structs.replace(one.metadata, name=f"p{number}"))
        for number, one in enumerate(found)
    ]
    result = compute_budget_counts(budget(**spec), named, scale(sizes), now_s=NOW_S)
    assert (result.expected, result.desired, result.healthy, result.disruptions_allowed) == (
        expected,
        desired,
        healthy,
        allowed,
    )


def test_percentage_without_a_known_scale_is_an_error():
    with pytest.raises(WorkloadScaleUnknown, match='found no controllers for pod "r0"'):
        compute_budget_counts(budget(maxUnavailable=1), pods(1), scale({}), now_s=NOW_S)


def test_disrupted_pod_is_unhealthy_until_its_eviction_times_out():
    given = budget({"r0": at(-60), "r1": at(-130), "gone": at(-1)}, minAvailable=1)
    found = compute_budget_counts(given, pods(3), scale({}), now_s=NOW_S)
    assert (found.healthy, found.disruptions_allowed, set(found.disrupted), found.again_s) == (2, 1, {"r0"}, 60)


def test_terminating_pod_is_not_healthy():
    leaving = [*pods(2), pod("l", owner="web", deletionTimestamp=at(30))]
    assert compute_budget_counts(budget(minAvailable=1), leaving, scale({}), now_s=NOW_S).healthy == 2
