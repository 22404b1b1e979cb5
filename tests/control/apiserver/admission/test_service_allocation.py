"""Service addresses: picked, honoured, exclusive; alone and through the write path of two apiservers over one store."""

import asyncio
import json
import random

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.admission.service_allocation import NODE_PORTS, ServiceAddressAllocator
from minik8s.control.apiserver.builtin_objects.bootstrap import create_missing_ip_addresses
from minik8s.control.apiserver.core import CoreConfig
from tests.control.apiserver.admission.world import cluster
from tests.control.apiserver.admission_attributes import attributes_of
from tests.control.apiserver.harness import ADMIN, local_core, local_store, scenario
from tests.control.apiserver.resources.kinds import created, service
from tests.control.apiserver.running import run

SMALL = "10.0.0.0/28"  # Room for 14 addresses, of which one is the API's own.


def allocate(document, cidr=SMALL, old=None, seed=1):
    plugin = ServiceAddressAllocator(service_cidr=cidr, random=random.Random(seed))
    document = created("Service", document)
    given = attributes_of("Service", old=old, verb="update" if old else "create")
    run(plugin.prepare(document, given))
    run(plugin.validate(document, given))
    return document["spec"]


@pytest.mark.parametrize("seed", range(30))
def test_service_gets_a_cluster_ip_from_the_service_cidr(seed):
    spec = allocate(service(), seed=seed)
    assert spec["clusterIP"] in {f"10.0.0.{host}" for host in range(2, 15)}
    assert spec["clusterIPs"] == [spec["clusterIP"]]
    assert (spec["ipFamilies"], spec["ipFamilyPolicy"]) == (["IPv4"], "SingleStack")


def test_low_cluster_ips_are_reserved_for_services_that_request_them():
    hosts = {int(allocate(service(), "10.0.0.0/24", seed=seed)["clusterIP"].rpartition(".")[2]) for seed in range(50)}
    assert min(hosts) >= 16


def test_service_gets_the_cluster_ip_that_it_requests():
    assert allocate(service(clusterIP="10.0.0.9"))["clusterIPs"] == ["10.0.0.9"]


def test_allocated_node_ports_are_distinct():
    ports = allocate(service(*[{"name": f"p{n}", "port": n} for n in range(1, 50)], type="NodePort"))["ports"]
    picked = [port["nodePort"] for port in ports]
    assert len(set(picked)) == len(picked)
    assert set(picked) <= set(NODE_PORTS)


def test_tcp_and_udp_service_ports_with_the_same_number_share_a_node_port():
    both = [{"name": "a", "port": 53}, {"name": "b", "port": 53, "protocol": "UDP"}]
    for ports in (both, [both[0], both[1] | {"nodePort": 30053}]):
        first, second = allocate(service(*ports, type="NodePort"))["ports"]
        assert first["nodePort"] == second["nodePort"]
    assert first["nodePort"] == 30053


def test_load_balancer_service_gets_health_check_and_node_ports_as_its_spec_requires():
    spec = allocate(service(type="LoadBalancer", externalTrafficPolicy="Local", allocateLoadBalancerNodePorts=False))
    assert spec["healthCheckNodePort"] in NODE_PORTS
    assert "nodePort" not in spec["ports"][0]
    spec = allocate(service(type="LoadBalancer"))
    assert "healthCheckNodePort" not in spec
    assert spec["ports"][0]["nodePort"] in NODE_PORTS


@pytest.mark.parametrize(
    ("document", "lacks"),
    [(service(clusterIP="None"), "nodePort"), (service(type="ExternalName", externalName="a.b"), "clusterIP")],
)
def test_headless_and_external_name_services_get_no_ip_or_node_port_allocated(document, lacks):
    assert lacks not in json.dumps(allocate(document))


@pytest.mark.parametrize(
    ("document", "message"),
    [
        (
            service(clusterIP="10.0.1.1"),
            'spec.clusterIPs: Invalid value: ["10.0.1.1"]: failed to allocate IP 10.0.1.1: the provided '
            "network does not match the current range",
        ),
        (
            service({"port": 80, "nodePort": 80}, type="NodePort"),
            "spec.ports[0].nodePort: Invalid value: 80: provided port is not in the valid range. The range of valid "
            "ports is 30000-32767",
        ),
        (
            service(*[{"name": f"p{n}", "port": n, "nodePort": 30001} for n in (1, 2)], type="NodePort"),
            "spec.ports[1].nodePort: Invalid value: 30001: provided port is already allocated",
        ),
        (service(ipFamilies=["IPv6"]), 'spec.ipFamilies[0]: Invalid value: "IPv6": not configured on this cluster'),
        (
            service(ipFamilyPolicy="RequireDualStack"),
            'spec.ipFamilyPolicy: Invalid value: "RequireDualStack": this cluster is not configured for dual-stack '
            "services",
        ),
        (
            service(clusterIP="fd00::1"),
            'spec.clusterIPs[0]: Invalid value: ["fd00::1"]: IPv6 is not configured on this cluster',
        ),
        (
            service(ipFamilyPolicy="SingleStack", ipFamilies=["IPv4", "IPv6"]),
            "spec.ipFamilyPolicy: Invalid value: \"SingleStack\": must be 'RequireDualStack' or 'PreferDualStack' when "
            "multiple IP families are specified",
        ),
    ],
)
def test_cluster_ips_and_node_ports_outside_their_ranges_are_rejected(document, message):
    with pytest.raises(StatusError) as caught:
        allocate(document)
    assert caught.value.message == f'Service "x" is invalid: {message}'


BOTH = ["IPv4", "IPv6"]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"clusterIP": "None", "selector": {"a": "b"}}, ("SingleStack", ["IPv4"])),
        ({"clusterIP": "None"}, ("RequireDualStack", BOTH)),
        ({"clusterIP": "None", "ipFamilies": ["IPv6"]}, ("RequireDualStack", ["IPv6", "IPv4"])),
        ({"clusterIP": "None", "ipFamilyPolicy": "SingleStack"}, ("SingleStack", ["IPv4"])),
        ({"ipFamilyPolicy": "PreferDualStack"}, ("PreferDualStack", ["IPv4"])),
    ],
)
def test_service_ip_families_default_from_ip_family_policy_and_selector(fields, expected):
    spec = allocate(service(**fields))
    assert (spec["ipFamilyPolicy"], spec["ipFamilies"]) == expected


def test_service_drops_its_second_ip_family_only_if_ip_family_policy_is_single_stack():
    old = {"metadata": {"name": "s"}, "spec": allocate(service(clusterIP="None"))}
    assert allocate(service(clusterIP="None", ipFamilyPolicy="SingleStack", ipFamilies=BOTH), old=old)[
        "ipFamilies"
    ] == ["IPv4"]
    with pytest.raises(StatusError, match="must be 'SingleStack' to release the secondary IP family"):
        allocate(service(clusterIP="None", ipFamilies=["IPv4"]), old=old)


V4, V6 = "10.0.0.0/16", "2000::/108"
V4_V6 = f"{V4},{V6}"


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, ("SingleStack", ["IPv4"])),
        ({"ipFamilies": ["IPv6"]}, ("SingleStack", ["IPv6"])),
        ({"ipFamilyPolicy": "PreferDualStack"}, ("PreferDualStack", BOTH)),
        ({"ipFamilyPolicy": "RequireDualStack", "ipFamilies": ["IPv6"]}, ("RequireDualStack", ["IPv6", "IPv4"])),
        ({"ipFamilyPolicy": "RequireDualStack", "clusterIP": "2000::1:1"}, ("RequireDualStack", ["IPv6", "IPv4"])),
        ({"clusterIP": "2000::1:1"}, ("SingleStack", ["IPv6"])),
    ],
)
def test_service_in_a_dual_stack_cluster_gets_a_cluster_ip_per_requested_ip_family(fields, expected):
    spec = allocate(service(selector={"a": "b"}, **fields), V4_V6)
    assert (spec["ipFamilyPolicy"], spec["ipFamilies"]) == expected
    assert ["IPv6" if ":" in address else "IPv4" for address in spec["clusterIPs"]] == spec["ipFamilies"]
    assert spec["clusterIP"] == spec["clusterIPs"][0] == fields.get("clusterIP", spec["clusterIP"])


def test_first_service_cidr_sets_the_default_ip_family():
    assert allocate(service(), f"{V6},{V4}")["ipFamilies"] == ["IPv6"]


def test_changing_ip_family_policy_adds_or_releases_the_secondary_cluster_ip():
    old = {"metadata": {"name": "s"}, "spec": allocate(service(), V4_V6)}
    first = old["spec"]["clusterIP"]
    kept = {"clusterIP": first, "clusterIPs": [first]}
    spec = allocate(service(ipFamilyPolicy="PreferDualStack", ipFamilies=["IPv4"], **kept), V4_V6, old)
    assert (spec["clusterIPs"][0], len(spec["clusterIPs"]), spec["ipFamilies"]) == (first, 2, BOTH)

    dual = {"metadata": {"name": "s"}, "spec": spec}
    both = {"clusterIP": first, "clusterIPs": spec["clusterIPs"], "ipFamilies": BOTH}
    single = allocate(service(ipFamilyPolicy="SingleStack", **both), V4_V6, dual)
    assert (single["clusterIPs"], single["ipFamilies"]) == ([first], ["IPv4"])
    with pytest.raises(StatusError, match="must be 'SingleStack' to release the secondary cluster IP"):
        allocate(service(ipFamilyPolicy="PreferDualStack", **kept), V4_V6, dual)


def test_health_check_node_port_cannot_be_reused_as_a_node_port():
    fields = {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}
    old = {"metadata": {"name": "s"}, "spec": allocate(service(**fields))}
    number = old["spec"]["healthCheckNodePort"]
    ports = [{"port": 80, "nodePort": number}]
    with pytest.raises(StatusError, match=rf"nodePort: Invalid value: {number}: provided port is already allocated"):
        allocate({"spec": old["spec"] | {"ports": ports}}, old=old)


@pytest.mark.parametrize("is_update", [False, True])
def test_node_port_cannot_be_reused_as_the_health_check_node_port(is_update):
    spec = allocate(service({"port": 80, "nodePort": 30080}, type="LoadBalancer"))
    old = {"metadata": {"name": "s"}, "spec": spec} if is_update else None
    with pytest.raises(StatusError, match="HealthCheck NodePort 30080: provided port is already allocated") as caught:
        allocate({"spec": spec | {"externalTrafficPolicy": "Local", "healthCheckNodePort": 30080}}, old=old)
    assert caught.value.code == 500


def test_stored_service_with_its_node_port_as_health_check_node_port_can_be_updated():
    spec = allocate(service({"port": 80, "nodePort": 30080}, type="LoadBalancer", externalTrafficPolicy="Local"))
    spec["healthCheckNodePort"] = 30080
    changed = spec | {"selector": {"app": "other"}}
    assert allocate({"spec": dict(changed)}, old={"metadata": {"name": "s"}, "spec": spec}) == changed


def test_prefer_dual_stack_service_is_unchanged_when_the_cluster_becomes_dual_stack():
    spec = allocate(service(ipFamilyPolicy="PreferDualStack"), V4)
    assert allocate({"spec": dict(spec)}, V4_V6, {"metadata": {"name": "s"}, "spec": spec}) == spec


def test_two_apiservers_never_allocate_the_same_cluster_ip():
    async def scenario():
        config = CoreConfig(service_cidr=SMALL)
        async with (
            local_store() as store,
            local_core(config=config, store=store, seed=1) as one,
            local_core(config=config, store=store, seed=1) as two,
        ):
            handlers = [core.api.as_user(ADMIN) for core in (one, two)]

            async def create(number):
                body = json.dumps(service() | {"metadata": {"name": f"s{number}"}}).encode()
                request = Request("create", "", "v1", "services", "default", body=body)
                response = await handlers[number % 2].call(request)
                return json.loads(response.body)["spec"]["clusterIP"]

            picked = await asyncio.gather(*(create(number) for number in range(8)))
            assert len(set(picked)) == 8

            body = json.dumps(service(clusterIP=picked[0]) | {"metadata": {"name": "late"}}).encode()
            request = Request("create", "", "v1", "services", "default", body=body)
            with pytest.raises(StatusError, match="provided IP is already allocated"):
                await handlers[1].call(request)
            # What goes gives its address back.
            await handlers[0].call(Request("delete", "", "v1", "services", "default", "s0"))
            assert json.loads((await handlers[1].call(request)).body)["spec"]["clusterIP"] == picked[0]

    run(scenario())


async def holder(made, address):
    """Who an IPAddress says has the address; None if there is none."""
    try:
        return (await made.get("ipaddresses", address))["spec"]["parentRef"]["name"]
    except StatusError as error:
        assert error.reason == "NotFound"
        return None


@scenario
async def test_ipaddress_object_is_created_and_deleted_with_its_service():
    async with cluster() as made:
        made_service = await made.create("services", service())
        address = made_service["spec"]["clusterIP"]
        assert await holder(made, address) == "s"
        await made.patch("services", "s", {"spec": {"type": "ExternalName", "externalName": "a.b"}})
        assert await holder(made, address) is None
        again = (await made.patch("services", "s", {"spec": {"type": "ClusterIP"}}))["spec"]["clusterIP"]
        assert await holder(made, again) == "s"
        await made.call("delete", "services", "s")
        assert await holder(made, again) is None


@scenario
async def test_both_addresses_of_a_dual_stack_service_are_recorded():
    async with cluster(config=CoreConfig(service_cidr=V4_V6)) as made:
        assert (await made.get("servicecidrs", "kubernetes"))["spec"]["cidrs"] == [V4, V6]
        fields = {"ipFamilyPolicy": "RequireDualStack", "clusterIP": "2000::00ff"}
        six, four = (await made.create("services", service(**fields)))["spec"]["clusterIPs"]
        assert (six, await holder(made, "2000::ff"), await holder(made, four)) == ("2000::00ff", "s", "s")
        other = service(clusterIP="2000::ff") | {"metadata": {"name": "other"}}
        with pytest.raises(StatusError, match="failed to allocate IP 2000::ff: provided IP is already allocated"):
            await made.create("services", other)
        single = await made.patch("services", "s", {"spec": {"ipFamilyPolicy": "SingleStack"}})
        assert (single["spec"]["clusterIPs"], single["spec"]["ipFamilies"]) == ([six], ["IPv6"])
        assert (await holder(made, "2000::ff"), await holder(made, four)) == ("s", None)


@scenario
async def test_default_service_cidr_object_gains_the_second_cidr_on_dual_stack_upgrade():
    async with local_store() as store:
        for cidr, expected in ((V4, [V4]), (V4_V6, [V4, V6]), (V4, [V4, V6])):
            async with local_core(config=CoreConfig(service_cidr=cidr), store=store) as core:
                request = Request("get", "networking.k8s.io", "v1", "servicecidrs", "", "kubernetes")
                response = await core.api.as_user(ADMIN).call(request)
                assert json.loads(response.body)["spec"]["cidrs"] == expected


@scenario
async def test_cluster_ip_allocation_skips_a_service_cidr_without_free_addresses():
    async with cluster(config=CoreConfig(service_cidr=V4)) as made:
        for name, cidr in (("a", "10.5.0.0/32"), ("b", "10.6.0.0/31"), ("c", "fd00::/127")):
            await made.create("servicecidrs", {"metadata": {"name": name}, "spec": {"cidrs": [cidr]}})
        await made.core.api.reader.wait_until_current()
        for number in range(10):
            made_service = await made.create("services", service() | {"metadata": {"name": f"s{number}"}})
            assert made_service["spec"]["clusterIP"].startswith("10.0.")


@scenario
async def test_service_update_to_dual_stack_fails_if_the_secondary_cidr_is_full():
    async with cluster(config=CoreConfig(service_cidr=f"{V4},2000::/127")) as made:  # Room for one address of IPv6.
        for name in ("first", "second"):
            await made.create("services", service() | {"metadata": {"name": name}})
        await made.patch("services", "first", {"spec": {"ipFamilyPolicy": "RequireDualStack"}})
        with pytest.raises(StatusError, match="range is full"):
            await made.patch("services", "second", {"spec": {"ipFamilyPolicy": "RequireDualStack"}})
        await made.patch("services", "first", {"spec": {"ipFamilyPolicy": "SingleStack"}})
        changed = await made.patch("services", "second", {"spec": {"ipFamilyPolicy": "RequireDualStack"}})
        assert changed["spec"]["clusterIPs"][1] == "2000::1"


@scenario
async def test_address_taken_by_another_ipaddress_is_not_given_to_a_service():
    async with cluster() as made:
        parent = {"resource": "gateways", "group": "a.b", "name": "g"}
        await made.create("ipaddresses", {"metadata": {"name": "10.96.9.9"}, "spec": {"parentRef": parent}})
        with pytest.raises(StatusError, match="provided IP is already allocated"):
            await made.create("services", service(clusterIP="10.96.9.9"))


@scenario
async def test_default_service_cidr_exists_and_missing_ipaddress_objects_are_recreated():
    async with cluster() as made:
        first = await made.get("servicecidrs", "kubernetes")
        assert (first["spec"]["cidrs"], first["status"]["conditions"][0]["status"]) == (["10.96.0.0/16"], "True")
        address = (await made.create("services", service()))["spec"]["clusterIP"]
        await made.call("delete", "ipaddresses", address)
        await made.core.api.reader.wait_until_current()
        await create_missing_ip_addresses(made.core.api.as_user(ADMIN), made.core._object_reader)
        assert await holder(made, address) == "s"
