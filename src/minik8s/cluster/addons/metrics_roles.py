"""The roles of the cluster's metrics server and its users. Pure; `default_objects` creates them.

API servers get the address of the metrics server with a flag. The objects have other names than those of
metrics-server's manifests, so that these can be installed, and replace ours.
"""

from minik8s.api import apiregistration_v1
from minik8s.api.core_v1 import SERVICES
from minik8s.api.discovery_v1 import ENDPOINTSLICES
from minik8s.api.documents import Document
from minik8s.api.kind import resource_path
from minik8s.api.rbac_v1 import CLUSTERROLEBINDINGS, CLUSTERROLES
from minik8s.cluster.directory.certificates import METRICS_USER

PATH = resource_path("metrics.k8s.io/v1beta1")
NAMESPACE = "kube-system"
NAME = "metrics-server"
APISERVICE = "v1beta1.metrics.k8s.io"
_RBAC = "rbac.authorization.k8s.io"
_SERVER_ROLE = "system:minik8s:metrics-server"


def roles_and_bindings() -> list[tuple[str, Document]]:
    """Return the roles and bindings, each with the path to create it."""
    read_verbs = ["get", "list", "watch"]
    reader = {
        "metadata": {
            "name": "system:minik8s:metrics-reader",
            "labels": {f"{_RBAC}/aggregate-to-{role}": "true" for role in ("view", "edit", "admin")},
        },
        "rules": [{"apiGroups": ["metrics.k8s.io"], "resources": ["pods", "nodes"], "verbs": read_verbs}],
    }
    server = {
        "metadata": {"name": _SERVER_ROLE},
        "rules": [
            {"apiGroups": [""], "resources": ["nodes/metrics"], "verbs": ["get"]},
            {"apiGroups": [""], "resources": ["pods", "nodes"], "verbs": read_verbs},
        ],
    }
    return [
        (CLUSTERROLES.path(), reader),
        (CLUSTERROLES.path(), server),
        (CLUSTERROLEBINDINGS.path(), _build_role_binding(_SERVER_ROLE, _SERVER_ROLE)),
        (CLUSTERROLEBINDINGS.path(), _build_role_binding(f"{_SERVER_ROLE}:auth-delegator", "system:auth-delegator")),
    ]


def obsolete_object_paths() -> list[str]:
    """Return the paths of objects that earlier releases created for the metrics server, in the order of deletion.

    Objects with these names would prevent the installation of metrics-server's own manifests.
    """
    return [
        apiregistration_v1.APISERVICES.path(APISERVICE),
        SERVICES.path(NAME, namespace=NAMESPACE),
        ENDPOINTSLICES.path(NAME, namespace=NAMESPACE),
        CLUSTERROLES.path("system:aggregated-metrics-reader"),
        CLUSTERROLES.path("system:metrics-server"),
        CLUSTERROLEBINDINGS.path("system:metrics-server"),
        CLUSTERROLEBINDINGS.path("metrics-server:system:auth-delegator"),
    ]


def _build_role_binding(name: str, role: str) -> Document:
    return {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": _RBAC, "kind": "User", "name": METRICS_USER}],
    }
