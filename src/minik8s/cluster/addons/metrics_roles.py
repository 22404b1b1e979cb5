"""The roles of the cluster's metrics server and its users. Pure; `default_objects` creates them.

API servers get the address of the metrics server with a flag. The objects have other names than those of
metrics-server's manifests, so that these can be installed, and replace ours.
"""

from minik8s.api.documents import Document
from minik8s.cluster.directory.certificates import METRICS_USER

PATH = "/apis/metrics.k8s.io/v1beta1"
NAMESPACE, NAME = "kube-system", "metrics-server"
APISERVICES, APISERVICE = "/apis/apiregistration.k8s.io/v1/apiservices", "v1beta1.metrics.k8s.io"


_RBAC = "rbac.authorization.k8s.io"
_ROLES = f"/apis/{_RBAC}/v1/clusterroles"
_BINDINGS = f"/apis/{_RBAC}/v1/clusterrolebindings"
_OWN = "system:minik8s:metrics-server"


def roles_and_bindings() -> list[tuple[str, Document]]:
    """Return the roles and bindings, each with the path to create it."""
    read = ["get", "list", "watch"]
    aggregated = {f"{_RBAC}/aggregate-to-{role}": "true" for role in ("view", "edit", "admin")}
    reader = _build_role("system:minik8s:metrics-reader", {"metrics.k8s.io": ["pods", "nodes"]}, read)
    reader["metadata"]["labels"] = aggregated
    own = _build_role(_OWN, {"": ["nodes/metrics"]}, ["get"])
    own["rules"].append({"apiGroups": [""], "resources": ["pods", "nodes"], "verbs": read})
    return [
        (_ROLES, reader),
        (_ROLES, own),
        (_BINDINGS, _build_role_binding(_OWN, _OWN)),
        (_BINDINGS, _build_role_binding(f"{_OWN}:auth-delegator", "system:auth-delegator")),
    ]


def obsolete_object_paths() -> list[str]:
    """Return the paths of objects that earlier releases created for the metrics server, in the order of deletion.

    Objects with these names would prevent the installation of metrics-server's own manifests.
    """
    return [
        f"{APISERVICES}/{APISERVICE}",
        f"/api/v1/namespaces/{NAMESPACE}/services/{NAME}",
        f"/apis/discovery.k8s.io/v1/namespaces/{NAMESPACE}/endpointslices/{NAME}",
        f"{_ROLES}/system:aggregated-metrics-reader",
        f"{_ROLES}/system:metrics-server",
        f"{_BINDINGS}/system:metrics-server",
        f"{_BINDINGS}/metrics-server:system:auth-delegator",
    ]


def _build_role(name: str, resources: dict[str, list[str]], verbs: list[str]) -> Document:
    rules = [{"apiGroups": [group], "resources": names, "verbs": verbs} for group, names in resources.items()]
    return {"metadata": {"name": name}, "rules": rules}


def _build_role_binding(name: str, role: str) -> Document:
    return {
        "metadata": {"name": name},
        "roleRef": {"apiGroup": _RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": _RBAC, "kind": "User", "name": METRICS_USER}],
    }
