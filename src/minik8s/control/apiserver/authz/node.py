"""The node authorizer (mode Node): kubelets may only read the objects that pods on their node need.

A kubelet is the user system:node:NAME in the group system:nodes. The admission plugin NodeRestriction limits writes
further, because it sees the objects. As upstream, this authorizer allows a request or has no opinion.
"""

from minik8s.api import rbac_rules as rules
from minik8s.control.apiserver.authz.bootstrap_policy import node_rules
from minik8s.control.apiserver.authz.chain import UserRules
from minik8s.control.apiserver.authz.node_graph import NodeGraph
from minik8s.control.apiserver.request.authorization import NO_OPINION, Attributes, AuthorizationResult, Decision
from minik8s.control.apiserver.request.users import User

NODE_PREFIX = "system:node:"
NODES_GROUP = "system:nodes"
LEASE_NAMESPACE = "kube-node-lease"

_ALLOW = AuthorizationResult(Decision.ALLOW)
_READS = ("get", "list", "watch")
_OWN = ("get", "create", "update", "patch", "delete")


def node_name_of_user(user: User) -> str | None:
    """Returns the node name of a kubelet's user, which may be empty, or None for other users."""
    if user.name.startswith(NODE_PREFIX) and NODES_GROUP in user.groups:
        return user.name.removeprefix(NODE_PREFIX)
    return None


class NodeAuthorizer:
    """Authorizes the requests of kubelets, by the relations between objects and nodes."""

    def __init__(self, graph: NodeGraph) -> None:
        self._graph = graph
        self._rules = rules.parse_rule_documents(node_rules())

    async def authorize(self, intent: Attributes) -> AuthorizationResult:
        """Allows the request if the object is related to the kubelet's node."""
        node = node_name_of_user(intent.user)
        if node is None:
            return NO_OPINION
        if not node:
            return _no_opinion(f'unknown node for user "{intent.user.name}"')
        match intent.group, intent.resource:
            case "", "secrets" | "configmaps":
                return self._authorize_read(node, intent)
            case "", "persistentvolumeclaims" if intent.subresource == "status":
                if intent.verb not in ("update", "patch"):
                    return _no_opinion("can only get/update/patch this type")
                return self._authorize_related_object(node, intent)
            case (
                ("", "persistentvolumeclaims" | "persistentvolumes")
                | ("storage.k8s.io", "volumeattachments")
                | ("resource.k8s.io", "resourceclaims")
            ):
                return self._authorize_get(node, intent)
            case "", "serviceaccounts":
                return self._authorize_service_account(node, intent)
            case "coordination.k8s.io", "leases":
                return _authorize_lease(node, intent)
            case "storage.k8s.io", "csinodes":
                return _authorize_csi_node(node, intent)
            case "resource.k8s.io", "resourceslices":
                return self._authorize_resource_slice(node, intent)
            case "", "nodes":
                return _authorize_node(node, intent)
            case "", "pods":
                return self._authorize_pod(node, intent)
        return _ALLOW if any(rule.allows(intent) for rule in self._rules) else NO_OPINION

    async def rules_for(self, user: User, namespace: str) -> UserRules:
        """Returns no rules, because those of a node cannot be listed."""
        if node_name_of_user(user) is None:
            return UserRules([], errors=[], is_complete=True)
        return UserRules([], errors=["node authorizer does not support user rule resolution"], is_complete=False)

    async def close(self) -> None:
        """Does nothing."""

    def _authorize_related_object(self, node: str, attributes: Attributes) -> AuthorizationResult:
        if not attributes.name:
            return _no_opinion("No Object name found")
        if self._graph.is_related_to_node(node, attributes.resource, attributes.namespace, attributes.name):
            return _ALLOW
        return _no_opinion(f"no relationship found between node '{node}' and this object")

    def _authorize_get(self, node: str, attributes: Attributes) -> AuthorizationResult:
        if attributes.verb != "get":
            return _no_opinion("can only get individual resources of this type")
        return (
            _no_opinion("cannot get subresource")
            if attributes.subresource
            else self._authorize_related_object(node, attributes)
        )

    def _authorize_read(self, node: str, attributes: Attributes) -> AuthorizationResult:
        """Allows reading a single object, also by a list or watch with its name."""
        if attributes.verb not in _READS:
            return _no_opinion("can only read resources of this type")
        if attributes.subresource:
            return _no_opinion("cannot read subresource")
        if not attributes.namespace:
            return _no_opinion("can only read namespaced object of this type")
        return self._authorize_related_object(node, attributes)

    def _authorize_service_account(self, node: str, attributes: Attributes) -> AuthorizationResult:
        if attributes.verb == "get" and not attributes.subresource:
            return self._authorize_related_object(node, attributes)
        if attributes.verb != "create" or not attributes.name:
            return _no_opinion("can only create tokens for individual service accounts")
        if attributes.subresource != "token":
            return _no_opinion("can only create token subresource of serviceaccount")
        return self._authorize_related_object(node, attributes)

    def _authorize_resource_slice(self, node: str, attributes: Attributes) -> AuthorizationResult:
        """Allows access to the node's own ResourceSlices. NodeRestriction checks what is created."""
        if attributes.subresource:
            return _no_opinion("cannot authorize ResourceSlice subresources")
        match attributes.verb:
            case "create":
                return _ALLOW
            case "get" | "update" | "patch" | "delete":
                return self._authorize_related_object(node, attributes)
            case "list" | "watch" | "deletecollection" if attributes.field_selector_value("spec.nodeName") == node:
                return _ALLOW
        return _no_opinion("can only list/watch/deletecollection resourceslices with nodeName field selector")

    def _authorize_pod(self, node: str, attributes: Attributes) -> AuthorizationResult:
        match attributes.subresource, attributes.verb:
            case "", "get":
                return self._authorize_get(node, attributes)
            case "", "list" | "watch":
                if attributes.field_selector_value("spec.nodeName") == node:
                    return _ALLOW
                if attributes.name:
                    return self._authorize_related_object(node, attributes)
                return _no_opinion("can only list/watch pods with spec.nodeName field selector")
            case ("", "create" | "delete") | ("status", "update" | "patch") | ("eviction", "create"):
                return _ALLOW
        return NO_OPINION


def _authorize_node(node: str, attributes: Attributes) -> AuthorizationResult:
    match attributes.subresource, attributes.verb:
        case ("", "create" | "update" | "patch") | ("status", "update" | "patch"):
            return _ALLOW
        case "", "get" | "list" | "watch":
            if attributes.name == node:
                return _ALLOW
            what = f"'{attributes.name}'" if attributes.name else "all nodes"
            return _no_opinion(f"node '{node}' cannot read {what}, only its own Node object")
    return NO_OPINION


def _authorize_lease(node: str, attributes: Attributes) -> AuthorizationResult:
    if attributes.verb not in _OWN:
        return _no_opinion("can only get, create, update, patch, or delete a node lease")
    if attributes.namespace != LEASE_NAMESPACE:
        return _no_opinion(f'can only access leases in the "{LEASE_NAMESPACE}" system namespace')
    if attributes.verb != "create" and attributes.name != node:
        return _no_opinion("can only access node lease with the same name as the requesting node")
    return _ALLOW


def _authorize_csi_node(node: str, attributes: Attributes) -> AuthorizationResult:
    if attributes.verb not in _OWN:
        return _no_opinion("can only get, create, update, patch, or delete a CSINode")
    if attributes.subresource:
        return _no_opinion("cannot authorize CSINode subresources")
    if attributes.verb != "create" and attributes.name != node:
        return _no_opinion("can only access CSINode with the same name as the requesting node")
    return _ALLOW


def _no_opinion(reason: str) -> AuthorizationResult:
    return AuthorizationResult(Decision.NO_OPINION, reason)
