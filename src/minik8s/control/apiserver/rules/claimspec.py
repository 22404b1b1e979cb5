"""The spec of a PersistentVolumeClaim, or of a template for one: defaults and validation."""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.syntax.quantity import parse
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_one_of
from minik8s.control.apiserver.rules.access_modes import VOLUME_MODES, validate_access_modes
from minik8s.control.apiserver.rules.labelselector import validate_label_selector

_DATA_SOURCE_FIELDS = ("apiGroup", "kind", "name")


def default_claim_spec(spec: Document) -> None:
    """Fills in the defaults, as kube-apiserver."""
    spec.setdefault("resources", {})
    spec.setdefault("volumeMode", "Filesystem")


def validate_claim_spec(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the spec of a claim after defaulting."""
    modes = spec.get("accessModes", [])
    causes = [] if modes else [required(f"{path}.accessModes", "at least 1 access mode is required")]
    if "selector" in spec:
        causes += validate_label_selector(spec["selector"], f"{path}.selector")
    causes += validate_access_modes(modes, f"{path}.accessModes")
    causes += _validate_storage_request(spec["resources"], f"{path}.resources[storage]")
    causes += _validate_class_name(spec, path, "storageClassName")
    causes += validate_one_of(f"{path}.volumeMode", spec["volumeMode"], VOLUME_MODES)
    causes += _validate_data_sources(spec, path)
    causes += _validate_class_name(spec, path, "volumeAttributesClassName")
    return causes


def _validate_storage_request(resources: Document, path: str) -> list[Cause]:
    amount = resources.get("requests", {}).get("storage")
    if amount is None:
        return [required(path)]
    if parse(amount) <= 0:
        return [invalid(path, amount, "must be greater than zero")]
    return []


def _validate_data_sources(spec: Document, path: str) -> list[Cause]:
    """Returns errors for dataSource and dataSourceRef. If both are set, they must name the same object."""
    causes = []
    for field in ("dataSource", "dataSourceRef"):
        if field in spec:
            causes += _validate_data_source(spec[field], f"{path}.{field}")
    if "dataSource" in spec and "dataSourceRef" in spec:
        source = spec["dataSource"]
        reference = spec["dataSourceRef"]
        if any(source.get(field) != reference.get(field) for field in _DATA_SOURCE_FIELDS):
            causes.append(invalid(path, {}, "must match dataSourceRef"))
    return causes


def _validate_class_name(spec: Document, path: str, field: str) -> list[Cause]:
    name = spec.get(field)
    return errors_to_invalid_causes(f"{path}.{field}", name, dns_subdomain_errors(name)) if name else []


def _validate_data_source(source: Document, path: str) -> list[Cause]:
    causes = [required(f"{path}.{part}") for part in ("name", "kind") if not source.get(part)]
    if group := source.get("apiGroup"):
        return causes + errors_to_invalid_causes(f"{path}.apiGroup", group, dns_subdomain_errors(group))
    if source.get("kind") != "PersistentVolumeClaim":
        why = "must be 'PersistentVolumeClaim' when referencing the default apiGroup"
        causes.append(invalid(path, source.get("kind", ""), why))
    return causes
