"""The version extensions/v1beta1, whose kinds have moved to the groups apps, networking.k8s.io and policy."""

from minik8s.api.documents import Document
from minik8s.control.apiserver.removed_versions import networking_v1beta1
from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.removed_versions.policy_v1beta1 import PODSECURITYPOLICIES
from minik8s.control.apiserver.removed_versions.workload_defaults import allow_any_update, with_defaults
from minik8s.control.apiserver.resources.daemonset import DAEMONSETS
from minik8s.control.apiserver.resources.deployment import DEPLOYMENTS
from minik8s.control.apiserver.resources.ingress import INGRESSES
from minik8s.control.apiserver.resources.networkpolicy import NETWORKPOLICIES
from minik8s.control.apiserver.resources.replicaset import REPLICASETS

_API_VERSION = "extensions/v1beta1"
_UNLIMITED = 2**31 - 1


def daemonset_to_v1(daemonset: Document) -> Document:
    """Converts a DaemonSet to apps/v1."""
    restored = with_defaults(daemonset)
    strategy = restored["spec"].get("updateStrategy") or {}
    restored["spec"]["updateStrategy"] = strategy | {"type": strategy.get("type") or "OnDelete"}
    return restored


def deployment_to_v1(deployment: Document) -> Document:
    """Converts a Deployment to apps/v1."""
    restored = with_defaults(deployment, revisionHistoryLimit=_UNLIMITED, progressDeadlineSeconds=_UNLIMITED)
    strategy = restored["spec"].get("strategy") or {}
    if strategy.get("type") in (None, "", "RollingUpdate"):
        rolling = {"maxSurge": 1, "maxUnavailable": 1} | (strategy.get("rollingUpdate") or {})
        restored["spec"]["strategy"] = {"type": "RollingUpdate", "rollingUpdate": rolling}
    return restored


RESOURCES = (
    older_version_resource(DAEMONSETS, _API_VERSION, to_stored=daemonset_to_v1, validate_update=allow_any_update),
    older_version_resource(DEPLOYMENTS, _API_VERSION, to_stored=deployment_to_v1, validate_update=allow_any_update),
    older_version_resource(
        INGRESSES,
        _API_VERSION,
        model=networking_v1beta1.Ingress,
        from_stored=networking_v1beta1.from_v1,
        to_stored=networking_v1beta1.to_v1,
    ),
    older_version_resource(NETWORKPOLICIES, _API_VERSION),
    older_version_resource(PODSECURITYPOLICIES, _API_VERSION),
    older_version_resource(REPLICASETS, _API_VERSION, to_stored=with_defaults, validate_update=allow_any_update),
)
