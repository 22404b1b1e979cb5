"""The admission plugin LoopbackEndpoints: rejects loopback addresses in EndpointSlices and Endpoints.

Upstream does this in validation. Here it is a plugin, so that --allow-loopback-endpoints can disable it for clusters
whose pods have addresses in 127.0.0.0/8 (the engine `process`).
"""

from collections.abc import Iterator
from functools import partial

from minik8s.api import errors
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid, validate_until_cause_limit
from minik8s.control.apiserver.bodies.background_processing import run_in_thread_if_large
from minik8s.control.apiserver.request.admission import AdmissionAttributes, AdmissionPlugin
from minik8s.control.apiserver.rules.endpoint_ip import LOOPBACK_WRONG, is_loopback


class LoopbackEndpoints(AdmissionPlugin):
    """Rejects EndpointSlices and Endpoints with loopback addresses, which would lead to the node itself."""

    on_create = on_update = ("endpoints", "endpointslices.discovery.k8s.io")

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Invalid."""
        validate = partial(validate_until_cause_limit, partial(_loopback_address_errors, document, attributes.old))
        if causes := await run_in_thread_if_large(attributes.resource, attributes.size_bytes, validate):
            raise errors.invalid(attributes.resource.kind, attributes.resource.group, attributes.name, causes)


def _loopback_address_errors(document: Document, old: Document | None) -> list[Cause]:
    """Returns errors for loopback addresses. As upstream, an update that does not change the endpoints has none."""
    loopbacks = [(path, text) for path, text in _endpoint_addresses(document) if is_loopback(text)]
    if not loopbacks:
        return []
    if old is not None and dict(_endpoint_addresses(document)) == dict(_endpoint_addresses(old)):
        return []
    return [invalid(path, text, LOOPBACK_WRONG) for path, text in loopbacks]


def _endpoint_addresses(document: Document) -> Iterator[tuple[str, str]]:
    """Returns (field path, address) of all endpoints."""
    if document.get("addressType") != "FQDN":
        for index, endpoint in enumerate(document.get("endpoints") or ()):
            for position, text in enumerate(endpoint.get("addresses", ())):
                yield f"endpoints[{index}].addresses[{position}]", text
    for index, subset in enumerate(document.get("subsets", ())):
        for field in ("addresses", "notReadyAddresses"):
            for position, address in enumerate(subset.get(field, ())):
                yield f"subsets[{index}].{field}[{position}].ip", address.get("ip", "")
