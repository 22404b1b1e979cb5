"""The EndpointSlice mirroring controller: creates EndpointSlices from Endpoints that users wrote.

Users write Endpoints for Services without a selector, for example for servers outside of the cluster. Service proxies
read only EndpointSlices. Each set of ports has one slice for each address family, named after both.
"""

import hashlib
import ipaddress
from collections.abc import Iterable
from typing import Any

import msgspec

from minik8s.api.core_v1 import ENDPOINTS, SERVICES, Endpoints
from minik8s.api.discovery_v1 import ENDPOINTSLICES, EndpointSlice
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import document_of, key_of
from minik8s.client.controller import Writes
from minik8s.control.controllers.network.apiserver_endpoints import SKIP_MIRROR
from minik8s.control.controllers.network.endpointslice import MANAGED_BY, SERVICE_NAME, canonical_json
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.shared.controller_refs import owner_reference

MANAGER = "endpointslicemirroring-controller.k8s.io"
_LEADER = "control-plane.alpha.kubernetes.io/leader"  # Endpoints of an old leader election have no addresses
_ENDPOINTS_MAX = 1000

Document = dict[str, Any]


def mirrored_slices(endpoints: Endpoints) -> dict[str, Document]:
    """Returns the EndpointSlices with the addresses of the Endpoints, by name."""
    meta = endpoints.metadata
    assert meta is not None and meta.name is not None
    labels = dict(meta.labels or {}) | {SERVICE_NAME: meta.name, MANAGED_BY: MANAGER}
    slices: dict[str, Document] = {}
    for subset in endpoints.subsets or ():
        ports = document_of(subset.ports or [])
        for is_ready, addresses in ((True, subset.addresses), (False, subset.notReadyAddresses)):
            for address in addresses or ():
                family = f"IPv{ipaddress.ip_address(address.ip).version}"
                source = msgspec.json.encode([family, ports], order="sorted")
                name = f"{meta.name[:50]}-{hashlib.sha256(source).hexdigest()[:10]}"
                document = slices.setdefault(name, {"addressType": family, "endpoints": [], "ports": ports})
                document["metadata"] = {
                    "name": name,
                    "namespace": meta.namespace,
                    "labels": labels,
                    "ownerReferences": [owner_reference(endpoints, ENDPOINTS)],
                }
                if len(document["endpoints"]) < _ENDPOINTS_MAX:
                    document["endpoints"].append(_endpoint_document(address, is_ready=is_ready))
    return slices


class EndpointSliceMirroringController:
    """Mirrors Endpoints of Services without a selector to EndpointSlices.

    Keys are Endpoints, named like their Service.
    """

    name = "endpointslicemirroring"

    def __init__(self, context: Context) -> None:
        self._services = context.informer(SERVICES)
        self._endpoints = context.informer(ENDPOINTS)
        self._slices = context.informer(ENDPOINTSLICES)
        self._slices.add_index("mirrored", _mirrored_service_keys)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(SERVICES, lambda service: [key_of(service)]),
            Watch(ENDPOINTS, lambda endpoints: [key_of(endpoints)]),
            Watch(ENDPOINTSLICES, _mirrored_service_keys),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        endpoints = self._endpoints.get(key)
        desired = mirrored_slices(endpoints) if endpoints and self._is_mirrored(endpoints, key) else {}
        for slice_ in self._slices.by_index("mirrored", key):
            name, namespace = slice_.metadata.name, slice_.metadata.namespace
            document = desired.pop(name, None)
            if document is None:
                await writes.delete(ENDPOINTSLICES, name, namespace=namespace, uid=slice_.metadata.uid)
            elif _comparable_content(slice_) != canonical_json([document["endpoints"], document["metadata"]["labels"]]):
                meta = {"uid": slice_.metadata.uid}
                meta |= {"labels": dict.fromkeys(slice_.metadata.labels or {}) | document["metadata"]["labels"]}
                patch = {"metadata": meta, "endpoints": document["endpoints"]}
                await writes.patch(ENDPOINTSLICES, name, patch, namespace=namespace)
        for document in desired.values():
            try:
                await writes.create(ENDPOINTSLICES, document)
            except StatusError as error:
                if error.reason != "AlreadyExists":
                    raise
                return 0.1  # created by an earlier request, but not in the cache yet
        return None

    def _is_mirrored(self, endpoints: Endpoints, key: str) -> bool:
        service, meta = self._services.get(key), endpoints.metadata
        assert meta is not None
        is_left_out = (meta.labels or {}).get(SKIP_MIRROR) == "true" or _LEADER in (meta.annotations or {})
        has_selector = service is None or bool(service.spec and service.spec.selector)
        return not (is_left_out or has_selector or meta.deletionTimestamp)


def _endpoint_document(address: Any, *, is_ready: bool) -> Document:
    endpoint: Document = {"addresses": [address.ip], "conditions": {"ready": is_ready}}
    for name in ("hostname", "nodeName"):
        if value := getattr(address, name):
            endpoint[name] = value
    if address.targetRef:
        endpoint["targetRef"] = document_of(address.targetRef)
    return endpoint


def _comparable_content(slice_: EndpointSlice) -> str:
    endpoints = document_of(slice_.endpoints or [])
    for endpoint in endpoints:
        endpoint["conditions"] = {"ready": endpoint["conditions"].get("ready")}
    assert slice_.metadata is not None
    return canonical_json([endpoints, slice_.metadata.labels])


def _mirrored_service_keys(slice_: EndpointSlice) -> list[str]:
    labels = (slice_.metadata.labels if slice_.metadata else None) or {}
    if labels.get(MANAGED_BY) != MANAGER or not labels.get(SERVICE_NAME):
        return []
    return [f"{slice_.metadata.namespace}/{labels[SERVICE_NAME]}"]
