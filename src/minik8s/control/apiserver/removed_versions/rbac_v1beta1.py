"""The version rbac.authorization.k8s.io/v1beta1, with the fields of v1."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.clusterrole import CLUSTERROLES
from minik8s.control.apiserver.resources.clusterrolebinding import CLUSTERROLEBINDINGS
from minik8s.control.apiserver.resources.role import ROLES
from minik8s.control.apiserver.resources.rolebinding import ROLEBINDINGS

RESOURCES = tuple(
    older_version_resource(stored, "rbac.authorization.k8s.io/v1beta1")
    for stored in (CLUSTERROLEBINDINGS, CLUSTERROLES, ROLEBINDINGS, ROLES)
)
