"""The addresses of a Service follow its pods one by one, and equal those collected anew."""

import asyncio
import random

import msgspec
import pytest

from minik8s.api.core_v1 import ENDPOINTS, PODS, SERVICES, ContainerPort
from minik8s.client.client import Client
from minik8s.control.controllers.network import endpoint_subsets
from minik8s.control.controllers.network.endpoint_subsets import ServiceAddresses
from minik8s.control.controllers.network.endpoints import EndpointsController
from minik8s.control.controllers.network.service_selectors import selects_pod
from tests.control.apiserver.harness import ADMIN, local_api
from tests.control.controllers.factories import at, pod, service
from tests.control.controllers.network.whole_subsets import subsets_of, truncate_addresses
from tests.control.controllers.running import Recorder, controllers
from tests.helpers.clocks import LoopClock
from tests.helpers.large_clusters import paths_of_large_clusters
from tests.sim.store.virtual_loop import run

PORTS = [{"name": name, "port": 80 + number, "targetPort": name} for number, name in enumerate("xyz")]


def random_pod(rng, name):
    meta = {"deletionTimestamp": at(0)} if rng.random() < 0.1 else {}
    made = pod(name, ip=rng.choice(["", *(f"10.0.0.{n}" for n in range(12))]), ready=rng.random() < 0.6, **meta)
    made.spec.containers[0].ports = [
        ContainerPort(containerPort=rng.choice([1, 1, 1, 2]), name=port) for port in rng.choice(["", "xy", "xyz"])
    ]
    return made


@pytest.mark.parametrize("seed", range(10))
def test_changed_addresses_equal_those_collected_anew(seed, monkeypatch):
    monkeypatch.setattr(endpoint_subsets, "ADDRESSES_MAX", 4 + seed)
    rng, pods = random.Random(seed), {}
    web = service(ports=PORTS if seed % 5 else [], publishNotReadyAddresses=seed % 3 == 0)
    addresses = ServiceAddresses(web)
    for _ in range(200):
        name = f"p{rng.randrange(15)}"
        if rng.random() < 0.3:
            pods.pop(name, None)
            addresses.remove(name)
        else:
            pods[name] = random_pod(rng, name)
            addresses.add(pods[name])
        anew = subsets_of(web, rng.sample(list(pods.values()), len(pods)))
        assert addresses.subsets() == (anew, truncate_addresses(anew))


async def create_ready_pod(client, name, app, ip):
    document = {"metadata": {"name": name, "labels": {"app": app}}}
    await client.create(PODS, document | {"spec": {"containers": [{"name": "c", "image": "i"}]}}, namespace="default")
    status = {"podIP": ip, "conditions": [{"type": "Ready", "status": "True"}]}
    await client.patch(PODS, name, {"status": status}, namespace="default", subresource="status")


@pytest.mark.parametrize("seed", range(3))
def test_endpoints_follow_random_changes_of_pods_and_of_the_selector(seed):
    async def main():
        rng, clock, names = random.Random(seed), LoopClock(), set()
        async with local_api(clock=clock) as api, controllers(Recorder(api), EndpointsController, clock=clock):
            client = Client(api.as_user(ADMIN), field_manager="test")
            spec = {"selector": {"app": "a"}, "ports": [{"port": 80}]}
            web = await client.create(SERVICES, {"metadata": {"name": "web"}, "spec": spec}, namespace="default")
            for step in range(100):
                name, labels, kind = f"p{rng.randrange(12)}", {"app": rng.choice("aab")}, rng.random()
                if kind < 0.1:
                    web = await client.patch(SERVICES, "web", {"spec": {"selector": labels}}, namespace="default")
                elif name not in names:
                    await create_ready_pod(client, name, labels["app"], f"10.0.0.{step}")
                    names.add(name)
                elif kind < 0.4:
                    await client.delete(PODS, name, namespace="default")
                    names.remove(name)
                else:
                    await client.patch(PODS, name, {"metadata": {"labels": labels}}, namespace="default")
                if step % 4 == 3:
                    await asyncio.sleep(1)
                    pods = [each for each in (await client.list(PODS)).items if selects_pod(web, each)]
                    written = await client.get(ENDPOINTS, "web", namespace="default")
                    assert msgspec.to_builtins(written.subsets or []) == subsets_of(web, pods)

    with paths_of_large_clusters():
        run(main())


def test_new_pod_of_a_large_service_is_the_only_one_that_is_looked_at(monkeypatch):
    looked_at, endpoint_of = [], endpoint_subsets.endpoint_of

    def note(service, pod, family):
        looked_at.append(pod.metadata.name)
        return endpoint_of(service, pod, family)

    async def main():
        clock = LoopClock()
        async with local_api(clock=clock) as api, controllers(Recorder(api), EndpointsController, clock=clock):
            client = Client(api.as_user(ADMIN), field_manager="test")
            for number in range(10):
                await create_ready_pod(client, f"p{number}", "a", f"10.0.1.{number}")
            spec = {"selector": {"app": "a"}, "ports": [{"port": 80}]}
            await client.create(SERVICES, {"metadata": {"name": "web"}, "spec": spec}, namespace="default")
            await asyncio.sleep(1)
            monkeypatch.setattr(endpoint_subsets, "endpoint_of", note)
            await create_ready_pod(client, "new", "a", "10.0.0.1")
            await asyncio.sleep(1)
            (subset,) = (await client.get(ENDPOINTS, "web", namespace="default")).subsets
            assert [address.targetRef.name for address in subset.addresses] == ["new", "p0", "p1"]
            assert set(looked_at) == {"new"}

    monkeypatch.setattr(endpoint_subsets, "ADDRESSES_MAX", 3)
    with paths_of_large_clusters():
        run(main())
