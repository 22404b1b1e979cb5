"""Storage sources that pods and PersistentVolumes share (NFS, iSCSI, CSI, …): defaults and validation.

A table has the required fields of most sources. Whether the storage exists is not checked.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, dns_subdomain_errors
from minik8s.api.validation_causes import invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, too_long, validate_one_of
from minik8s.control.apiserver.rules.relative_paths import validate_descending_path

_DEFAULTS: Mapping[str, Mapping[str, Any]] = {
    "azureDisk": {"cachingMode": "ReadWrite", "fsType": "ext4", "kind": "Shared", "readOnly": False},
    "hostPath": {"type": ""},
    "iscsi": {"iscsiInterface": "default"},
    "rbd": {"keyring": "/etc/ceph/keyring", "pool": "rbd", "user": "admin"},
    "scaleIO": {"fsType": "xfs", "storageMode": "ThinProvisioned"},
}
_REQUIRED_FIELDS: Mapping[str, Sequence[str]] = {
    "awsElasticBlockStore": ("volumeID",),
    "azureDisk": ("diskName", "diskURI"),
    "azureFile": ("secretName", "shareName"),
    "cephfs": ("monitors",),
    "cinder": ("volumeID",),
    "flexVolume": ("driver",),
    "gcePersistentDisk": ("pdName",),
    "gitRepo": ("repository",),
    "glusterfs": ("endpoints", "path"),
    "iscsi": ("targetPortal", "iqn"),
    "nfs": ("server", "path"),
    "photonPersistentDisk": ("pdID",),
    "portworxVolume": ("volumeID",),
    "rbd": ("monitors", "image"),
    "scaleIO": ("gateway", "system", "volumeName"),
    "storageos": ("volumeName",),
    "vsphereVolume": ("volumePath",),
}
_DRIVER_CHARS_MAX = 63
_LUN_MAX = 255
_PARTITION_MAX = 255
_TENANT_CHARS_MAX = 64
# Examples: iqn.2001-04.com.example:disk1, eui.02004567A425678D, and naa. with 32 digits.
_ISCSI_NAMES = {
    "iqn": re.compile(r"iqn\.\d{4}-\d{2}\.([a-zA-Z0-9\-.]+)(:[^,;*&$|\s]+)$", re.ASCII),
    "eui": re.compile(r"^eui.[a-zA-Z0-9]{16}$"),
    "naa": re.compile(r"^naa.[a-zA-Z0-9]{32}$"),
}
_HOST_PORT = re.compile(r"(\[[^\[\]]*\]|[^:\[\]]*):[^:\[\]]*")  # registry:7861 or [::1]:7861
_MANAGED_DISK_URI = "/subscriptions/{sub-id}/resourcegroups/{group-name}/providers/microsoft.compute/disks/{disk-id}"
_BLOB_DISK_URI = "https://{account-name}.blob.core.windows.net/{container-name}/{disk-name}.vhd"


def set_storage_source_defaults(owner: Document) -> None:
    """Fills in the defaults of a storage source, in a pod's volume or the spec of a PersistentVolume."""
    for name, defaults in _DEFAULTS.items():
        if name in owner:
            for field, value in defaults.items():
                owner[name].setdefault(field, value)


def validate_storage_source(kind: str, source: Document, path: str) -> list[Cause]:
    """Returns errors for a storage source of this type in a pod."""
    causes = [required(f"{path}.{name}") for name in _REQUIRED_FIELDS.get(kind, ()) if not source.get(name)]
    match kind:
        case "awsElasticBlockStore" | "gcePersistentDisk":
            causes += _validate_partition(source, path)
        case "azureDisk":
            causes += _validate_azure_disk(source, path)
        case "cinder":
            causes += _validate_secret_ref_name(source, path)
        case "csi":
            causes += _validate_csi(source, path)
        case "fc":
            causes += _validate_fibre_channel(source, path)
        case "flexVolume":
            causes += _validate_flex_volume(source, path)
        case "flocker":
            causes += _validate_flocker(source, path)
        case "gitRepo":
            causes += validate_descending_path(source.get("directory", ""), f"{path}.directory")
        case "iscsi":
            causes += _validate_iscsi(source, path)
        case "nfs":
            causes += _validate_nfs(source, path)
        case "quobyte":
            causes += _validate_quobyte(source, path)
        case "storageos":
            causes += _validate_storageos(source, path)
    return causes


def validate_csi_driver_name(name: str, path: str) -> list[Cause]:
    """Returns errors for the name of a CSI driver."""
    if not name:
        return [required(path)]
    causes = [too_long(path, _DRIVER_CHARS_MAX)] if len(name) > _DRIVER_CHARS_MAX else []
    return causes + errors_to_invalid_causes(path, name, dns_subdomain_errors(name.lower()))


def _validate_secret_ref_name(source: Document, path: str) -> list[Cause]:
    if "secretRef" in source and not source["secretRef"].get("name"):
        return [required(f"{path}.secretRef.name")]
    return []


def _validate_partition(source: Document, path: str) -> list[Cause]:
    number = source.get("partition", 0)
    if 0 <= number <= _PARTITION_MAX:  # 0 means that none is set.
        return []
    return [invalid(f"{path}.partition", number, f"must be between 1 and {_PARTITION_MAX}, inclusive")]


def _validate_lun(source: Document, path: str) -> list[Cause]:
    number = source.get("lun", 0)
    why = f"must be between 0 and {_LUN_MAX}, inclusive"
    return [] if 0 <= number <= _LUN_MAX else [invalid(f"{path}.lun", number, why)]


def _validate_azure_disk(source: Document, path: str) -> list[Cause]:
    causes = validate_one_of(
        f"{path}.cachingMode", source.get("cachingMode", "None"), ("None", "ReadOnly", "ReadWrite")
    )
    kind = source.get("kind", "Shared")
    uri = source.get("diskURI", "")
    causes += validate_one_of(f"{path}.kind", kind, ("Dedicated", "Managed", "Shared"))
    if kind == "Managed" and not uri.startswith("/subscriptions/"):
        causes.append(not_supported(f"{path}.diskURI", uri, [_MANAGED_DISK_URI]))
    if kind != "Managed" and not uri.startswith("https://"):
        causes.append(not_supported(f"{path}.diskURI", uri, [_BLOB_DISK_URI]))
    return causes


def _validate_csi(source: Document, path: str) -> list[Cause]:
    causes = validate_csi_driver_name(source.get("driver", ""), f"{path}.driver")
    if "nodePublishSecretRef" not in source:
        return causes
    name = source["nodePublishSecretRef"].get("name", "")
    if not name:
        return [*causes, required(f"{path}.nodePublishSecretRef.name")]
    return causes + errors_to_invalid_causes(f"{path}.name", name, dns_subdomain_errors(name))


def _validate_fibre_channel(source: Document, path: str) -> list[Cause]:
    target_names = source.get("targetWWNs")
    ids = source.get("wwids")
    names_path = f"{path}.targetWWNs"
    if not target_names:
        return [] if ids else [required(names_path, "must specify either targetWWNs or wwids, but not both")]
    causes = (
        [invalid(names_path, target_names, "targetWWNs and wwids can not be specified simultaneously")] if ids else []
    )
    if "lun" not in source:
        return [*causes, required(f"{path}.lun", "lun is required if targetWWNs is specified")]
    return causes + _validate_lun(source, path)


def _validate_flex_volume(source: Document, path: str) -> list[Cause]:
    return [
        invalid(f"{path}.options[{key}]", key, "kubernetes.io and k8s.io namespaces are reserved")
        for key in source.get("options", {})
        if _has_reserved_namespace(key)
    ]


def _has_reserved_namespace(key: str) -> bool:
    """Whether a key such as `kubernetes.io/fsType` is in `kubernetes.io`, `k8s.io`, or one of their subdomains."""
    namespace, _, _ = key.partition("/")
    return f".{namespace.lower()}".endswith((".kubernetes.io", ".k8s.io"))


def _validate_flocker(source: Document, path: str) -> list[Cause]:
    name = source.get("datasetName", "")
    uuid = source.get("datasetUUID", "")
    causes = [] if name or uuid else [required(path, "one of datasetName and datasetUUID is required")]
    if name and uuid:
        causes.append(invalid(path, "resource", "datasetName and datasetUUID can not be specified simultaneously"))
    if "/" in name:
        causes.append(invalid(f"{path}.datasetName", name, "must not contain '/'"))
    return causes


def _validate_iscsi(source: Document, path: str) -> list[Cause]:
    causes = validate_iscsi_name(source["iqn"], f"{path}.iqn") if source.get("iqn") else []
    causes += _validate_lun(source, path)
    if (source.get("chapAuthDiscovery") or source.get("chapAuthSession")) and "secretRef" not in source:
        causes.append(required(f"{path}.secretRef"))
    if "initiatorName" in source:
        causes += validate_iscsi_name(source["initiatorName"], f"{path}.initiatorname")
    return causes


def validate_iscsi_name(name: str, path: str) -> list[Cause]:
    """Returns errors for the name of an iSCSI target or initiator."""
    pattern = _ISCSI_NAMES.get(name[:3])
    if pattern is None:
        return [invalid(path, name, "must be valid format starting with iqn, eui, or naa")]
    return [] if pattern.search(name) else [invalid(path, name, "must be valid format")]


def _validate_nfs(source: Document, path: str) -> list[Cause]:
    export_path = source.get("path", "")
    return [] if export_path.startswith("/") else [invalid(f"{path}.path", export_path, "must be an absolute path")]


def _validate_quobyte(source: Document, path: str) -> list[Cause]:
    registry = source.get("registry", "")
    format_hint = "must be a host:port pair or multiple pairs separated by commas"
    causes = []
    if not registry:
        causes.append(required(f"{path}.registry", format_hint))
    elif len(source.get("tenant", "")) > _TENANT_CHARS_MAX:
        why = f"must be a UUID and may not exceed a length of {_TENANT_CHARS_MAX} characters"
        causes.append(required(f"{path}.tenant", why))
    else:
        for pair in registry.split(","):
            if not _HOST_PORT.fullmatch(pair):
                causes.append(invalid(f"{path}.registry", registry, format_hint))
    if not source.get("volume"):
        causes.append(required(f"{path}.volume"))
    return causes


def _validate_storageos(source: Document, path: str) -> list[Cause]:
    causes = []
    for field in ("volumeName", "volumeNamespace"):
        if name := source.get(field):
            causes += errors_to_invalid_causes(f"{path}.{field}", name, dns_label_errors(name))
    return causes + _validate_secret_ref_name(source, path)
