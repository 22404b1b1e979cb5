"""Clients learn that the built-in DNS server reads no Corefile."""

from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.control.apiserver.admission.corefile_warning import CorefileWarning
from tests.control.apiserver.harness import local_core
from tests.control.apiserver.writes.client import Client
from tests.helpers.scenario import scenario

_SYSTEM = "kube-system"


@pytest.mark.parametrize(
    ("name", "selector", "is_warned"),
    [("coredns", {}, True), ("other", {}, False), ("coredns", {"k8s-app": "kube-dns"}, False)],
)
@scenario
async def test_corefile_gets_a_warning_unless_pods_serve_the_dns(name, selector, is_warned):
    async with local_core() as core:
        client = Client(core.api)
        spec = {"selector": selector, "ports": [{"port": 53}]}
        await client.create("services", {"metadata": {"name": "kube-dns"}, "spec": spec}, namespace=_SYSTEM)
        await client.create(
            "configmaps", {"metadata": {"name": name}, "data": {"Corefile": ".:53 {}"}}, namespace=_SYSTEM
        )
        assert ("Corefile" in str(client.response.warnings)) == is_warned
        await client.patch("configmaps", name, {"data": {"Corefile": ".:53 { log }"}}, namespace=_SYSTEM)
        assert ("Corefile" in str(client.response.warnings)) == is_warned


@pytest.mark.parametrize(("namespace", "service"), [("default", {"spec": {}}), (_SYSTEM, None)])
@scenario
async def test_corefile_of_another_namespace_or_without_the_service_gets_no_warning(namespace, service):
    attributes = Mock(namespace=namespace, reader=Mock(get=AsyncMock(return_value=service)))
    await CorefileWarning().validate({"metadata": {"name": "coredns"}}, attributes)
    assert not attributes.warn.called
