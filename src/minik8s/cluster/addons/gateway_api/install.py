"""Installs the Gateway API in a running cluster, for `minik8s up --gateway-api`."""

import http.client
from typing import Any

from minik8s.api.documents import is_condition_true
from minik8s.cluster.addons.gateway_api.definitions import gateway_api_crds
from minik8s.cluster.clients.api import ApiClient
from minik8s.node.ingress.gateway.kinds import GROUP

_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def ensure_crds(api: ApiClient) -> bool:
    """Create missing definitions, and replace older ones. Returns False if the API does not respond.

    They belong to the field manager `kubectl`, so that users can replace them with `kubectl apply --server-side`.
    """
    try:
        existing = {each["metadata"]["name"]: each for each in api.get(_DEFINITIONS)["items"]}
        for definition in gateway_api_crds():
            name = definition["metadata"]["name"]
            if name not in existing or _crd_bundle_version(existing[name]["metadata"]) < _crd_bundle_version(
                definition["metadata"]
            ):
                api.apply(f"{_DEFINITIONS}/{name}", definition, manager="kubectl")
    except (OSError, http.client.HTTPException):
        return False
    return True


def has_accepted_gateway_class(api: ApiClient) -> bool:
    """Whether the ingress controller has accepted a GatewayClass, after which Gateways are served."""
    try:
        classes = api.get(f"/apis/{GROUP}/v1/gatewayclasses")["items"]
    except (OSError, http.client.HTTPException):
        return False
    return any(is_condition_true(gateway_class, "Accepted") for gateway_class in classes)


def _crd_bundle_version(metadata: dict[str, Any]) -> list[int]:
    """Return the release of the Gateway API to which a definition belongs; a preview counts as its release."""
    text = metadata.get("annotations", {}).get(f"{GROUP}/bundle-version", "").lstrip("v").partition("-")[0]
    return [int(part) for part in text.split(".") if part.isdecimal()]
