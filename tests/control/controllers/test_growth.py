"""The work of the controllers for a pod does not grow with other objects, or with the size of its workload."""

import asyncio
import random

import pytest

from minik8s.client.client import Client
from minik8s.control.controllers.manager import make_manager
from minik8s.control.controllers.shared.context import Config
from minik8s.kit.time.clock import LoopClock
from tests.bench.large_deployment import PlainApi, Pods, node
from tests.calls import counted_calls
from tests.control.apiserver.harness import running
from tests.sim.store.virtual_loop import run


def spec_of(resource, app):
    labels = {"app": app}
    if resource == "services":
        return {"selector": labels, "clusterIP": "10.96.0.9", "ports": [{"port": 80}]}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c"}]}}
    return {"selector": {"matchLabels": labels}, "template": template, "replicas": 0, "minAvailable": 1}


def meta(name, app=""):
    return {"name": name, "namespace": "default", "labels": {"app": app or name}}


async def calls_for(prepare, change):
    """The calls of all controllers for a change, after they have dealt with what `prepare` has made."""
    api = PlainApi()
    pods = Pods(api, nodes=1, rate=1e6)
    api.on_pod = pods.for_controllers
    api.put("nodes", node(0))
    prepare(api, pods)
    config = Config(leader_elect=False, node_monitor_grace_s=1e6)
    client = Client(api, field_manager="test")
    manager = make_manager(config, client, clock=LoopClock(), rng=random.Random(1), identity="test")
    async with running(manager.run()):
        await asyncio.sleep(5)
        with counted_calls() as calls:
            change(api, pods)
            await asyncio.sleep(5)
    assert not any(loop.faults for loop in manager.loops)
    return calls.count


def test_new_workloads_do_not_look_at_other_pods_of_their_namespace():
    def calls_beside(count):
        def prepare(api, pods):
            for number in range(count):
                pods.create(meta(f"other-{number}"))

        def change(api, pods):
            for resource in ("replicasets", "statefulsets", "daemonsets", "services", "poddisruptionbudgets"):
                api.put(resource, {"metadata": meta(resource), "spec": spec_of(resource, resource)})

        return run(calls_for(prepare, change))

    calls_beside(1)  # The first run creates decoders.
    assert calls_beside(300) < 1.05 * calls_beside(1)


@pytest.mark.parametrize("resource", ["replicasets", "services", "poddisruptionbudgets"])
def test_a_new_pod_is_not_compared_with_all_selectors_of_its_namespace(resource):
    def calls_beside(count):
        def prepare(api, pods):
            for number in range(count):
                api.put(resource, {"metadata": meta(f"other-{number}"), "spec": spec_of(resource, f"other-{number}")})

        return run(calls_for(prepare, lambda api, pods: pods.create(meta("web"))))

    calls_beside(1)  # The first run creates decoders.
    assert calls_beside(60) < 1.05 * calls_beside(1)


def test_a_replicaset_replaces_a_pod_without_looking_at_the_others():
    def calls_among(count):
        def prepare(api, pods):
            spec = spec_of("replicasets", "web") | {"replicas": count}
            api.put("replicasets", {"metadata": meta("web"), "spec": spec})

        def change(api, pods):
            pods.delete(next(iter(api.objects["pods"])))

        return run(calls_for(prepare, change))

    calls_among(3)  # The first run creates decoders.
    assert calls_among(300) < 1.2 * calls_among(3)
