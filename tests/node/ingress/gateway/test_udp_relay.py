"""UDPRoutes: the cases of the conformance tests of the Gateway API, by their names, and datagrams."""

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from typing import Any

import msgspec
import pytest

from minik8s.api.core_v1 import SERVICES, Service
from minik8s.api.discovery_v1 import ENDPOINTSLICES, EndpointSlice
from minik8s.kit.time.clock import SystemClock
from minik8s.node.endpoints.rotation import EndpointRotations
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.gateway.http_routes import HttpRule, RouteTableEntry, WeightedBackend
from minik8s.node.ingress.gateway.kinds import GATEWAYS, UDPROUTES
from minik8s.node.ingress.gateway.matching import HttpMatch
from minik8s.node.ingress.gateway.routing_table import ListenerRoutes, PortRoutes
from minik8s.node.ingress.gateway.udp_relay import DatagramRelay
from minik8s.node.ingress.reverse_proxy.backends import IngressBackends
from minik8s.node.ingress.reverse_proxy.paths import PathRule
from minik8s.node.ingress.reverse_proxy.server import bound_socket
from minik8s.node.ingress.reverse_proxy.upstream import BackendTarget
from tests.control.apiserver.harness import scenario
from tests.node.ingress.factories import address_of, service_document, slice_document
from tests.node.ingress.gateway.cases import Case, adding_to
from tests.node.ingress.gateway.cluster import gateway_cluster
from tests.node.ingress.gateway.world import World, gateway, grant, listener, service_at, stream_route
from tests.node.ingress.programs import IP
from tests.ports import free_port

CASES: dict[str, Case] = {}
case = adding_to(CASES)
PORTS = gateway("front", listener("a", 5300, "UDP"), listener("b", 5301, "UDP"), listener("tcp", 5300, "TCP"))


def udp_service(name: str) -> dict[str, Any]:
    """A Service like many for DNS: its port has the same number for TCP and UDP."""
    document = service_document(name)
    document["spec"]["ports"] = [{"name": "tcp", "port": 80}, {"name": "udp", "port": 80, "protocol": "UDP"}]
    return document


def world(*objects: Any) -> World:
    names = ("v1", "v2", "v3")
    services = [msgspec.convert(udp_service(name), Service) for name in names]
    slices = [msgspec.convert(slice_document(name, address_of(name), port="udp"), EndpointSlice) for name in names]
    for endpoint_slice in slices:
        endpoint_slice.ports[0].protocol = "UDP"
    return World(PORTS, *objects, services=IngressBackends(services, slices))


def udp_route(name: str, to: Any, **parent: Any) -> Any:
    return stream_route(name, to, parent={"name": "front"} | parent, kind="UDPRoute")


def relayed(made: World, port: int, share: float = 0.0) -> str:
    """The Service that gets a datagram; "" if it is dropped."""
    routes = made.table[made.addresses["default/front"][0], port, "UDP"].listeners[""]
    entry = routes.find_route_for_connection("")
    backend = entry and entry.rule.choose_backend(share)
    return service_at(backend.target.endpoints) if backend and backend.target.endpoints else ""


@case("UDPRoute")
def _() -> None:
    made = world(udp_route("r", "v1", sectionName="a"))
    assert relayed(made, 5300) == "v1"
    assert made.reason("udproutes/r", "Accepted") == "True Accepted"
    # A TCP listener at the same port is another one.
    assert [made.reason("gateways/front", "Accepted", listener=name) for name in ("a", "tcp")] == ["True Accepted"] * 2
    assert made.attached("front") == [1, 0, 0]


@case("UDPRouteParentRefAttachAllListeners")
def _() -> None:
    made = world(udp_route("r", "v1"))
    assert made.attached("front") == [1, 1, 0]


@case("UDPRouteParentRefPortAndSectionName")
def _() -> None:
    made = world(udp_route("r", "v1", sectionName="a"), udp_route("s", "v2", port=5301))
    assert [relayed(made, port) for port in (5300, 5301)] == ["v1", "v2"]


@case("UDPRouteMultipleRoutesAttachment")
def _() -> None:
    made = world(udp_route("a", "v1"), udp_route("b", "v2"))
    assert made.attached("front") == [2, 2, 0]
    assert relayed(made, 5300) == "v1"


@case("UDPRouteNotAllowedByListeners")
def _() -> None:
    assert world(udp_route("r", "v1", sectionName="tcp")).reason("udproutes/r", "Accepted") == (
        "False NotAllowedByListeners"
    )


@case("UDPRouteInvalidBackendRefNonexistent")
def _() -> None:
    made = world(udp_route("r", "missing"))
    assert made.reason("udproutes/r", "ResolvedRefs") == "False BackendNotFound"
    assert relayed(made, 5300) == ""


@case("UDPRouteInvalidCrossNamespaceBackendRef")
def _() -> None:
    elsewhere = [{"name": "v1", "namespace": "other"}]
    assert world(udp_route("r", elsewhere)).reason("udproutes/r", "ResolvedRefs") == "False RefNotPermitted"


@case("UDPRouteReferenceGrant")
def _() -> None:
    # The grant is valid, but the Service does not exist.
    granted = grant("other", of="default", to="Service", kind="UDPRoute")
    made = world(udp_route("r", [{"name": "v1", "namespace": "other"}]), granted)
    assert made.reason("udproutes/r", "ResolvedRefs") == "False BackendNotFound"


@case("UDPRouteWeightedRouting")
def _() -> None:
    made = world(udp_route("r", [{"name": "v1", "weight": 3}, {"name": "v2", "weight": 1}]))
    assert [relayed(made, 5300, share / 100) for share in range(100)].count("v1") == 75


@pytest.mark.parametrize("name", CASES)
def test_passes_the_upstream_udproute_conformance_case(name: str) -> None:
    CASES[name]()


class Echo(asyncio.DatagramProtocol):
    """Answers each datagram with its name and the datagram."""

    def __init__(self, name: str) -> None:
        self._name = name

    def connection_made(self, transport: Any) -> None:
        self._transport = transport

    def datagram_received(self, data: bytes, addr: Any) -> None:
        self._transport.sendto(f"{self._name}: {data.decode()}".encode(), addr)


@contextlib.asynccontextmanager
async def echoing(name: str) -> AsyncIterator[ServiceEndpoint]:
    endpoint = ServiceEndpoint(IP, free_port(IP))
    made = await asyncio.get_running_loop().create_datagram_endpoint(
        lambda: Echo(name), local_addr=(endpoint.ip, endpoint.port)
    )
    try:
        yield endpoint
    finally:
        made[0].close()


def routes_to(*endpoints: ServiceEndpoint, **options: Any) -> PortRoutes:
    entry = RouteTableEntry(
        HttpMatch(PathRule("/")),
        HttpRule(backends=(WeightedBackend(BackendTarget(endpoints, **options)),)),
        ("", "", 0),
    )
    return PortRoutes(listeners={"": ListenerRoutes("UDP", hosts={"": [entry]})})


@scenario
async def test_udp_client_sticks_to_its_endpoint_until_the_endpoint_is_removed() -> None:
    async with echoing("one") as one, echoing("two") as two:
        routes, answers, loop = routes_to(one), [], asyncio.get_running_loop()
        listening = bound_socket(socket.SOCK_DGRAM, (IP, free_port(IP)))
        with (
            contextlib.closing(DatagramRelay(listening, lambda: routes, EndpointRotations(SystemClock()))),
            socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client,
        ):
            client.setblocking(False)
            client.connect(listening.getsockname())
            changes = routes_to(one), routes_to(two, one), routes_to(two, draining=(one,)), routes_to(two)
            for routes in changes:  # noqa: B007  (the relay reads it)
                await loop.sock_sendall(client, b"a")
                answers.append(await loop.sock_recv(client, 100))
        assert answers == [b"one: a", b"one: a", b"one: a", b"two: a"]


@pytest.mark.long
@scenario
async def test_datagrams_reach_a_backend_and_return() -> None:
    async with gateway_cluster() as cluster, echoing("one") as one, echoing("two") as two:
        await cluster.admin.create(SERVICES, udp_service("dns"), namespace="default")
        for number, endpoint in enumerate((one, two)):
            document = slice_document("dns", endpoint, port="udp")
            document["metadata"]["name"] = f"dns-{number}"
            document["ports"][0]["protocol"] = "UDP"
            await cluster.admin.create(ENDPOINTSLICES, document, namespace="default")
        listeners = [{"name": "dns", "port": 5300, "protocol": "UDP"}, {"name": "tcp", "port": 5300, "protocol": "TCP"}]
        await cluster.create(GATEWAYS, "front", {"gatewayClassName": "minik8s", "listeners": listeners})
        rules = [{"backendRefs": [{"name": "dns", "port": 80}]}]
        await cluster.create(UDPROUTES, "dns", {"parentRefs": [{"name": "front"}], "rules": rules})
        await cluster.reaches(UDPROUTES, "dns", lambda status: bool(status.get("parents")))
        address = await cluster.address("front")
        loop, names = asyncio.get_running_loop(), set()
        for _ in range(4):
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
                client.setblocking(False)
                client.connect((address, 5300))
                answers = []
                for text in ("a", "b"):
                    await loop.sock_sendall(client, text.encode())
                    answers.append((await loop.sock_recv(client, 100)).decode().split(": "))
                assert [text for _, text in answers] == ["a", "b"]
                assert len({name for name, _ in answers}) == 1
                names.add(answers[0][0])
        assert names == {"one", "two"}
