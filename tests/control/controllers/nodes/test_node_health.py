"""What a node's silence means, by table."""

import msgspec
import pytest
from lightkube.models.core_v1 import NodeCondition

from minik8s.api.core_v1 import Taint, Toleration
from minik8s.control.controllers.nodes import node_health
from tests.control.controllers.factories import NOW_S, at, node, pod

UNREACHABLE = "node.kubernetes.io/unreachable"
NOT_READY = "node.kubernetes.io/not-ready"


@pytest.mark.parametrize(
    ("ready", "evict", "expected"),
    [
        ("True", True, set()),
        ("False", True, {(NOT_READY, "NoSchedule"), (NOT_READY, "NoExecute")}),
        ("Unknown", True, {(UNREACHABLE, "NoSchedule"), (UNREACHABLE, "NoExecute")}),
        ("Unknown", False, {(UNREACHABLE, "NoSchedule")}),
        ("", True, {(NOT_READY, "NoSchedule"), (NOT_READY, "NoExecute")}),
    ],
)
def test_taints_follow_the_ready_condition(ready, evict, expected):
    found = node_health.desired_taints(node(ready=ready), evict=evict, now_s=NOW_S) or []
    assert {(one["key"], one["effect"]) for one in found} == expected
    assert all(one["timeAdded"] == at(0) for one in found)


def test_stale_not_ready_taint_is_removed_and_user_taints_are_kept():
    mine = {"key": NOT_READY, "effect": "NoSchedule"}
    theirs = {"key": "team", "value": "a", "effect": "NoSchedule"}
    assert node_health.desired_taints(node(taints=[theirs]), evict=True, now_s=NOW_S) is None
    assert node_health.desired_taints(node(taints=[mine, theirs]), evict=True, now_s=NOW_S) == [theirs]


def test_a_cordoned_node_is_tainted():
    found = node_health.desired_taints(node(unschedulable=True), evict=True, now_s=NOW_S)
    assert found == [{"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule", "timeAdded": at(0)}]


def test_conditions_of_a_node_without_heartbeats_are_set_to_unknown_once():
    conditions = node_health.unknown_conditions(node(ready="True"), NOW_S)
    assert {one["type"]: one["reason"] for one in conditions} == {
        "Ready": "NodeStatusUnknown",
        "MemoryPressure": "NodeStatusNeverUpdated",
        "DiskPressure": "NodeStatusNeverUpdated",
        "PIDPressure": "NodeStatusNeverUpdated",
    }
    silent = node()
    silent.status.conditions = msgspec.convert(conditions, list[NodeCondition])
    assert node_health.unknown_conditions(silent, NOW_S) == []


def test_network_unavailable_condition_adds_a_no_schedule_taint():
    alone = node()
    alone.status.conditions.append(NodeCondition(type="NetworkUnavailable", status="True"))
    [found] = node_health.desired_taints(alone, evict=True, now_s=NOW_S)
    assert (found["key"], found["effect"]) == ("node.kubernetes.io/network-unavailable", "NoSchedule")


def taint(key=UNREACHABLE, effect="NoExecute", added_s=-100.0):
    return msgspec.convert({"key": key, "effect": effect, "timeAdded": at(added_s)}, Taint)


@pytest.mark.parametrize(
    ("tolerations", "taints", "expected"),
    [
        ([], [], None),
        ([], [taint()], 0),
        ([], [taint(effect="NoSchedule")], None),
        ([{"operator": "Exists"}], [taint()], None),
        ([{"key": UNREACHABLE, "operator": "Exists", "tolerationSeconds": 300}], [taint()], 300),
        ([{"key": UNREACHABLE, "operator": "Exists", "tolerationSeconds": -5}], [taint()], 0),
        ([{"operator": "Exists"}, {"key": UNREACHABLE, "operator": "Exists", "tolerationSeconds": 9}], [taint()], None),
        ([{"key": NOT_READY, "operator": "Exists"}], [taint()], 0),
    ],
)
def test_pods_are_evicted_when_their_toleration_expires(tolerations, taints, expected):
    one = pod()
    one.spec.tolerations = [msgspec.convert(each, Toleration) for each in tolerations]
    assert node_health.seconds_until_eviction(one, taints, NOW_S) == expected
