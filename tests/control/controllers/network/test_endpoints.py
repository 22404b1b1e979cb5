"""A Service's Endpoints, by table; and that they come, settle and go on an apiserver."""

import asyncio

import pytest

from minik8s.api.core_v1 import ENDPOINTS, PODS, SERVICES, ContainerPort
from minik8s.api.request import STRATEGIC_MERGE_PATCH
from minik8s.client.client import Client
from minik8s.control.controllers.network.endpoints import EndpointsController
from tests.control.apiserver.harness import ADMIN, local_api, scenario
from tests.control.controllers.factories import at, pod, service
from tests.control.controllers.network.whole_subsets import subsets_of, truncate_addresses
from tests.control.controllers.running import Recorder, controllers
from tests.helpers.clocks import LoopClock
from tests.helpers.waiting import until
from tests.sim.store.virtual_loop import run


def ips(subsets, kind="addresses"):
    return [address["ip"] for subset in subsets for address in subset.get(kind, ())]


def test_ready_and_not_ready_addresses_are_separated():
    pods = [pod("a", ip="10.0.0.1"), pod("b", ip="10.0.0.2", ready=False), pod("c", ip="10.0.0.3", phase="Failed")]
    pods += [pod("d", ip="10.0.0.4", deletionTimestamp=at(0)), pod("e", ip="")]
    [subset] = subsets_of(service(), pods)
    assert subset["ports"] == [{"protocol": "TCP", "port": 8080}]
    assert (ips([subset]), ips([subset], "notReadyAddresses")) == (["10.0.0.1"], ["10.0.0.2"])
    assert ips(subsets_of(service(publishNotReadyAddresses=True), pods)) == ["10.0.0.1", "10.0.0.2", "10.0.0.4"]


@pytest.mark.parametrize(
    ("ready", "others", "expected"),
    [(0, 0, (0, 0, False)), (3, 2, (3, 2, False)), (900, 300, (900, 100, True)), (1200, 3, (1000, 0, True))],
)
def test_endpoints_are_truncated_to_1000_addresses_preferring_ready_ones(ready, others, expected):
    pods = [pod(f"p{n}", ip=f"10.0.{n // 200}.{n % 200}", ready=n < ready) for n in range(ready + others)]
    subsets = subsets_of(service(), pods)
    is_cut = truncate_addresses(subsets)
    assert (len(ips(subsets)), len(ips(subsets, "notReadyAddresses")), is_cut) == expected


def test_ports_with_different_addresses_get_separate_subsets():
    both, one = pod("a", ip="10.0.0.1"), pod("b", ip="10.0.0.2")
    both.spec.containers[0].ports = [ContainerPort(containerPort=9090, name="metrics", protocol="TCP")]
    ports = [{"name": "web", "port": 80, "targetPort": 8080}, {"name": "more", "port": 90, "targetPort": "metrics"}]
    found = subsets_of(service(ports=ports), [both, one])
    assert {tuple(port["name"] for port in subset["ports"]): ips([subset]) for subset in found} == {
        ("web",): ["10.0.0.1", "10.0.0.2"],
        ("more",): ["10.0.0.1"],
    }


def test_endpoint_address_has_the_pod_hostname_if_the_subdomain_matches_the_service():
    member, stranger = pod("a"), pod("b", ip="10.0.0.2")
    member.spec.hostname, member.spec.subdomain = "web-0", "web"
    stranger.spec.hostname, stranger.spec.subdomain = "db-0", "db"
    [subset] = subsets_of(service(clusterIP="None", ports=[]), [member, stranger])
    assert [address.get("hostname") for address in subset["addresses"]] == ["web-0", None]


@scenario
async def test_endpoints_are_created_converge_and_are_deleted_with_their_service():
    async with local_api() as api, controllers(recorder := Recorder(api), EndpointsController) as manager:
        client = Client(api.as_user(ADMIN), field_manager="test")
        container = {"name": "c", "image": "i"}
        meta = {"name": "p", "labels": {"app": "web"}}
        await client.create(PODS, {"metadata": meta, "spec": {"containers": [container]}}, namespace="default")
        spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
        await client.create(SERVICES, {"metadata": {"name": "web"}, "spec": spec}, namespace="default")
        status = {"phase": "Running", "podIP": "10.0.0.9", "conditions": [{"type": "Ready", "status": "True"}]}
        await client.patch(
            PODS,
            "p",
            {"status": status},
            namespace="default",
            subresource="status",
            patch_type=STRATEGIC_MERGE_PATCH,
        )

        async def found():
            return [one for one in (await client.list(ENDPOINTS, namespace="default")).items if one.subsets]

        await until(found)
        looks = manager.registry.get_sample_value("workqueue_adds_total", {"name": "endpoints"})

        async def looked_again():
            return manager.registry.get_sample_value("workqueue_adds_total", {"name": "endpoints"}) > looks

        await client.patch(PODS, "p", {"metadata": {"labels": {"more": "labels"}}}, namespace="default")
        await until(looked_again)
        writes = [one for one in recorder.requests if one.resource == "endpoints" and one.verb in ("create", "patch")]
        assert len(writes) <= 2, "a look at the same addresses writes nothing"
        await client.delete(SERVICES, "web", namespace="default")

        async def gone():
            return not (await client.list(ENDPOINTS, namespace="default")).items

        await until(gone)


def test_endpoints_updates_of_a_large_service_are_batched():
    async def main():
        clock = LoopClock()
        async with (
            local_api(clock=clock) as api,
            controllers(recorder := Recorder(api), EndpointsController, clock=clock),
        ):
            client = Client(api.as_user(ADMIN), field_manager="test")
            spec = {"selector": {"app": "web"}, "ports": [{"port": 80}]}
            for number in range(141):
                if number == 101:
                    await client.create(SERVICES, {"metadata": {"name": "web"}, "spec": spec}, namespace="default")
                document = {"metadata": {"name": f"p{number}", "labels": {"app": "web"}}}
                document["spec"] = {"containers": [{"name": "c", "image": "i"}]}
                await client.create(PODS, document, namespace="default")
                if number >= 101:  # The other pods only make the Service large.
                    status = {"status": {"phase": "Running", "podIP": f"10.0.0.{number}"}}
                    await client.patch(PODS, f"p{number}", status, namespace="default", subresource="status")
                    await asyncio.sleep(0.005)
            await asyncio.sleep(0.1)
            (endpoints,) = (await client.list(ENDPOINTS, namespace="default")).items
            assert len(endpoints.subsets[0].notReadyAddresses) == 40
            assert len([one for one in recorder.requests if (one.resource, one.verb) == ("endpoints", "patch")]) < 10

    run(main())
