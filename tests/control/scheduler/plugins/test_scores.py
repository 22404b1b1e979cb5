"""What nodes are given, in upstream's numbers, and which of them is taken for it."""

import pytest

from minik8s.control.scheduler.scheduling_cycle import normalize_min_max, normalize_reversed, normalize_to_highest
from tests.control.scheduler.factories import decide, node, pod


@pytest.mark.parametrize(
    ("scale", "measured", "scores"),
    [
        (normalize_to_highest, [20, 0, 80], [25, 0, 100]),
        (normalize_to_highest, [0, 0], [0, 0]),
        (normalize_reversed, [0, 1, 3], [100, 67, 0]),
        (normalize_reversed, [0, 0], [100, 100]),
        (normalize_min_max, [-100, -71, 0], [0, 28, 100]),
        (normalize_min_max, [5, 5], [0, 0]),
    ],
)
def test_scores_are_normalized_across_nodes(scale, measured, scores):
    assert scale(measured) == scores


SPOT = {"key": "spot", "value": "true", "effect": "PreferNoSchedule"}


def preferring(**weights):
    """Preferred node affinity: value of the label disk → weight."""
    terms = [
        {"weight": weight, "preference": {"matchExpressions": [{"key": "disk", "operator": "In", "values": [value]}]}}
        for value, weight in weights.items()
    ]
    return {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}


@pytest.mark.parametrize(
    ("asked", "nodes", "running", "expected"),
    [
        (
            pod(cpu="100m", memory="100Mi", affinity=preferring(nvme=80, ssd=20)),
            [node("ssd", labels={"disk": "ssd"}), node("hdd", labels={"disk": "hdd"})],
            [pod("x", cpu="2400m", memory="4800Mi", on="ssd")],
            "ssd",
        ),
        (
            pod(cpu="100m", memory="100Mi"),
            [node("spot", taints=[SPOT]), node("plain")],
            [pod("x", cpu="2400m", memory="4800Mi", on="plain")],
            "plain",
        ),
        (
            pod(),
            [node("half"), node("uneven")],
            [pod("x", cpu="2", memory="4Gi", on="half"), pod("y", memory="7200Mi", on="uneven")],
            "uneven",
        ),
    ],
    ids=["the best there is of what is preferred", "unwelcoming taints", "balance is nothing to who asks for nothing"],
)
def test_scheduling_preferences_of_a_pod_outweigh_free_node_resources(asked, nodes, running, expected):
    assert {decide(asked, nodes, running, seed).node for seed in range(5)} == {expected}
