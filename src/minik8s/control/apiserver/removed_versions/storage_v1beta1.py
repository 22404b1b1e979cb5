"""The version storage.k8s.io/v1beta1, with the fields of v1."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.csidriver import CSIDRIVERS
from minik8s.control.apiserver.resources.csinode import CSINODES
from minik8s.control.apiserver.resources.csistoragecapacity import CSISTORAGECAPACITIES
from minik8s.control.apiserver.resources.storageclass import STORAGECLASSES
from minik8s.control.apiserver.resources.volumeattachment import VOLUMEATTACHMENTS

RESOURCES = tuple(
    older_version_resource(stored, "storage.k8s.io/v1beta1")
    for stored in (CSIDRIVERS, CSINODES, CSISTORAGECAPACITIES, STORAGECLASSES, VOLUMEATTACHMENTS)
)
