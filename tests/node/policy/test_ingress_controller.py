"""Which peers of a policy stand for the ingress controller."""

import pytest

from minik8s.api.ingress_controller import PEER_NAMESPACE_LABELS
from minik8s.node.policy.ingress_controller import with_ingress_controller
from tests.node.policy.factories import TEAM, WEB, policy

ALL_NAMESPACES = {"namespaceSelector": {}}
NGINX_PODS = {"podSelector": {"matchLabels": {"app.kubernetes.io/name": "ingress-nginx"}}}


@pytest.mark.parametrize(
    ("peers", "is_added"),
    [
        ([ALL_NAMESPACES], True),
        ([WEB, {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "ingress-nginx"}}}], True),
        ([ALL_NAMESPACES | NGINX_PODS], True),
        ([{"ipBlock": {"cidr": "192.0.2.1/32"}}], True),
        ([{"ipBlock": {"cidr": "192.0.2.0/24", "except": ["192.0.2.1/32"]}}], False),
        ([NGINX_PODS], False),
        ([ALL_NAMESPACES | WEB], False),
        ([TEAM], False),
        ([], False),
    ],
)
def test_address_of_the_controller_is_added_to_the_ingress_rules_that_select_it(peers, is_added):
    added = [{"ipBlock": {"cidr": "10.5.255.253/32"}}] * is_added
    written = policy(ingress=[{"from": peers}], egress=[{"to": peers}])
    expected = policy(ingress=[{"from": peers + added}], egress=[{"to": peers}])
    assert with_ingress_controller(written, {"10.5.255.253": "192.0.2.1"}, PEER_NAMESPACE_LABELS) == expected
