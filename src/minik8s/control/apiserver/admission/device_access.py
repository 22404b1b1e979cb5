"""Checks who may use devices of others, and who may allocate devices. As upstream's storage of ResourceClaims.

Claims with admin access get devices that other claims have. So they are only allowed in namespaces that an
administrator has labelled. Changing the allocation or the users of a claim needs the permission for
`resourceclaims/binding`, which the scheduler has, beside that for the status.

Changing the state of devices needs a permission for `resourceclaims/driver` and the name of their driver: with the verb
`arbitrary-node:update` for all claims, or with `associated-node:update` for claims on the node of the driver's pod.
"""

from collections.abc import Iterable

from minik8s.api import errors
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden
from minik8s.control.apiserver.admission.authorizing_plugin import AuthorizingPlugin
from minik8s.control.apiserver.request.admission import AdmissionAttributes

_LABEL = "resource.kubernetes.io/admin-access"
_NODE_NAME = "authentication.kubernetes.io/node-name"
_GROUP = "resource.k8s.io"
_CLAIMS, _TEMPLATES = f"resourceclaims.{_GROUP}", f"resourceclaimtemplates.{_GROUP}"


class DeviceAccessCheck(AuthorizingPlugin):
    """Rejects ResourceClaims with admin access outside of labelled namespaces, and foreign changes of allocations."""

    on_create = (_CLAIMS, _TEMPLATES)
    on_update = (f"{_CLAIMS}/status",)

    async def validate(self, document: Document, attributes: AdmissionAttributes) -> None:
        """Raises StatusError Invalid, as upstream."""
        if causes := await self.permission_errors(document, attributes):
            raise errors.invalid(attributes.resource.kind, _GROUP, attributes.name, causes)

    async def permission_errors(self, document: Document, attributes: AdmissionAttributes) -> list[Cause]:
        causes = []
        path = _admin_access_field_path(document, attributes)
        if path and not await _has_admin_access_label(attributes):
            why = f"admin access to devices requires the `{_LABEL}: true` label on the containing namespace"
            causes.append(forbidden(path, why))
        if attributes.subresource and _allocation_and_reservations(document) != _allocation_and_reservations(
            attributes.old or {}
        ):
            verb = attributes.request.verb if attributes.request else attributes.verb
            if refusal := await self.forbidden_message(
                attributes, verb, _GROUP, "resourceclaims", "", subresource="binding"
            ):
                why = "changing status.allocation or status.reservedFor requires "
                why += f'resource="resourceclaims/binding", verb="{verb}" permission: {refusal}'
                causes.append(forbidden("status.allocation", why))
        if attributes.subresource and (document.get("status") or {}).get("allocation"):
            causes += await self._driver_permission_errors(document, attributes)
        return causes

    async def _driver_permission_errors(self, document: Document, attributes: AdmissionAttributes) -> list[Cause]:
        """Returns an error for each driver whose devices change their state without the user's permission."""
        verb = attributes.request.verb if attributes.request else attributes.verb
        verbs = [f"arbitrary-node:{verb}"]
        if _is_service_account_on_node(attributes, _allocated_node_name(document["status"]["allocation"])):
            verbs.insert(0, f"associated-node:{verb}")
        causes = []
        for driver in sorted(_changed_drivers(document, attributes.old or {})):
            if refusal := await self._driver_forbidden_message(attributes, verbs, driver):
                why = f'changing status.devices requires resource="resourceclaims/driver", verb="[{" ".join(verbs)}]" '
                causes.append(forbidden("status.devices", f"{why}permission: {refusal}"))
        return causes

    async def _driver_forbidden_message(
        self, attributes: AdmissionAttributes, verbs: Iterable[str], driver: str
    ) -> str:
        """Returns "" if the user may do one of the verbs for a driver, or else why not."""
        refusals = []
        for verb in verbs:
            refusal = await self.forbidden_message(
                attributes,
                verb,
                _GROUP,
                "resourceclaims",
                driver,
                subresource="driver",
                namespace=attributes.namespace,
            )
            if not refusal:
                return ""
            refusals.append(refusal)
        return refusals[0]


async def _has_admin_access_label(attributes: AdmissionAttributes) -> bool:
    namespace = await attributes.reader.get("namespaces", "", attributes.namespace) or {"metadata": {}}
    return (namespace["metadata"].get("labels") or {}).get(_LABEL) == "true"


def _admin_access_field_path(document: Document, attributes: AdmissionAttributes) -> str:
    """Returns the first field that asks for admin access, or grants it newly; "" if there is none."""
    if attributes.subresource:
        if any(result.get("adminAccess") for result in _allocation_results(attributes.old or {})):
            return ""  # An allocation cannot be changed.
        granted = (index for index, result in enumerate(_allocation_results(document)) if result.get("adminAccess"))
        return next((f"status.allocation.devices.results[{index}].adminAccess" for index in granted), "")
    spec = document.get("spec") or {}
    claim = spec if attributes.resource.group_resource == f"resourceclaims.{_GROUP}" else spec.get("spec") or {}
    for index, request in enumerate((claim.get("devices") or {}).get("requests") or ()):
        if (request.get("exactly") or {}).get("adminAccess"):
            return f"spec.devices.requests[{index}].adminAccess"
    return ""


def _allocation_results(claim: Document) -> Iterable[Document]:
    allocation = (claim.get("status") or {}).get("allocation") or {}
    return (allocation.get("devices") or {}).get("results") or ()


def _allocation_and_reservations(claim: Document) -> tuple[Document | None, list[Document]]:
    status = claim.get("status") or {}
    return status.get("allocation"), status.get("reservedFor") or []


def _changed_drivers(new: Document, old: Document) -> set[str]:
    """Returns the drivers of the devices whose state differs between two versions of a claim."""
    before, after = _device_statuses(old), _device_statuses(new)
    return {key[0] for key in before.keys() | after.keys() if before.get(key) != after.get(key)}


def _device_statuses(claim: Document) -> dict[tuple[str, ...], Document]:
    devices = (claim.get("status") or {}).get("devices") or ()
    return {
        tuple(str(each.get(part, "")) for part in ("driver", "pool", "device", "shareID")): each for each in devices
    }


def _allocated_node_name(allocation: Document) -> str:
    """Returns the name of the node to which the devices of a claim belong; "" if other nodes can use them, too."""
    match (allocation.get("nodeSelector") or {}).get("nodeSelectorTerms"):
        case [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": [str(name)]}], **other}]:
            return "" if other.get("matchExpressions") else name
    return ""


def _is_service_account_on_node(attributes: AdmissionAttributes, node: str) -> bool:
    """Returns whether the user is a ServiceAccount whose pod is on this node."""
    is_account = attributes.user_name.startswith("system:serviceaccount:")
    return bool(node) and is_account and [*attributes.extra.get(_NODE_NAME, ())] == [node]
