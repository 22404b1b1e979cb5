"""PersistentVolume: storage that is independent of pods, and can be bound to a claim.

Defines its defaults, validation and table columns.
"""

from posixpath import normpath
from typing import Any

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.syntax.quantity import parse
from minik8s.api.validation_causes import forbidden, invalid, not_supported, required
from minik8s.api.volumes.host_path_ties import TIED_NODE
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    validate_immutable,
    validate_one_of,
)
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.access_modes import VOLUME_MODES, access_modes_cell, validate_access_modes
from minik8s.control.apiserver.rules.affinity import validate_node_selector
from minik8s.control.apiserver.rules.nodelabels import RENAMED, expression_warnings
from minik8s.control.apiserver.rules.persistent_volume_source import SOURCES, WITHOUT_MOUNT_OPTIONS, validate_sources
from minik8s.control.apiserver.rules.status import accept_any_status
from minik8s.control.apiserver.rules.storageclassname import CLASS_ANNOTATION, CLASS_DEPRECATED
from minik8s.control.apiserver.rules.storagesource import set_storage_source_defaults
from minik8s.control.apiserver.rules.volumecolumns import ATTRIBUTES_CLASS, MODE, STORAGE_CLASS
from minik8s.control.apiserver.table_columns import AGE, NAME, Column
from minik8s.kit.data.json_tree import deep_copy

_RECLAIM_POLICIES = ("Delete", "Recycle", "Retain")
_MOUNT_OPTIONS_ANNOTATION = "volume.beta.kubernetes.io/mount-options"
_DEPRECATED_ANNOTATIONS = {
    CLASS_ANNOTATION: CLASS_DEPRECATED,
    _MOUNT_OPTIONS_ANNOTATION: 'deprecated since v1.31; use "mountOptions" attribute instead',
}
_REMOVED_SOURCES = {
    "cephfs": "deprecated in v1.28, non-functional in v1.31+",
    "photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
    "scaleIO": "deprecated in v1.16, non-functional in v1.22+",
    "storageos": "deprecated in v1.22, non-functional in v1.25+",
    "glusterfs": "deprecated in v1.25, non-functional in v1.26+",
    "rbd": "deprecated in v1.28, non-functional in v1.31+",
}
_REPORTED_FIELDS = {"storageos": "storageOS"}  # how upstream's warnings spell a field


def _set_defaults(volume: Document) -> None:
    spec = volume.setdefault("spec", {})
    spec["persistentVolumeReclaimPolicy"] = spec.get("persistentVolumeReclaimPolicy") or "Retain"
    spec.setdefault("volumeMode", "Filesystem")
    set_storage_source_defaults(spec)


def _default_phase(new: Document, old: Document) -> None:
    new["status"] = {"phase": "Pending"} | new.get("status", {})


def _prepare_for_create(volume: Document) -> None:
    if created := volume["metadata"].get("creationTimestamp"):
        volume["status"]["lastPhaseTransitionTime"] = created


def _keep_tie(new: Document, old: Document) -> None:
    """`kubectl replace` drops annotations in passing, and the next pod would start without the volume's files."""
    if node := (old["metadata"].get("annotations") or {}).get(TIED_NODE):
        annotations = new["metadata"].get("annotations") or {}
        new["metadata"]["annotations"] = {TIED_NODE: node} | annotations


def _set_phase_transition_time(new: Document, old: Document, now: str) -> None:
    """Sets lastPhaseTransitionTime when the phase changes, unless the client sets it."""
    status = new.get("status", {})
    old_status = old.get("status", {})
    field = "lastPhaseTransitionTime"
    has_new_phase = status.get("phase") != old_status.get("phase")
    has_time_from_client = status.get(field) not in (None, old_status.get(field))
    if has_new_phase and not has_time_from_client:
        status[field] = now
    elif not has_new_phase and field in old_status:
        status.setdefault(field, old_status[field])


def _validate(volume: Document) -> list[Cause]:
    spec = volume["spec"]
    causes = [] if spec.get("accessModes") else [required("spec.accessModes")]
    causes += validate_access_modes(spec.get("accessModes", []), "spec.accessModes")
    causes += _validate_capacity(spec)
    reclaim_policy = spec["persistentVolumeReclaimPolicy"]
    causes += validate_one_of("spec.persistentVolumeReclaimPolicy", reclaim_policy, _RECLAIM_POLICIES)
    if "nodeAffinity" in spec:
        causes += _validate_affinity(spec["nodeAffinity"], "spec.nodeAffinity.required")
    causes += validate_sources(spec, "spec")
    if reclaim_policy == "Recycle" and _is_root_path(spec.get("hostPath", {}).get("path", "")):
        why = "may not be 'recycle' for a hostPath mount of '/'"
        causes.append(forbidden("spec.persistentVolumeReclaimPolicy", why))
    if name := spec.get("storageClassName"):
        causes += errors_to_invalid_causes("spec.storageClassName", name, dns_subdomain_errors(name))
    causes += validate_one_of("spec.volumeMode", spec["volumeMode"], VOLUME_MODES)
    if "volumeAttributesClassName" in spec:
        causes += _validate_attributes_class(spec, "spec.volumeAttributesClassName")
    has_mount_options = _MOUNT_OPTIONS_ANNOTATION in volume["metadata"].get("annotations", {})
    if has_mount_options and not WITHOUT_MOUNT_OPTIONS.isdisjoint(spec):
        why = "may not specify mount options for this volume type"
        causes.append(forbidden(f"metadata.annotations.{_MOUNT_OPTIONS_ANNOTATION}", why))
    return causes


def _validate_capacity(spec: Document) -> list[Cause]:
    capacity = spec.get("capacity", {})
    causes = []
    if not capacity:
        causes.append(required("spec.capacity"))
    if set(capacity) != {"storage"}:
        reported_value = dict(sorted(capacity.items())) if "capacity" in spec else None
        causes.append(not_supported("spec.capacity", reported_value, ["storage"]))
    for name, amount in capacity.items():
        if parse(amount) <= -1:  # This error reports a whole number, which is not negative for an amount above -1.
            causes.append(invalid(f"spec.capacity[{name}]", int(parse(amount)), "must be a valid resource quantity"))
        if parse(amount) <= 0:
            causes.append(invalid(f"spec.capacity[{name}]", amount, "must be greater than zero"))
    return causes


def _validate_affinity(affinity: Document, path: str) -> list[Cause]:
    if "required" not in affinity:
        return [required(path, "must specify required node constraints")]
    return validate_node_selector(affinity["required"], path)


def _is_root_path(path: str) -> bool:
    return path != "" and normpath(path).strip("/") == ""


def _validate_attributes_class(spec: Document, path: str) -> list[Cause]:
    name = spec["volumeAttributesClassName"]
    if name:
        causes = errors_to_invalid_causes(path, name, dns_subdomain_errors(name))
    else:
        causes = [required(path, "an empty string is disallowed")]
    if "csi" not in spec:
        causes.append(required("spec.csi", "has to be specified when using volumeAttributesClassName"))
    return causes


def _collect_warnings(volume: Document, old: Document | None) -> list[str]:
    spec = volume["spec"]
    annotations = volume["metadata"].get("annotations", {})
    warnings = [
        f"metadata.annotations[{key}]: {why}" for key, why in _DEPRECATED_ANNOTATIONS.items() if key in annotations
    ]
    if spec["persistentVolumeReclaimPolicy"] == "Recycle":
        instead = "Instead, the recommended approach is to use dynamic provisioning."
        warnings.append(f"spec.persistentVolumeReclaimPolicy: The Recycle reclaim policy is deprecated. {instead}")
    terms = spec.get("nodeAffinity", {}).get("required", {}).get("nodeSelectorTerms", ())
    for index, term in enumerate(terms):
        if expressions := term.get("matchExpressions"):
            path = f"spec.nodeAffinity.required.nodeSelectorTerms[{index}].matchExpressions"
            warnings += expression_warnings(expressions, path)
    for source, why in _REMOVED_SOURCES.items():
        if source in spec:
            warnings.append(f"spec.{_REPORTED_FIELDS.get(source, source)}: {why}")
    return warnings


def _validate_update(new: Document, old: Document) -> list[Cause]:
    spec = new["spec"]
    old_spec = old.get("spec", {})
    causes = []
    if _changes_source(spec, old_spec):
        path = "spec.persistentvolumesource"
        causes.append(forbidden(path, f"{path} is immutable after creation"))
    causes += validate_immutable("volumeMode", spec["volumeMode"], old_spec.get("volumeMode", "Filesystem"))

    affinity = spec.get("nodeAffinity")
    old_affinity = old_spec.get("nodeAffinity")
    if old_affinity is not None and _replace_deprecated_labels(affinity) != _replace_deprecated_labels(old_affinity):
        causes.append(
            invalid("nodeAffinity", affinity, "field is immutable, except for updating from beta label to GA")
        )
    if "volumeAttributesClassName" in old_spec and "volumeAttributesClassName" not in spec:
        causes.append(forbidden("spec.volumeAttributesClassName", "update from non-nil value to nil is forbidden"))
    return causes


def _changes_source(spec: Document, old_spec: Document) -> bool:
    """Whether an update changes the storage source. Only a missing controllerExpandSecretRef may be set later."""
    sources = {kind: spec[kind] for kind in SOURCES if kind in spec}
    old_sources = {kind: old_spec[kind] for kind in SOURCES if kind in old_spec}
    if "csi" in spec and "controllerExpandSecretRef" not in old_spec.get("csi", {}):
        sources["csi"] = dict(spec["csi"])
        sources["csi"].pop("controllerExpandSecretRef", None)
    return sources != old_sources


def _replace_deprecated_labels(affinity: Document | None) -> Document | None:
    """Returns a node affinity with deprecated labels replaced by the current ones."""
    if affinity is None:
        return None
    renamed = deep_copy(affinity)
    for term in renamed.get("required", {}).get("nodeSelectorTerms", ()):
        for expression in term.get("matchExpressions", ()):
            expression["key"] = RENAMED.get(expression["key"], expression["key"])
    return renamed


def _table_cells(volume: Document, now_s: float) -> list[Any]:
    spec = volume.get("spec", {})
    status = volume.get("status", {})
    claim = spec.get("claimRef")
    is_terminating = "deletionTimestamp" in volume["metadata"]
    return [
        spec.get("capacity", {}).get("storage", "0"),
        access_modes_cell(spec.get("accessModes", [])),
        spec.get("persistentVolumeReclaimPolicy", ""),
        "Terminating" if is_terminating else status.get("phase", ""),
        f"{claim.get('namespace', '')}/{claim.get('name', '')}" if claim else "",
        status.get("reason", ""),
    ]


PERSISTENTVOLUMES = Resource(
    core_v1.PERSISTENTVOLUMES,
    returns_deleted=True,
    short_names=("pv",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Capacity", description="How much fits."),
        Column("Access Modes", description="How it may be mounted."),
        Column("Reclaim Policy", description="What becomes of it when its claim goes."),
        Column("Status", description="Whether a claim has it."),
        Column("Claim", description="The claim that has it."),
        STORAGE_CLASS,
        ATTRIBUTES_CLASS,
        Column("Reason", description="Why it is as it is."),
        AGE,
        MODE,
    ),
    cells=_table_cells,
    default=_set_defaults,
    first_status={"phase": "Pending"},
    on_create=_prepare_for_create,
    on_update=_keep_tie,
    stamp_status=_set_phase_transition_time,
    default_status=_default_phase,
    validate=_validate,
    validate_status=accept_any_status,
    warn=_collect_warnings,
    validate_update=_validate_update,
    has_generation=False,
)
