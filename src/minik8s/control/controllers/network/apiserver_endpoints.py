"""Maintains the Endpoints `default/kubernetes`, with the addresses of the API servers from their EndpointSlices.

Prometheus and `kubectl get endpoints kubernetes` read this object.
"""

from collections.abc import Iterable, Sequence

import msgspec

from minik8s.api.core_v1 import ENDPOINTS, SERVICES
from minik8s.api.discovery_v1 import ENDPOINTSLICES, EndpointSlice
from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.api.meta_v1 import ObjectWithMetadata, document_of, key_of
from minik8s.client.controller import Writes
from minik8s.control.controllers.network.endpointslice import SERVICE_NAME, canonical_json
from minik8s.control.controllers.shared.context import Context, Watch

SKIP_MIRROR = "endpointslice.kubernetes.io/skip-mirror"
_NAMESPACE, _NAME = "default", "kubernetes"
_KEY = f"{_NAMESPACE}/{_NAME}"


def subsets_of(slices: Sequence[EndpointSlice]) -> list[Document]:
    """Returns the subsets of the Endpoints, one for each set of ports."""
    subsets: dict[str, Document] = {}
    for slice_ in slices:
        ports = [
            {name: value for name, value in msgspec.to_builtins(port).items() if value} for port in slice_.ports or ()
        ]
        addresses = [
            {"ip": ip}
            for endpoint in slice_.endpoints or ()
            if endpoint.conditions is None or endpoint.conditions.ready is not False
            for ip in endpoint.addresses
        ]
        if addresses:
            subsets.setdefault(canonical_json(ports), {"addresses": [], "ports": ports})["addresses"] += addresses
    for subset in subsets.values():
        subset["addresses"].sort(key=lambda address: address["ip"])
    return [subset for _, subset in sorted(subsets.items())]


class ApiServerEndpointsController:
    """Copies the API servers' addresses from EndpointSlices to Endpoints. Its only key is the Service `kubernetes`."""

    name = "apiserverendpoints"

    def __init__(self, context: Context) -> None:
        self._services = context.informer(SERVICES)
        self._slices = context.informer(ENDPOINTSLICES)
        self._endpoints = context.informer(ENDPOINTS)
        self._slices.add_index("API servers", _service_keys_of_slice)

    def watches(self) -> Iterable[Watch]:
        return (
            Watch(SERVICES, _kubernetes_service_keys),
            Watch(ENDPOINTS, _kubernetes_service_keys),
            Watch(ENDPOINTSLICES, _service_keys_of_slice),
        )

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        if self._services.get(key) is None:
            return None  # an API server creates the Service again
        subsets = subsets_of(self._slices.by_index("API servers", key))
        endpoints = self._endpoints.get(key)
        if endpoints is None:
            metadata = {"name": _NAME, "namespace": _NAMESPACE, "labels": {SKIP_MIRROR: "true"}}
            try:
                await writes.create(ENDPOINTS, {"metadata": metadata, "subsets": subsets})
            except StatusError as error:
                if error.reason != "AlreadyExists":
                    raise
                return 0.1  # created already, but not in the cache yet
        elif canonical_json(subsets) != canonical_json(document_of(endpoints.subsets or [])):
            patch = {"metadata": {"uid": endpoints.metadata.uid}, "subsets": subsets}
            await writes.patch(ENDPOINTS, _NAME, patch, namespace=_NAMESPACE)
        return None


def _kubernetes_service_keys(obj: ObjectWithMetadata) -> list[str]:
    return [_KEY] if key_of(obj) == _KEY else []


def _service_keys_of_slice(slice_: EndpointSlice) -> list[str]:
    is_theirs = slice_.metadata.namespace == _NAMESPACE and (slice_.metadata.labels or {}).get(SERVICE_NAME) == _NAME
    return [_KEY] if is_theirs else []
