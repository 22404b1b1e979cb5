"""PersistentVolumeClaim: a request for storage, and the volume that is bound to it.

Defines its defaults, validation and table columns.
"""

from fractions import Fraction
from typing import Any

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.quantity import parse
from minik8s.api.validation_causes import forbidden, invalid, not_supported
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.access_modes import access_modes_cell
from minik8s.control.apiserver.rules.claimspec import default_claim_spec, validate_claim_spec
from minik8s.control.apiserver.rules.podwarnings import STORAGE, fractional_byte_warnings
from minik8s.control.apiserver.rules.storageclassname import (
    CLASS_ANNOTATION,
    storage_class_warnings,
)
from minik8s.control.apiserver.rules.volumecolumns import ATTRIBUTES_CLASS, MODE, STORAGE_CLASS
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

_RESIZE_STATUSES = (
    "ControllerResizeInProgress",
    "ControllerResizeInfeasible",
    "NodeResizeInProgress",
    "NodeResizeInfeasible",
    "NodeResizePending",
)
_SUPPORTED_SOURCES = (("", "PersistentVolumeClaim"), ("snapshot.storage.k8s.io", "VolumeSnapshot"))
_ATTRIBUTES_CLASS = "volumeAttributesClassName"


def _set_defaults(claim: Document) -> None:
    default_claim_spec(claim.setdefault("spec", {}))
    claim.setdefault("status", {}).setdefault("phase", "Pending")


def _default_phase(new: Document, old: Document | None = None) -> None:
    new["status"] = {"phase": "Pending"} | new.get("status", {})


def _prepare_for_create(claim: Document) -> None:
    claim["status"] = {}  # As upstream, validating webhooks see no phase.
    _sync_data_sources(claim.setdefault("spec", {}))


def _prepare_for_update(new: Document, old: Document) -> None:
    old_spec = old.get("spec", {})
    _sync_data_sources(new["spec"], had_source="dataSource" in old_spec or "dataSourceRef" in old_spec)
    _sync_data_sources(old_spec, had_source=True)  # Old objects may have only one of the two fields.


def _sync_data_sources(spec: Document, *, had_source: bool = False) -> None:
    """Makes dataSource and dataSourceRef agree.

    As upstream, each is derived from the other. A dataSource of an unsupported kind is removed, unless the claim
    `had_source` before this write.
    """
    is_cross_namespace = bool(spec.get("dataSourceRef", {}).get("namespace"))
    if is_cross_namespace and not had_source:  # Cross-namespace sources belong to a disabled feature.
        del spec["dataSourceRef"]
    source = spec.get("dataSource", {})
    reference = spec.get("dataSourceRef", {})
    if reference:
        if not is_cross_namespace:
            spec.setdefault("dataSource", dict(reference))
    elif source and (had_source or (source.get("apiGroup", ""), source.get("kind")) in _SUPPORTED_SOURCES):
        spec["dataSourceRef"] = dict(source)
    else:
        spec.pop("dataSource", None)


def _validate(claim: Document) -> list[Cause]:
    return validate_claim_spec(claim["spec"], "spec")


def _collect_warnings(claim: Document, old: Document | None) -> list[str]:
    return [
        *storage_class_warnings(claim),
        *fractional_byte_warnings(claim["spec"]["resources"], "spec.resources", STORAGE),
    ]


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return [
        *_validate_class_annotation_update(new, old),
        *_validate_spec_update(new["spec"], old),
        *_validate_attributes_class_update(new["spec"], old),
    ]


def _validate_class_annotation_update(new: Document, old: Document) -> list[Cause]:
    """The annotation with the storage class is immutable, except that the field storageClassName may replace it."""
    annotation = _class_annotation(new)
    old_annotation = _class_annotation(old)
    if annotation == old_annotation:
        return []
    had_field = "storageClassName" in old.get("spec", {})
    moves_class_to_field = not had_field and new["spec"].get("storageClassName") == old_annotation
    if not annotation and old_annotation is not None and moves_class_to_field:
        return []
    return [invalid(f"metadata.annotations.{CLASS_ANNOTATION}", annotation or "", "field is immutable")]


def _validate_spec_update(spec: Document, old: Document) -> list[Cause]:
    """The spec is immutable, except for a few fields, and for the size of a bound claim."""
    old_spec = old.get("spec", {})
    status = old.get("status", {})
    mutable_fields = _mutable_fields(spec, old)
    requested = _requested_storage(spec)
    old_requested = _requested_storage(old_spec)

    causes = []
    resizes_unbound = requested != old_requested and status.get("phase") != "Bound"
    if resizes_unbound or _immutable_part(spec, mutable_fields) != _immutable_part(old_spec, mutable_fields):
        why = f"spec is immutable after creation except resources.requests and {_ATTRIBUTES_CLASS} for bound claims"
        causes.append(forbidden("spec", why))
    # A failed expansion may be reduced again, but not below the current capacity.
    if requested < old_requested and requested <= parse(status.get("capacity", {}).get("storage", "0")):
        causes.append(forbidden("spec.resources.requests.storage", "field can not be less than status.capacity"))
    return causes


def _validate_attributes_class_update(spec: Document, old: Document) -> list[Cause]:
    """The attributes class cannot be cleared once the volume has one."""
    attributes_class = spec.get(_ATTRIBUTES_CLASS)
    clears_class = not attributes_class and attributes_class != old.get("spec", {}).get(_ATTRIBUTES_CLASS)
    if not clears_class or "currentVolumeAttributesClassName" not in old.get("status", {}):
        return []
    value = "nil" if attributes_class is None else "empty string"
    why = f"update to {value} is forbidden when status.currentVolumeAttributesClassName is not nil"
    return [forbidden(f"spec.{_ATTRIBUTES_CLASS}", why)]


def _class_annotation(claim: Document) -> str | None:
    annotation: str | None = claim["metadata"].get("annotations", {}).get(CLASS_ANNOTATION)
    return annotation


def _requested_storage(spec: Document) -> Fraction:
    return parse(spec.get("resources", {}).get("requests", {}).get("storage", "0"))


def _mutable_fields(spec: Document, old: Document) -> list[str]:
    """Returns the fields of the spec that this update may change, besides the requests."""
    old_spec = old.get("spec", {})
    fields = []
    if not old_spec.get("volumeName"):
        fields.append("volumeName")
    if "storageClassName" not in old_spec and _class_annotation(old) in (None, spec.get("storageClassName")):
        fields.append("storageClassName")
    if old.get("status", {}).get("phase") == "Bound":
        fields.append(_ATTRIBUTES_CLASS)
    return fields


def _immutable_part(spec: Document, mutable_fields: list[str]) -> Document:
    immutable = {field: value for field, value in spec.items() if field not in mutable_fields}
    immutable["resources"] = {part: value for part, value in spec.get("resources", {}).items() if part != "requests"}
    return immutable


def _validate_status(new: Document, old: Document) -> list[Cause]:
    status = new.get("status", {})
    causes = []
    for name, resize_status in status.get("allocatedResourceStatuses", {}).items():
        if resize_status not in _RESIZE_STATUSES:
            causes.append(not_supported("status.allocatedResourceStatuses", name, _RESIZE_STATUSES))
    for field in ("capacity", "allocatedResources"):
        for name, amount in status.get(field, {}).items():
            if parse(amount) <= -1:
                causes.append(
                    invalid(f"status.{field}[{name}]", int(parse(amount)), "must be a valid resource quantity")
                )
    return causes


def _table_cells(claim: Document, now_s: float) -> list[Any]:
    spec = claim.get("spec", {})
    status = claim.get("status", {})
    is_terminating = "deletionTimestamp" in claim["metadata"]
    volume = spec.get("volumeName", "")
    return [
        "Terminating" if is_terminating else status.get("phase", ""),
        volume,
        status.get("capacity", {}).get("storage", "0") if volume else "",
        access_modes_cell(status.get("accessModes", [])) if volume else "",
    ]


PERSISTENTVOLUMECLAIMS = Resource(
    core_v1.PERSISTENTVOLUMECLAIMS,
    returns_deleted=True,
    short_names=("pvc",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Status", description="Whether it has a volume."),
        Column("Volume", description="The volume it has."),
        Column("Capacity", description="How much fits."),
        Column("Access Modes", description="How the volume may be mounted."),
        STORAGE_CLASS,
        ATTRIBUTES_CLASS,
        AGE,
        MODE,
    ),
    cells=_table_cells,
    default=_set_defaults,
    first_status={"phase": "Pending"},
    on_create=_prepare_for_create,
    on_update=_prepare_for_update,
    default_stored=_default_phase,
    default_status=_default_phase,
    validate=_validate,
    validate_status=_validate_status,
    warn=_collect_warnings,
    validate_update=_validate_update,
    has_generation=False,
)
