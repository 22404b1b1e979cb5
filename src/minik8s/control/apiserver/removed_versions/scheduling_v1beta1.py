"""The version scheduling.k8s.io/v1beta1, with the fields of v1."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.priorityclass import PRIORITYCLASSES

RESOURCES = (older_version_resource(PRIORITYCLASSES, "scheduling.k8s.io/v1beta1"),)
