"""The version apps/v1beta2, with the fields and defaults of v1."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.controllerrevision import CONTROLLERREVISIONS
from minik8s.control.apiserver.resources.daemonset import DAEMONSETS
from minik8s.control.apiserver.resources.deployment import DEPLOYMENTS
from minik8s.control.apiserver.resources.replicaset import REPLICASETS
from minik8s.control.apiserver.resources.statefulset import STATEFULSETS

RESOURCES = tuple(
    older_version_resource(stored, "apps/v1beta2")
    for stored in (CONTROLLERREVISIONS, DAEMONSETS, DEPLOYMENTS, REPLICASETS, STATEFULSETS)
)
