"""Small objects of the API, as this area's tests need them."""

from typing import Any

import msgspec

from minik8s.api.core_v1 import Service
from minik8s.api.discovery_v1 import EndpointSlice
from minik8s.api.networking_v1 import Ingress, IngressClass
from minik8s.node.endpoints.slices import ServiceEndpoint
from minik8s.node.ingress.reverse_proxy.backends import IngressBackends

NGINX = "nginx.ingress.kubernetes.io/"


def ingress(
    *rules: tuple[str, str, str],
    name: str = "web",
    created: int = 1,
    annotations: dict[str, str] | None = None,
    path_type: str = "Prefix",
    **spec: Any,
) -> Ingress:
    """An Ingress of `rules`: host, path, and the service that is to answer, at its port 80."""
    made = [
        {
            **({"host": host} if host else {}),
            "http": {"paths": [{"path": path, "pathType": path_type, "backend": backend(service)}]},
        }
        for host, path, service in rules
    ]
    meta = {"name": name, "namespace": "default", "creationTimestamp": f"2026-01-01T00:00:{created:02}Z"}
    document = {"metadata": meta | {"annotations": annotations or {}}, "spec": {"rules": made} | spec}
    return msgspec.convert(document, Ingress)


def backend(service: str, port: int | str = 80) -> dict[str, Any]:
    return {"service": {"name": service, "port": {"name" if isinstance(port, str) else "number": port}}}


def ingress_class(name: str, controller: str, *, is_default: bool = False) -> IngressClass:
    annotations = {"ingressclass.kubernetes.io/is-default-class": "true"} if is_default else {}
    document = {"metadata": {"name": name, "annotations": annotations}, "spec": {"controller": controller}}
    return msgspec.convert(document, IngressClass)


def service_document(name: str) -> dict[str, Any]:
    ports = [{"name": "http", "port": 80, "targetPort": 8080}, {"name": "metrics", "port": 9090}]
    return {"metadata": {"name": name, "namespace": "default"}, "spec": {"ports": ports, "selector": {"app": name}}}


def slice_document(name: str, *endpoints: ServiceEndpoint, port: str = "http", **conditions: bool) -> dict[str, Any]:
    """The slice of a Service's port; all of its endpoints have the first one's number."""
    return {
        "metadata": {"name": f"{name}-1", "namespace": "default", "labels": {"kubernetes.io/service-name": name}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [each.ip], "conditions": {"ready": True} | conditions} for each in endpoints],
        "ports": [{"name": port, "port": endpoints[0].port, "protocol": "TCP"}] if endpoints else [],
    }


def backends(*names: str) -> IngressBackends:
    """Services, each with one endpoint, whose address `address_of` knows."""
    return IngressBackends(
        [msgspec.convert(service_document(name), Service) for name in names],
        [msgspec.convert(slice_document(name, address_of(name)), EndpointSlice) for name in names],
    )


def address_of(name: str) -> ServiceEndpoint:
    return ServiceEndpoint(f"10.0.0.{sum(name.encode()) % 250 + 1}", 8080)


def services_with(sources: dict[Any, str] | None = None, /, **endpoints: list[ServiceEndpoint]) -> IngressBackends:
    documents = []
    for name, listed in endpoints.items():
        documents += [slice_document(name, endpoint) for endpoint in listed]
    services = msgspec.convert([service_document(name) for name in endpoints], list[Service])
    return IngressBackends(services, msgspec.convert(documents, list[EndpointSlice]), sources)
