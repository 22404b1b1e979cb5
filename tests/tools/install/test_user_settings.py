"""What a local operator inherits from its user."""

import pytest

from minik8s.tools.install.user_settings import inherited_environment


def test_operator_inherits_no_variable_that_leads_to_a_cluster_of_the_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HELM_KUBETOKEN", "prod")
    monkeypatch.setenv("LOG_LEVEL", "debug")
    assert inherited_environment().keys() & {"HELM_KUBETOKEN", "LOG_LEVEL"} == {"LOG_LEVEL"}
