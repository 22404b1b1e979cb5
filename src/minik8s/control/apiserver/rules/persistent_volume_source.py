"""Validation of the storage source of a PersistentVolume, of which exactly one is required.

Most source types are also valid in pods (`storagesource`). This module has the additional rules for PersistentVolumes,
which mostly exist because these have no namespace in which to look up Secrets.
"""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, dns_subdomain_errors
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_required_text
from minik8s.control.apiserver.rules.storagesource import validate_csi_driver_name
from minik8s.control.apiserver.rules.volumesource import validate_source

# In upstream's order: the first source is validated, any further one is an error.
SOURCES = (
    "hostPath",
    "gcePersistentDisk",
    "awsElasticBlockStore",
    "glusterfs",
    "flocker",
    "nfs",
    "rbd",
    "quobyte",
    "cephfs",
    "iscsi",
    "cinder",
    "fc",
    "flexVolume",
    "azureFile",
    "vsphereVolume",
    "photonPersistentDisk",
    "portworxVolume",
    "azureDisk",
    "scaleIO",
    "local",
    "storageos",
    "csi",
)
# Sources that do not support mount options.
WITHOUT_MOUNT_OPTIONS = frozenset(
    ("csi", "fc", "flexVolume", "flocker", "hostPath", "local", "portworxVolume", "scaleIO", "storageos")
)
_CSI_SECRETS = (
    "controllerPublishSecretRef",
    "controllerExpandSecretRef",
    "nodePublishSecretRef",
    "nodeExpandSecretRef",
)


def validate_sources(spec: Document, path: str) -> list[Cause]:
    """Returns errors if there is no source, more than one, or an incomplete one."""
    present = [name for name in SOURCES if name in spec]
    if not present:
        return [required(path, "must specify a volume type")]
    kind = present[0]
    reported_field = "persistentDisk" if kind == "gcePersistentDisk" else kind  # As upstream.
    causes = _validate_persistent_source(kind, spec[kind], f"{path}.{reported_field}")
    if kind == "local" and "nodeAffinity" not in spec:
        causes.append(required(f"{path}.nodeAffinity", "Local volume requires node affinity"))
    for extra_kind in present[1:]:
        causes.append(forbidden(f"{path}.{extra_kind}", "may not specify more than 1 volume type"))
    return causes


def _validate_persistent_source(kind: str, source: Document, path: str) -> list[Cause]:
    if kind == "csi":
        return _validate_csi(source, path)
    if kind == "local":
        return _validate_local(source, path)

    causes = validate_source(kind, source, path)
    if kind == "azureFile" and source.get("secretNamespace") == "":
        causes.append(required(f"{path}.secretNamespace"))
    if kind in ("cinder", "storageos") and "secretRef" in source and not source["secretRef"].get("namespace"):
        causes.append(required(f"{path}.secretRef.namespace"))
    if kind == "glusterfs":
        causes += _validate_gluster_endpoints(source, path)
    return causes


def _validate_csi(source: Document, path: str) -> list[Cause]:
    causes = validate_csi_driver_name(source.get("driver", ""), f"{path}.driver")
    if not source.get("volumeHandle"):
        causes.append(required(f"{path}.volumeHandle"))
    for field in _CSI_SECRETS:
        if field in source:
            secret = source[field]
            causes += validate_required_text(f"{path}.{field}.name", secret.get("name", ""), dns_subdomain_errors)
            causes += validate_required_text(f"{path}.{field}.namespace", secret.get("namespace", ""), dns_label_errors)
    return causes


def _validate_local(source: Document, path: str) -> list[Cause]:
    local_path = source.get("path", "")
    if not local_path:
        return [required(f"{path}.path")]
    if ".." in local_path.split("/"):
        return [invalid(f"{path}.path", local_path, "must not contain '..'")]
    return []


def _validate_gluster_endpoints(source: Document, path: str) -> list[Cause]:
    namespace = source.get("endpointsNamespace")
    field_path = f"{path}.endpointsNamespace"
    if namespace == "":
        return [invalid(field_path, "", "if the endpointnamespace is set, it must be a valid namespace name")]
    return errors_to_invalid_causes(field_path, namespace, dns_label_errors(namespace)) if namespace else []
