"""The work of the controllers for a pod does not grow with other objects, or with the size of its workload."""

import asyncio
import math
import random

import pytest

from minik8s.client.client import Client
from minik8s.control.controllers import ALL
from minik8s.control.controllers.manager import make_manager
from minik8s.control.controllers.network.endpointslice import EndpointSliceController
from minik8s.control.controllers.shared.context import Config
from tests.bench.large_deployment import PlainApi, Pods, node
from tests.bench.scheduler import ZONE
from tests.control.apiserver.harness import running
from tests.helpers.calls import counted_calls
from tests.helpers.clocks import LoopClock
from tests.sim.store.virtual_loop import run


def spec_of(resource, app):
    labels = {"app": app}
    if resource == "services":
        return {"selector": labels, "clusterIP": "10.96.0.9", "ports": [{"port": 80}]}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c"}]}}
    return {"selector": {"matchLabels": labels}, "template": template, "replicas": 0, "minAvailable": 1}


def meta(name, app=""):
    return {"name": name, "namespace": "default", "labels": {"app": app or name}}


def manager_of(api, controllers):
    config, client = Config(leader_elect=False, node_monitor_grace_s=1e6), Client(api, field_manager="test")
    return make_manager(config, client, clock=LoopClock(), rng=random.Random(1), identity="t", controllers=controllers)


async def calls_for(prepare, change, controllers=ALL):
    """The calls of the controllers for a change, after they have dealt with what `prepare` has made."""
    api = PlainApi()
    pods = Pods(api, nodes=1, rate=1e6)
    api.on_pod = pods.for_controllers
    api.put("nodes", node(0))
    prepare(api, pods)
    manager = manager_of(api, controllers)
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


def large_service(count):
    def prepare(api, pods):
        api.put("services", {"metadata": meta("web"), "spec": spec_of("services", "web")})
        for number in range(count):
            pods.create(meta(f"web-{number}", "web"))
            pods.start(f"web-{number}", "n0")

    return prepare


def test_a_changed_pod_of_a_large_service_is_compared_with_few_slices():
    def calls_among(count):
        change = lambda api, pods: pods.delete("web-7")  # noqa: E731
        return run(calls_for(large_service(count), change, [EndpointSliceController]))

    calls_among(300)  # The first run creates decoders.
    assert calls_among(1000) < 1.2 * calls_among(300)


@pytest.mark.long
def test_endpoint_slices_of_a_large_service_stay_correct_under_pod_churn():
    async def main():
        rng, api = random.Random(1), PlainApi()
        pods = Pods(api, nodes=1, rate=1e6)
        api.put("nodes", node(0))
        large_service(330)(api, pods)
        async with running(manager_of(api, [EndpointSliceController]).run()):
            for step in range(12):
                names = list(api.objects["pods"])
                for name in rng.sample(names, len(names) if step == 10 else rng.choice([0, 1, 40])):
                    pods.delete(name)
                for number in range(0 if step == 10 else rng.choice([1, 60])):
                    pods.create(meta(f"web-{step}-{number}", "web"))
                    pods.start(f"web-{step}-{number}", "n0")
                moved = api.read("nodes", "n0")
                zone = moved["metadata"]["labels"][ZONE] = f"z{step // 4}"
                api.put("nodes", moved)
                before = len(api.objects["endpointslices"])
                await asyncio.sleep(5)
                slices = [api.read("endpointslices", name)["endpoints"] for name in api.objects["endpointslices"]]
                endpoints = sorted((each["targetRef"]["name"], each["zone"]) for slice_ in slices for each in slice_)
                assert endpoints == [(name, zone) for name in sorted(api.objects["pods"])]
                assert 0 < len(slices) <= max(before, math.ceil(len(endpoints) / 100))

    run(main())


@pytest.mark.long
def test_cost_of_replacing_a_pod_does_not_grow_with_the_replicaset_size():
    def calls_among(count):
        def prepare(api, pods):
            spec = spec_of("replicasets", "web") | {"replicas": count}
            api.put("replicasets", {"metadata": meta("web"), "spec": spec})

        def change(api, pods):
            pods.delete(next(iter(api.objects["pods"])))

        return run(calls_for(prepare, change))

    calls_among(3)  # The first run creates decoders.
    assert calls_among(300) < 1.2 * calls_among(3)
