"""VolumeAttachment: a request to attach a volume to a node. Defines its defaults, validation and table columns."""

from typing import Any

from minik8s.api import storage_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.api.validation_causes import forbidden, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    too_long,
    validate_immutable_spec,
)
from minik8s.control.apiserver.resource import CLIENT_METADATA, Resource
from minik8s.control.apiserver.rules.access_modes import validate_access_modes
from minik8s.control.apiserver.rules.drivername import driver_name_errors
from minik8s.control.apiserver.rules.persistent_volume_source import SOURCES
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

_METADATA_BYTES_MAX = 256 * 1024
_MESSAGE_BYTES_MAX = 1024
_NOT_FOR_INLINE_VOLUMES = ("claimRef", "capacity", "nodeAffinity", "storageClassName")


def _set_defaults(attachment: Document) -> None:
    attachment.setdefault("spec", {}).setdefault("source", {})


def _validate(attachment: Document) -> list[Cause]:
    spec = attachment["spec"]
    attacher = spec.get("attacher", "")
    node = spec.get("nodeName", "")
    causes = driver_name_errors(attacher, "spec.attacher") if attacher else [required("spec.attacher")]
    causes += _validate_source(spec["source"], "spec.source")
    causes += errors_to_invalid_causes("spec.nodeName", node, dns_subdomain_errors(node))
    return causes + _validate_status_sizes(attachment.get("status", {}))


def _validate_status_sizes(status: Document) -> list[Cause]:
    causes = []
    metadata_size = sum(len(name) + len(value) for name, value in status.get("attachmentMetadata", {}).items())
    if metadata_size > _METADATA_BYTES_MAX:
        causes.append(too_long("status.attachmentMetadata", _METADATA_BYTES_MAX))
    for field in ("attachError", "detachError"):
        if len(status.get(field, {}).get("message", "").encode()) > _MESSAGE_BYTES_MAX:
            causes.append(too_long(f"status.{field}.message", _METADATA_BYTES_MAX))  # The limit in upstream's message.
    return causes


def _validate_source(source: Document, path: str) -> list[Cause]:
    name = source.get("persistentVolumeName")
    volume = source.get("inlineVolumeSpec")
    why = "must specify exactly one of inlineVolumeSpec and persistentVolumeName"
    if name is None and volume is None:
        return [required(path, why)]
    if name is not None and volume is not None:
        return [forbidden(path, why)]
    if volume is not None:
        return _validate_inline_volume(volume, f"{path}.inlineVolumeSpec")
    name_path = f"{path}.persistentVolumeName"
    causes = [] if name else [required(name_path, "must specify non empty persistentVolumeName")]
    return causes + errors_to_invalid_causes(name_path, name, dns_subdomain_errors(name or ""))


def _validate_inline_volume(volume: Document, path: str) -> list[Cause]:
    """Returns errors for an inline volume that was migrated to a CSI driver.

    It must have neither capacity nor claimRef.
    """
    why = "may not be specified in the context of inline volumes"
    causes = [forbidden(f"{path}.{field}", why) for field in _NOT_FOR_INLINE_VOLUMES if volume.get(field)]
    if "csi" not in volume:
        causes.append(required(f"{path}.csi", "has to be specified in the context of inline volumes"))
    if not volume.get("accessModes"):
        causes.append(required(f"{path}.accessModes"))
    if not any(source in volume for source in SOURCES):
        causes.append(required(path, "must specify a volume type"))
    return causes + validate_access_modes(volume.get("accessModes", []), f"{path}.accessModes")


def _table_cells(attachment: Document, now_s: float) -> list[Any]:
    spec = attachment.get("spec", {})
    return [
        spec.get("attacher", ""),
        spec.get("source", {}).get("persistentVolumeName", ""),
        spec.get("nodeName", ""),
        bool(attachment.get("status", {}).get("attached")),
    ]


VOLUMEATTACHMENTS = Resource(
    storage_v1.VOLUMEATTACHMENTS,
    needs_revision=True,
    returns_deleted=True,
    subresources=("status",),
    columns=(
        NAME,
        Column("Attacher", format="name", description="The driver that is to attach it."),
        Column("PV", description="The volume."),
        Column("Node", description="The node it is attached to."),
        Column("Attached", "boolean", description="Whether it is."),
        AGE,
    ),
    cells=_table_cells,
    default=_set_defaults,
    first_status={"attached": False},
    validate=_validate,
    validate_update=validate_immutable_spec,
    has_generation=False,
    kept_by_status=CLIENT_METADATA,
)
