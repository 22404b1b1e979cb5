"""Nodes and what runs on them, after any events."""

import random

from minik8s.control.scheduler.pod_info import pod_info
from minik8s.control.scheduler.snapshot import build_snapshot
from tests.control.scheduler.factories import TAINT, decide, decide_on, node, pod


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
