"""The version apps/v1beta1: the fields of v1 with other defaults."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.removed_versions.workload_defaults import allow_any_update, with_defaults
from minik8s.control.apiserver.resources.controllerrevision import CONTROLLERREVISIONS
from minik8s.control.apiserver.resources.deployment import DEPLOYMENTS
from minik8s.control.apiserver.resources.statefulset import STATEFULSETS

_API_VERSION = "apps/v1beta1"


def deployment_to_v1(deployment: Document) -> Document:
    """Converts a Deployment to apps/v1."""
    return with_defaults(deployment, revisionHistoryLimit=2)


def statefulset_to_v1(statefulset: Document) -> Document:
    """Converts a StatefulSet to apps/v1."""
    restored = with_defaults(statefulset)
    strategy = restored["spec"].get("updateStrategy") or {}
    restored["spec"]["updateStrategy"] = strategy | {"type": strategy.get("type") or "OnDelete"}
    return restored


RESOURCES = (
    older_version_resource(CONTROLLERREVISIONS, _API_VERSION),
    older_version_resource(DEPLOYMENTS, _API_VERSION, to_stored=deployment_to_v1, validate_update=allow_any_update),
    older_version_resource(STATEFULSETS, _API_VERSION, to_stored=statefulset_to_v1),
)
