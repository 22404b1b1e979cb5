"""Which addresses of Services get rules in a rootless cluster's own network."""

from types import SimpleNamespace

from minik8s.node.proxy.external_addresses import ExternalAddressProxy
from minik8s.node.proxy.rules import FrontendRule, RuleChanges, ServiceFrontend

INTERNAL = FrontendRule("default/web", ())
EXTERNAL = FrontendRule("default/web", (), is_external=True)


def changes_in_kernel(*changes: RuleChanges) -> list[RuleChanges]:
    passed: list[RuleChanges] = []
    proxy = ExternalAddressProxy(SimpleNamespace(change=passed.append))
    for change in changes:
        proxy.change(change)
    return passed


def test_external_ip_has_a_rule_until_its_service_is_gone() -> None:
    changes = [{ServiceFrontend("192.0.2.1", 80): rule} for rule in (EXTERNAL, None)]
    assert changes_in_kernel(*changes) == changes


def test_addresses_that_are_served_elsewhere_get_no_rule() -> None:
    cluster_ip, load_balancer = ServiceFrontend("10.5.0.9", 80), ServiceFrontend("127.4.254.1", 80)
    assert not changes_in_kernel({cluster_ip: INTERNAL, load_balancer: EXTERNAL}, {cluster_ip: None})
