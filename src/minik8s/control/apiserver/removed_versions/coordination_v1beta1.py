"""The version coordination.k8s.io/v1beta1, with the fields of v1."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.lease import LEASES

RESOURCES = (older_version_resource(LEASES, "coordination.k8s.io/v1beta1"),)
