"""The plan for the manifests of a Kubebuilder project."""

import pytest

from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.installation_plan import ReplacedServicePort, plan_installation
from minik8s.tools.install.manifest_rendering import render
from minik8s.tools.install.stand_ins import operator_deployment
from tests.tools.install import greeter

DOCUMENTS = render(greeter.MANIFESTS)


def service_of(documents) -> dict:
    return next(each for each in documents if each["kind"] == "Service")


def test_webhook_service_is_routed_to_the_local_operator_process() -> None:
    installation = plan_installation(DOCUMENTS, [["bin/manager"]])
    (container,) = installation.containers
    assert container.user == "system:serviceaccount:greeter-system:greeter-controller-manager"
    assert container.ports == (ReplacedServicePort("greeter-webhook-service", "", 9443, True),)
    assert "selector" not in service_of(installation.documents)["spec"]
    assert "selector" in service_of(DOCUMENTS)["spec"]
    assert not installation.unserved


def test_webhook_service_of_an_unreplaced_container_is_reported_as_unserved() -> None:
    installation = plan_installation(
        DOCUMENTS, [["bin/proxy"]], deployments=["greeter-controller-manager/kube-rbac-proxy"]
    )
    assert installation.unserved == ["greeter-system/greeter-webhook-service"]
    assert "selector" in service_of(installation.documents)["spec"]


def test_deployment_without_a_pod_template_is_an_install_error() -> None:
    broken = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {}}
    with pytest.raises(InstallError, match=r"missing .* 'template'"):
        plan_installation([broken], [["bin/manager"]])


@pytest.mark.parametrize(
    ("deployed_in", "subject", "expected"),
    [("system", "system", "system"), ("", "ops", "ops"), ("", "REPLACE_NAMESPACE", "default"), ("", None, "default")],
)
def test_a_base_is_installed_where_its_bindings_expect_it(deployed_in: str, subject: str | None, expected: str) -> None:
    account, binding, deployment = operator_deployment(deployed_in)
    binding |= {
        "kind": "RoleBinding",
        "subjects": [{"kind": "ServiceAccount", "name": "operator", "namespace": subject}],
    }
    plan = plan_installation([account, binding, deployment], [["manager"]])
    assert {plan.namespace, plan.containers[0].namespace, plan.documents[1]["subjects"][0]["namespace"]} == {expected}
