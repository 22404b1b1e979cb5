"""The API group rbac.authorization.k8s.io/v1 (roles and bindings): typed models, and the Kind of each resource."""

from lightkube.models.rbac_v1 import *  # noqa: F403
from lightkube.models.rbac_v1 import (
    ClusterRole,
    ClusterRoleBinding,
    Role,
    RoleBinding,
)

from minik8s.api.kind import Kind

CLUSTERROLES = Kind(ClusterRole, "rbac.authorization.k8s.io", "v1", "clusterroles", namespaced=False)
CLUSTERROLEBINDINGS = Kind(
    ClusterRoleBinding, "rbac.authorization.k8s.io", "v1", "clusterrolebindings", namespaced=False
)
ROLES = Kind(Role, "rbac.authorization.k8s.io", "v1", "roles")
ROLEBINDINGS = Kind(RoleBinding, "rbac.authorization.k8s.io", "v1", "rolebindings")
