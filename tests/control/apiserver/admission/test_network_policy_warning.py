"""Clients learn that a cluster does not enforce their NetworkPolicies."""

import asyncio

import pytest

from minik8s.control.apiserver.admission.network_policy_warning import WARNING
from minik8s.control.apiserver.core import CoreConfig
from tests.control.apiserver.harness import local_core
from tests.control.apiserver.writes.client import Client

POLICY = {"metadata": {"name": "a"}, "spec": {"podSelector": {}}}


@pytest.mark.parametrize(
    ("has_shared_network", "has_running_pods", "warnings"),
    [(True, True, (WARNING,)), (False, True, ()), (True, False, ())],
)
def test_creating_a_network_policy_warns_if_the_cluster_cannot_enforce_it(
    has_shared_network, has_running_pods, warnings
):
    async def scenario() -> None:
        config = CoreConfig(has_running_pods=has_running_pods)
        async with local_core(config=config, allow_loopback=has_shared_network) as core:
            client = Client(core.api)
            await client.create("networkpolicies", POLICY)
            assert client.response.warnings == warnings
            await client.patch("networkpolicies", "a", {"metadata": {"labels": {"a": "b"}}})
            assert client.response.warnings == ()

    asyncio.run(scenario())
