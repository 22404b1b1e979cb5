"""Nodes and what runs on them, after any events."""

import random

import msgspec
import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Namespace
from minik8s.control.scheduler.node_value_cache import WrappingNodeRange, cached_node_values
from minik8s.control.scheduler.pod_info import EXPECTED, pod_info
from minik8s.control.scheduler.snapshot import build_snapshot
from tests.control.scheduler.factories import TAINT, decide, decide_on, namespace, node, pod
from tests.factories import make_node


def test_assumed_pod_uses_node_resources_until_it_is_confirmed_or_forgotten():
    snapshot = build_snapshot([node(cpu="2")])
    info = pod_info(pod("a", cpu="1"))
    [found] = snapshot.nodes()
    snapshot.assume(info, "n1")
    assert found.requested["cpu"] == 1000 and snapshot.is_assumed("a")
    snapshot.set_pod(pod("a", cpu="1", on="n1"))
    snapshot.unassume("a")
    assert found.requested["cpu"] == 1000, "seen bound: no assumption any more"
    snapshot.delete_pod("a")
    assert found.requested["cpu"] == 0
    snapshot.assume(info, "n1")
    snapshot.unassume("a")
    assert found.requested["cpu"] == 0 and not snapshot.is_assumed("a")


def test_requested_resources_per_node_stay_correct_after_random_pod_events():
    rng = random.Random(7)
    snapshot = build_snapshot([node("a"), node("b")])
    truth = {}
    for _ in range(500):
        name = f"p{rng.randrange(8)}"
        match rng.randrange(4):
            case 0 | 1:
                place = truth.get(name, (rng.choice("ab"), 0))[0]
                truth[name] = (place, rng.randint(1, 4))
                snapshot.set_pod(pod(name, cpu=str(truth[name][1]), on=place))
            case 2:
                truth.pop(name, None)
                snapshot.delete_pod(name)
            case 3 if name in truth:
                del truth[name]
                snapshot.set_pod(pod(name, on="a", phase="Failed"))
        for info in snapshot.nodes():
            assert info.requested.get("cpu", 0) == 1000 * sum(
                cpu for place, cpu in truth.values() if place == info.name
            )


def test_cached_node_results_are_never_stale():
    rng = random.Random(5)
    asked = [pod(cpu="1"), pod(cpu="2", nodeSelector={"disk": "ssd"}), pod(port=80), pod(cpu="1", labels={"a": "b"})]
    nodes, running, kept = {}, {}, build_snapshot([])
    for step in range(300):
        name = rng.choice("abcde")
        match rng.randrange(5):
            case 0:
                more = {"taints": [TAINT]} if rng.random() < 0.3 else {}
                nodes[name] = node(name, cpu=str(rng.randint(1, 6)), labels=rng.choice([{}, {"disk": "ssd"}]), **more)
                kept.set_node(nodes[name])
            case 1 if name in nodes:
                del nodes[name]
                kept.delete_node(name)
            case 2 | 3:
                one = pod(f"p{rng.randrange(9)}", cpu=str(rng.randint(1, 2)), on=name, port=rng.choice([0, 80]))
                running[one.metadata.name] = one
                kept.set_pod(one)
            case 4 if running:
                kept.delete_pod(running.pop(rng.choice(list(running))).metadata.uid)
        for one in asked:
            found, fresh = decide_on(kept, one, step), decide(one, list(nodes.values()), running.values(), step)
            assert found.reasons == fresh.reasons and bool(found.node) == bool(fresh.node)


def test_node_is_as_before_when_its_nominated_pod_has_moved_on():
    snapshot = build_snapshot([node(), node("n2")], [pod("stays", "1", "1Gi", on="n1")])
    before = build_snapshot([node()], [snapshot.find_pod("stays").pod]).node("n1")
    expected = replace(pod_info(pod(cpu="1")), presence=EXPECTED)
    snapshot.place_pod(expected, "n1")
    assert (snapshot.node("n1").nominated, snapshot.node("n1").scored["cpu"]) == ({"p": expected}, 2000)
    snapshot.place_pod(expected, "n2")
    for field in ("pods", "nominated", "requested", "scored"):
        assert getattr(snapshot.node("n1"), field) == getattr(before, field)


def test_deleted_node_is_kept_only_for_its_pods_and_belongs_to_no_domain():
    snapshot = build_snapshot([node(name, labels={"zone": "z"}) for name in "abc"], [pod(on="a")])
    assert snapshot.count_by_domain("zone", {"a": 1, "b": 2}) == {"z": 3}
    snapshot.delete_node("a")
    snapshot.delete_node("c")
    assert [snapshot.find_node(name) for name in "abc"] == [None, snapshot.node("b"), None]
    assert snapshot.count_by_domain("zone", {"a": 1, "b": 2}) == {"z": 2}
    assert list(snapshot.node("a").pods) == ["p"]
    snapshot.delete_pod("p")
    for name in "ac":
        with pytest.raises(KeyError):
            snapshot.node(name)


def test_unassume_all_removes_assumed_pods_and_keeps_bound_ones():
    snapshot = build_snapshot([node()], [pod("bound", on="n1"), pod("pending")])
    snapshot.assume(pod_info(pod("assumed")), "n1")
    names = ("bound", "pending", "assumed")
    assert [snapshot.assumed_node(name) for name in names] == ["", "", "n1"]
    snapshot.unassume_all()
    assert [name for name in names if snapshot.find_pod(name)] == ["bound"]


def test_snapshot_has_the_latest_state_of_a_pod():
    started = pod(on="n1", phase="Running")
    assert build_snapshot([node()], [pod(on="n1"), started]).find_pod("p").pod == started


def test_next_cycle_sees_each_change_of_a_node_and_its_pods():
    snapshot, asked = build_snapshot([node()]), pod(cpu="3")
    assert decide_on(snapshot, asked).node == "n1"
    snapshot.set_pod(pod("other", "2", on="n1"))
    assert decide_on(snapshot, asked).node == ""
    snapshot.delete_pod("other")
    assert decide_on(snapshot, asked).node == "n1"
    snapshot.set_node(node(cpu="2"))
    assert decide_on(snapshot, asked).node == ""


def test_cycle_that_holds_an_old_list_of_nodes_gets_no_stale_values():
    snapshot = build_snapshot([node()])
    held = WrappingNodeRange(snapshot.nodes(), 0, 1)
    assert cached_node_values(held, "pods", lambda info: len(info.pods)) == [0]
    snapshot.set_node(node("n2"))
    snapshot.set_pod(pod(on="n1"))
    assert cached_node_values(held, "pods", lambda info: len(info.pods)) == [1]


def test_new_taint_takes_a_zone_out_of_the_spreading_that_honors_taints():
    web = {"app": "web"}
    spread = {"topologyKey": "zone", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", "nodeTaintsPolicy": "Honor"}
    asked = pod(labels=web, topologySpreadConstraints=[spread | {"labelSelector": {"matchLabels": web}}])
    snapshot = build_snapshot([node(name, labels={"zone": name}) for name in "ab"], [pod("old", on="a", labels=web)])
    assert decide_on(snapshot, asked).node == "b"
    snapshot.set_node(node("b", labels={"zone": "b"}, taints=[TAINT]))
    assert decide_on(snapshot, asked).node == "a"


@pytest.mark.parametrize(
    ("allocatable", "capacity", "expected"),
    [({"cpu": "1"}, {"cpu": "2"}, {"cpu": 1000}), (None, {"cpu": "2"}, {"cpu": 2000}), (None, None, {})],
)
def test_capacity_counts_only_for_a_node_without_allocatable_resources(allocatable, capacity, expected):
    snapshot = build_snapshot([make_node("n1", status={"allocatable": allocatable, "capacity": capacity})])
    assert snapshot.node("n1").allocatable == expected


def test_objects_without_labels_have_empty_ones():
    namespaces = [namespace("a", team="a"), msgspec.convert({"metadata": {"name": "b"}}, Namespace)]
    snapshot = build_snapshot([make_node("n1", metadata={"labels": None})], namespaces=namespaces)
    assert (snapshot.node("n1").labels, snapshot.namespaces) == ({}, {"a": {"team": "a"}, "b": {}})


def test_images_of_a_deleted_node_no_longer_count():
    images = [{"names": ["large:1"], "sizeBytes": 2**32}]
    snapshot = build_snapshot([make_node("a", status={"images": images}), node("b")])
    assert snapshot.images.node_scores(("large:1",), 1) == {"a": 100}
    snapshot.delete_node("a")
    assert snapshot.images.node_scores(("large:1",), 1) == {}


def test_node_is_preferred_again_when_its_pod_has_left():
    snapshot = build_snapshot([node("a"), node("b")], [pod("large", "3", on="a"), pod("small", "1", on="b")])
    assert decide_on(snapshot, pod()).node == "b"
    snapshot.delete_pod("large")
    assert decide_on(snapshot, pod()).node == "a"
