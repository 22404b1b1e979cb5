"""Counts by topology domain that are kept between cycles equal those of a new snapshot, and save the cycles work."""

import random

from minik8s.control.scheduler.node_value_cache import WrappingNodeRange
from minik8s.control.scheduler.plugins import podtopologyspread
from minik8s.control.scheduler.pod_info import pod_info
from minik8s.control.scheduler.snapshot import build_snapshot
from tests.control.scheduler.factories import decide_on, node, pod
from tests.control.scheduler.spread_counts import weighted_pod_counts
from tests.helpers.calls import counted_calls

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
WEB = {"app": "web"}
OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "w", "uid": "w", "controller": True}
OWNED = {"ownerReferences": [OWNER]}


def spread(key, when):
    constraint = {"topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": when, "labelSelector": {"matchLabels": WEB}}
    return pod_info(pod(labels=WEB, topologySpreadConstraints=[constraint]))


WAITING = [
    pod_info(pod(labels=WEB, meta=OWNED)),
    pod_info(pod(labels=WEB, meta=OWNED, nodeSelector={ZONE: "z0"})),
    *(spread(key, when) for key in (HOST, ZONE) for when in ("DoNotSchedule", "ScheduleAnyway")),
]


def results(snapshot, nodes):
    for info in WAITING:
        allows = podtopologyspread.prepare_filter(info, snapshot)
        yield allows and [allows(info, each) for each in nodes]
        yield weighted_pod_counts(info, snapshot, nodes)


def test_cached_topology_domain_counts_equal_a_fresh_snapshot_after_random_changes():
    rng, snapshot, nodes, pods = random.Random(1), build_snapshot([]), {}, {}
    for _ in range(300):
        name, host, chance = f"p{rng.randrange(12)}", f"n{rng.randrange(5)}", rng.random()
        if chance < 0.12:
            nodes[host] = node(host, labels={HOST: host, ZONE: f"z{rng.randrange(3)}"})
            snapshot.set_node(nodes[host])
        elif chance < 0.16 and nodes.pop(host, None):
            snapshot.delete_node(host)
        elif chance < 0.35 and pods.pop(name, None):
            snapshot.delete_pod(name)
        else:
            meta = rng.choice([{}, OWNED, OWNED | {"deletionTimestamp": "2026-01-01T00:00:00Z"}])
            pods[name] = pod(name, on=host, labels=rng.choice([WEB, {}]), meta=meta)
            snapshot.set_pod(pods[name])
        fresh = build_snapshot(nodes.values(), pods.values())
        count = len(snapshot.nodes())
        compared = WrappingNodeRange(snapshot.nodes(), rng.randrange(count or 1), count)
        assert list(results(snapshot, compared)) == list(results(fresh, list(compared)))


def test_cycle_cost_does_not_grow_with_the_number_of_unscored_nodes():
    def calls_with(count):
        nodes = [node(f"n{number}", labels={HOST: f"n{number}", ZONE: f"z{number % 3}"}) for number in range(count)]
        snapshot = build_snapshot(nodes, [pod(f"p{n}", on=f"n{n}", labels=WEB, meta=OWNED) for n in range(count)])
        list(results(snapshot, snapshot.nodes()[:5]))
        with counted_calls() as calls:
            snapshot.set_pod(pod("next", on="n0", labels=WEB, meta=OWNED))
            list(results(snapshot, snapshot.nodes()[:5]))
        return calls.count

    assert calls_with(300) == calls_with(6)


def test_a_cycle_computes_results_only_for_the_node_that_has_changed():
    def calls_with(count):
        nodes = [node(f"n{number}", labels={HOST: f"n{number}", ZONE: f"z{number % 3}"}) for number in range(count)]
        snapshot, waiting = build_snapshot(nodes), pod(cpu="3", labels=WEB, meta=OWNED)
        first = decide_on(snapshot, waiting).node
        snapshot.set_pod(pod("first", on=first, labels=WEB, meta=OWNED))
        with counted_calls() as calls:
            assert decide_on(snapshot, waiting).node != first
        return calls.count

    assert calls_with(100) < 1.1 * calls_with(10)
