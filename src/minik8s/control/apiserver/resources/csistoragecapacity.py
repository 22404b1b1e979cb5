"""CSIStorageCapacity: the available capacity of a storage class in one part of the cluster. Defines its validation."""

from minik8s.api import storage_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.syntax.quantity import parse
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_immutable
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.labelselector import validate_label_selector
from minik8s.control.apiserver.rules.nodelabels import selector_warnings


def _validate(capacity: Document) -> list[Cause]:
    name = capacity.get("storageClassName", "")
    causes = validate_label_selector(capacity["nodeTopology"], "nodeTopology") if "nodeTopology" in capacity else []
    causes += errors_to_invalid_causes("storageClassName", name, dns_subdomain_errors(name))
    if parse(capacity.get("capacity", "0")) < 0:
        causes.append(invalid("capacity", capacity["capacity"], "must be greater than or equal to 0"))
    return causes


def _collect_warnings(capacity: Document, old: Document | None) -> list[str]:
    return selector_warnings(capacity.get("nodeTopology", {}), "nodeTopology")


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return [
        *validate_immutable("nodeTopology", new.get("nodeTopology"), old.get("nodeTopology")),
        *validate_immutable("storageClassName", new.get("storageClassName"), old.get("storageClassName")),
    ]


CSISTORAGECAPACITIES = Resource(
    storage_v1.CSISTORAGECAPACITIES,
    needs_revision=True,
    validate=_validate,
    warn=_collect_warnings,
    validate_update=_validate_update,
    has_generation=False,
)
