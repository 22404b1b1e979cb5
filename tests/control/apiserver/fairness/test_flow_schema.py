"""Which FlowSchema a request belongs to."""

import pytest

from minik8s.control.apiserver.fairness.defaults import LEVELS, SCHEMAS
from minik8s.control.apiserver.fairness.flow_schema import matcher_from_document, sort_by_precedence
from minik8s.control.apiserver.request.authorization import Attributes
from minik8s.control.apiserver.request.users import ADMIN, ANONYMOUS, User

ORDER = sort_by_precedence(map(matcher_from_document, SCHEMAS.values()))


def user(name, *groups):
    return User(name, (*groups, "system:authenticated"))


BOB, NODE = user("bob"), user("system:node:n1", "system:nodes")
CONTROLLERS = user("system:kube-controller-manager")
DNS = user("system:serviceaccount:kube-system:dns", "system:serviceaccounts")
APP = user("system:serviceaccount:kube-systems:app", "system:serviceaccounts")
LEASES = {"group": "coordination.k8s.io", "resource": "leases", "namespace": "kube-system"}
PODS = {"resource": "pods", "namespace": "web"}


@pytest.mark.parametrize(
    ("intent", "schema", "flow"),
    [
        (Attributes(ADMIN, "list", **PODS), "exempt", ""),
        (Attributes(ADMIN, "get", path="/metrics"), "exempt", ""),
        (Attributes(ANONYMOUS, "get", path="/readyz"), "probes", ""),
        (Attributes(ANONYMOUS, "get", path="/readyz/etcd"), "probes", ""),
        (Attributes(ANONYMOUS, "get", path="/readyzs"), "global-default", "system:anonymous"),
        (Attributes(CONTROLLERS, "update", **LEASES), "system-leader-election", "system:kube-controller-manager"),
        (Attributes(CONTROLLERS, "patch", **LEASES), "kube-controller-manager", "kube-system"),
        (Attributes(DNS, "get", **LEASES), "system-leader-election", DNS.name),
        (Attributes(NODE, "patch", resource="nodes", subresource="status"), "system-node-high", NODE.name),
        (Attributes(NODE, "list", **PODS), "system-nodes", NODE.name),
        (Attributes(DNS, "watch", **PODS), "kube-system-service-accounts", "web"),
        (Attributes(APP, "watch", **PODS), "service-accounts", APP.name),
        (Attributes(BOB, "create", **PODS), "global-default", "bob"),
    ],
)
def test_request_gets_the_first_matching_flow_schema(intent, schema, flow):
    found = next(each for each in ORDER if each.matches(intent))
    assert (found.name, found.flow_distinguisher(intent)) == (schema, flow)


def test_cluster_scoped_requests_match_only_with_cluster_scope():
    leases = next(each for each in ORDER if each.name == "system-leader-election")
    assert not leases.matches(Attributes(CONTROLLERS, "get", **(LEASES | {"namespace": ""})))


def test_every_default_flow_schema_has_its_priority_level():
    assert {each.level for each in ORDER} == set(LEVELS)
