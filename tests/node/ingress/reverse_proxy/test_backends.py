"""Endpoints that are gone are passed over, and names outside of the cluster are endpoints, too."""

import msgspec
import pytest

from minik8s.api.core_v1 import Service
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.api.networking_v1 import IngressBackend
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.reverse_proxy.backends import IngressBackends
from minik8s.node.ingress.reverse_proxy.external_names import ExternalNameResolver
from minik8s.node.ingress.reverse_proxy.upstream import UpstreamClient
from tests.control.apiserver.harness import scenario
from tests.helpers.clocks import HandClock
from tests.node.ingress.factories import backend, service_document, slice_document
from tests.node.ingress.programs import EVERYTHING, GET, ask, program, proxying, say


@scenario
async def test_request_fails_over_from_an_unreachable_endpoint():
    gone = ServiceEndpoint("127.79.1.9", 9)
    async with program("a") as a, proxying(EVERYTHING, web=[gone, a]) as port:
        assert [(await ask(port))["name"] for _ in range(4)] == ["a"] * 4
        status, _ = await say(port, b"POST" + GET[3:] + b"Content-Length: 2\r\n\r\nab")
        assert status == 200


def external(name, **spec):
    meta = {"name": "web", "namespace": "default"}
    return msgspec.convert({"metadata": meta, "spec": {"type": "ExternalName", "externalName": name} | spec}, Service)


def found(service, port=80):
    other = msgspec.convert(service_document("other"), Service)
    slices = msgspec.convert(slice_document("other", ServiceEndpoint("10.0.0.9", 8080)), EndpointSlice)
    return (
        IngressBackends([service, other], [slices])
        .resolve("default", msgspec.convert(backend("web", port), IngressBackend))
        .selected
    )


@pytest.mark.parametrize(
    ("service", "endpoint"),
    [
        (external("app.example"), ServiceEndpoint("app.example", 80, True)),
        (
            external("app.example.", ports=[{"port": 80, "targetPort": 8080}]),
            ServiceEndpoint("app.example", 8080, True),
        ),
        (external("192.0.2.1"), ServiceEndpoint("192.0.2.1", 80)),
        (external("other.default.svc.cluster.local"), ServiceEndpoint("10.0.0.9", 8080)),
        (external("other.default.svc"), ServiceEndpoint("10.0.0.9", 8080)),
    ],
    ids=["a name", "a port of its own", "an address", "another Service", "its short name"],
)
def test_external_name_service_is_used_as_the_backend_endpoint(service, endpoint):
    assert found(service) == (endpoint,)


def test_pods_with_addresses_of_both_ip_families_are_reached_by_ipv4():
    service = msgspec.convert(service_document("web"), Service)
    endpoints = ServiceEndpoint("fd00::9", 8080), ServiceEndpoint("10.0.0.9", 8080)
    slices = [msgspec.convert(slice_document("web", each), EndpointSlice) for each in endpoints]
    wanted = msgspec.convert(backend("web", 80), IngressBackend)
    assert IngressBackends([service], slices).resolve("default", wanted).selected == (endpoints[1],)
    assert IngressBackends([service], slices[:1]).resolve("default", wanted).selected == (endpoints[0],)


@pytest.mark.parametrize("name", ["localhost", "a.localhost.", "127.0.0.1", "0.0.0.0", "169.254.1.1"])
def test_external_name_of_a_loopback_or_link_local_address_is_rejected(name):
    with pytest.raises(LookupError, match="points to this machine"):
        found(external(name))


@scenario
async def test_external_name_is_requested_at_its_resolved_address():
    async with program("a") as a:

        class Known(ExternalNameResolver):
            async def resolve(self, name):
                assert name == "app.example"
                return a.ip

        upstream = UpstreamClient(Known(HandClock(0.0)))
        service = external("app.example", ports=[{"port": 80, "targetPort": a.port}])
        async with proxying(EVERYTHING, upstream=upstream, external=[service]) as port:
            assert (await ask(port))["name"] == "a"
            assert dict((await ask(port))["headers"])["host"] == "h"


@scenario
async def test_external_name_resolver_drops_loopback_and_link_local_addresses():
    asked = []

    async def look_up(name):
        asked.append(name)
        return {"good": ["127.0.0.1", "192.0.2.7"], "bad": ["127.0.0.1", "0.0.0.0", "169.254.1.1"]}[name]

    clock = HandClock(0.0)
    names = ExternalNameResolver(clock, look_up)
    for at_s in (0, 9, 11):
        clock.at_s = at_s
        assert await names.resolve("good") == "192.0.2.7"
    assert asked == ["good", "good"]
    with pytest.raises(OSError, match="outside"):
        await names.resolve("bad")


def test_slice_of_names_gives_no_endpoints():
    service = msgspec.convert(service_document("web"), Service)
    document = slice_document("web", ServiceEndpoint("127.0.0.1", 8080)) | {"addressType": "FQDN"}
    backends = IngressBackends([service], [msgspec.convert(document, EndpointSlice)])
    assert backends.resolve("default", msgspec.convert(backend("web"), IngressBackend)).selected == ()
