"""What becomes of a Service's slices, by table."""

import pytest

from minik8s.api.core_v1 import ENDPOINTS, SERVICES, Container, ContainerPort, PodIP
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.control.controllers.network.endpoints import EndpointsController
from minik8s.control.controllers.network.endpointslice import EndpointSliceController
from minik8s.control.controllers.network.endpointslice_mirroring import EndpointSliceMirroringController
from minik8s.control.controllers.network.pod_endpoints import endpoint_of, ports_of
from minik8s.control.controllers.network.slice_plan import ENDPOINTS_MAX, plan_slices
from tests.control.controllers.factories import as_slice, at, node, pod, service
from tests.control.controllers.network.whole_subsets import subsets_of
from tests.control.controllers.running import admin_api, controllers
from tests.control.controllers.single_steps import SteppedCluster
from tests.helpers.waiting import until
from tests.sim.control.steered import in_virtual_time

SERVICE_NAME, MANAGED_BY = "kubernetes.io/service-name", "endpointslice.kubernetes.io/managed-by"


@pytest.mark.parametrize(
    ("one", "publish", "conditions"),
    [
        (pod(), False, (True, True, False)),
        (pod(ready=False), False, (False, False, False)),
        (pod(ready=False), True, (True, False, False)),
        (pod(deletionTimestamp=at(0)), False, (False, True, True)),
        (pod(phase="Succeeded"), False, None),
        (pod(ip=""), False, None),
        (pod(deletionTimestamp=at(0)), True, (True, True, True)),
    ],
    ids=[
        "ready",
        "not ready",
        "published anyway",
        "terminating",
        "finished",
        "no address",
        "published while terminating",
    ],
)
def test_endpoints_have_ready_serving_and_terminating_conditions(one, publish, conditions):
    found = endpoint_of(service(publishNotReadyAddresses=publish), one)
    if conditions is None:
        assert found is None
    else:
        assert tuple(found["conditions"][key] for key in ("ready", "serving", "terminating")) == conditions


def _port(name, number):
    return ContainerPort(containerPort=number, name=name, protocol="TCP")


def test_named_target_ports_are_looked_up_in_each_pod():
    one, other = pod("a"), pod("b")
    one.spec.containers[0].ports = [_port("http", 8080)]
    other.spec.containers[0].ports = [_port("http", 9090)]
    asked = service(ports=[{"name": "web", "port": 80, "targetPort": "http"}])
    assert ports_of(asked, one) == [{"name": "web", "protocol": "TCP", "port": 8080}]
    made = plan_slices(asked, [one, other], []).create
    assert sorted(document["ports"][0]["port"] for document in made) == [8080, 9090]
    assert len({document["metadata"]["name"] for document in made}) == 2


def test_named_target_ports_are_found_in_sidecars_but_not_init_containers():
    one = pod()
    one.spec.initContainers = [
        Container(name="prepare", ports=[_port("metrics", 1)]),
        Container(name="sidecar", restartPolicy="Always", ports=[_port("metrics", 9090)]),
    ]
    assert ports_of(service(ports=[{"port": 80, "targetPort": "metrics"}]), one)[0]["port"] == 9090


@pytest.mark.parametrize(
    ("hostname", "subdomain", "expected"), [("web-0", "web", "web-0"), ("web-0", "db", None), (None, "web", None)]
)
def test_an_endpoint_has_the_hostname_of_a_pod_whose_subdomain_is_the_service(hostname, subdomain, expected):
    one = pod()
    one.spec.hostname, one.spec.subdomain = hostname, subdomain
    assert endpoint_of(service(), one).get("hostname") == expected


def many(count, start=0):
    return [pod(f"p{number:04}", ip=f"10.0.{number // 200}.{number % 200}") for number in range(start, start + count)]


def test_slices_have_the_labels_of_their_service():
    asked = service()
    asked.metadata.labels = {"team": "a", "gone": "b"}
    slices = [as_slice(document) for document in plan_slices(asked, many(3), []).create]
    asked.metadata.labels = {"team": "b"}
    [(_, patch)] = plan_slices(asked, many(3), slices).patch
    changed = {name: value for name, value in patch["metadata"]["labels"].items() if "/" not in name}
    assert changed == {"team": "b", "gone": None}


def test_a_service_without_pods_has_one_empty_slice():
    made = plan_slices(service(), [], []).create
    assert len(made) == 1 and made[0]["endpoints"] == [] and made[0]["ports"] == []
    again = plan_slices(service(), [], [as_slice(made[0])])
    assert (again.create, again.patch, again.delete) == ([], [], [])


def test_endpoints_are_split_into_slices_of_at_most_100():
    made = plan_slices(service(), many(250), []).create
    assert [len(document["endpoints"]) for document in made] == [100, 100, 50]
    labels = made[0]["metadata"]["labels"]
    assert labels["kubernetes.io/service-name"] == "web"
    assert labels["endpointslice.kubernetes.io/managed-by"] == "endpointslice-controller.k8s.io"


def test_the_empty_slice_is_reused_for_the_first_pod_and_after_the_last():
    (empty,) = settled([])
    first = plan_slices(service(), many(1), [empty])
    ((patched, patch),) = first.patch
    assert (first.create, first.delete, patched) == ([], [], empty)
    assert len(patch["endpoints"]) == len(patch["ports"]) == 1
    last = plan_slices(service(), [], settled(many(1)))
    assert (last.create, last.delete) == ([], [])
    assert [(patch["endpoints"], patch["ports"]) for _, patch in last.patch] == [([], [])]


def test_a_new_slice_does_not_get_the_name_of_a_reused_one():
    one, other = pod("a"), pod("b")
    one.spec.containers[0].ports, other.spec.containers[0].ports = [_port("http", 8080)], [_port("http", 9090)]
    named = service(ports=[{"port": 80, "targetPort": "http"}])
    (first,) = plan_slices(named, [one], []).create
    ((_, patch),) = plan_slices(named, [other], [as_slice(first)]).patch
    reused = as_slice(first | {"ports": patch["ports"], "endpoints": patch["endpoints"]})
    (second,) = plan_slices(named, [one, other], [reused]).create
    assert second["metadata"]["name"] != first["metadata"]["name"]


def settled(pods, **spec):
    """The slices that a first look makes."""
    return [as_slice(document) for document in plan_slices(service(**spec), pods, []).create]


def test_second_reconcile_changes_nothing():
    pods = many(250)
    again = plan_slices(service(), pods, settled(pods))
    assert (again.create, again.patch, again.delete) == ([], [], [])


def test_change_of_one_pod_patches_one_slice():
    pods = many(250)
    slices = settled(pods)
    pods[3] = pod("p0003", ready=False, ip="10.0.0.3")
    decided = plan_slices(service(), pods, slices)
    assert (decided.create, decided.delete, len(decided.patch)) == ([], [], 1)
    pods = pods[:150] + pods[151:]
    assert len(plan_slices(service(), pods, slices).patch) == 2


def test_free_capacity_in_existing_slices_is_used_before_creating_new_slices():
    slices = settled(many(200))
    pods = many(199, start=1) + many(1, start=900)
    decided = plan_slices(service(), pods, slices)
    assert (decided.create, decided.delete) == ([], [])
    assert [len(patch["endpoints"]) for _, patch in decided.patch] == [ENDPOINTS_MAX]


def test_empty_slices_are_deleted():
    slices = settled(many(150))
    decided = plan_slices(service(), many(90), slices)
    assert len(decided.delete) == 1 and len(decided.patch) == 1


@pytest.mark.parametrize(
    ("distribution", "hints"),
    [
        (None, None),
        ("PreferClose", {"forZones": [{"name": "z"}]}),
        ("PreferSameZone", {"forZones": [{"name": "z"}]}),
        ("PreferSameNode", {"forZones": [{"name": "z"}], "forNodes": [{"name": "n1"}]}),
    ],
)
def test_endpoints_have_node_zone_and_hints(distribution, hints):
    near, pods = service(trafficDistribution=distribution), [pod("a", node="n1"), pod("b", node="n1", ready=False)]
    made = plan_slices(near, pods, [], {"n1": "z"}).create
    assert [(endpoint["zone"], endpoint.get("hints")) for endpoint in made[0]["endpoints"]] == [
        ("z", hints),
        ("z", None),
    ]
    again = plan_slices(near, pods, [as_slice(document) for document in made], {"n1": "z"})
    assert (again.create, again.patch, again.delete) == ([], [], [])


def dual(name, **fields):
    one = pod(name, **fields)
    one.status.podIPs = [PodIP(ip="10.0.0.1"), PodIP(ip="fd00::1")]
    return one


def test_a_dual_stack_service_has_slices_of_both_families():
    both, pods = service(ipFamilies=["IPv4", "IPv6"]), [dual("a"), pod("b", ip="10.0.0.2")]
    made = plan_slices(both, pods, []).create
    addresses = {each["addressType"]: [one["addresses"] for one in each["endpoints"]] for each in made}
    assert addresses == {"IPv4": [["10.0.0.1"], ["10.0.0.2"]], "IPv6": [["fd00::1"]]}
    assert len({each["metadata"]["name"] for each in made}) == 2
    slices = [as_slice(document) for document in made]
    again = plan_slices(both, pods, slices)
    assert (again.create, again.patch, again.delete) == ([], [], [])

    without = plan_slices(service(ipFamilies=["IPv4"]), pods, slices)
    assert [each.addressType for each in without.delete] == ["IPv6"]
    assert (without.create, without.patch) == ([], [])


def test_endpoints_have_addresses_of_the_primary_family():
    [subset] = subsets_of(service(ipFamilies=["IPv6", "IPv4"]), [dual("a"), pod("b", ip="10.0.0.2")])
    assert [address["ip"] for address in subset["addresses"]] == ["fd00::1"]


@in_virtual_time
async def test_endpoint_slice_is_kept_when_its_service_loses_the_selector():
    """As upstream: traffic goes on to pods that may be gone. Addresses by hand come in a slice beside it."""
    which = (EndpointSliceController, EndpointsController, EndpointSliceMirroringController)
    async with admin_api() as api, controllers(api, *which) as manager:
        client = manager._client

        async def managers(name):
            found = (await client.list(ENDPOINTSLICES)).items
            ours = [one.metadata.labels for one in found if one.metadata.labels[SERVICE_NAME] == name]
            return {labels[MANAGED_BY] for labels in ours}

        async def create(name):
            spec = {"selector": {"app": name}, "ports": [{"port": 80}]}
            await client.create(SERVICES, {"metadata": {"name": name}, "spec": spec}, namespace="default")
            await until(lambda: managers(name))

        await create("db")
        await client.patch(SERVICES, "db", {"spec": {"selector": None}}, namespace="default")
        await create("later")
        by_hand = {
            "metadata": {"labels": None},
            "subsets": [{"addresses": [{"ip": "10.1.2.3"}], "ports": [{"port": 1}]}],
        }
        await client.patch(ENDPOINTS, "db", by_hand, namespace="default")

        async def has_both():
            return await managers("db") == {
                "endpointslice-controller.k8s.io",
                "endpointslicemirroring-controller.k8s.io",
            }

        await until(has_both)


@pytest.mark.parametrize(("protocol", "numbers"), [("TCP", [1]), ("UDP", [2]), ("SCTP", [])])
def test_a_named_port_is_found_by_its_protocol_in_any_container(protocol, numbers):
    one = pod()
    one.spec.containers[0].ports = [_port("dns", 1)]
    one.spec.containers.append(Container(name="d", ports=[ContainerPort(containerPort=2, name="dns", protocol="UDP")]))
    port = {"name": "a", "protocol": protocol, "appProtocol": "domain"}
    found = ports_of(service(ports=[port | {"port": 53, "targetPort": "dns"}]), one)
    assert found == [port | {"port": number} for number in numbers]


@pytest.mark.parametrize(
    ("controller", "kind"), [(EndpointSliceController, ENDPOINTSLICES), (EndpointsController, ENDPOINTS)]
)
@pytest.mark.parametrize(
    ("spec", "headless"),
    [
        ({"clusterIP": "10.96.0.9"}, [False]),
        ({"clusterIP": "None"}, [True]),
        ({"type": "ExternalName"}, []),
        ({"selector": None}, []),
    ],
)
def test_services_that_select_pods_get_endpoints_with_their_current_labels(controller, kind, spec, headless):
    cluster = SteppedCluster(controller, service(**spec), pod(), node()).settle()
    for team in ("a", None):
        cluster.change(SERVICES, "web", metadata={"labels": {"team": team}})
        labels = [each.metadata.labels for each in cluster.settle().all(kind)]
        assert ["service.kubernetes.io/headless" in each for each in labels] == headless
        assert all(each.get("team") == team for each in labels)


@pytest.mark.parametrize("publish", [False, True])
def test_a_pod_of_an_unknown_node_is_listed_only_if_unready_addresses_are_published(publish):
    cluster = SteppedCluster(EndpointSliceController, service(publishNotReadyAddresses=publish), pod())
    assert bool(cluster.settle().only(ENDPOINTSLICES).endpoints) is publish
