"""Which variables lead a test or an operator to the user's clusters."""

import pytest

from minik8s.tools.install.outer_servers import find_outer_variables


@pytest.mark.parametrize(
    "name", ["KUBE_CONFIG_PATH", "KUBE_CONFIG_PATHS", "KUBE_CTX", "KUBE_HOST", "K8S_AUTH_KUBECONFIG", "K8S_AUTH_HOST"]
)
def test_variables_of_terraform_and_ansible_are_hidden(name: str) -> None:
    assert find_outer_variables({name: "prod", "KUBE_EDITOR": "vi"}, ()) == {name: "prod"}
