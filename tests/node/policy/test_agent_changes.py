"""The agent turns each change at the API into rules. A model stands in for the kernel; test_agent.py has a real one."""

import contextlib
import random
import shutil
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minik8s.api.core_v1 import NAMESPACES, PODS
from minik8s.api.networking_v1 import NETWORKPOLICIES
from minik8s.client.client import Client
from minik8s.node.nftables.loader import RuleLoadError
from minik8s.node.pod_links import POLICIES_FILE
from minik8s.node.policy.policy import Config, NetworkPolicyAgent
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_pod
from tests.node.policy.factories import TEAM, WEB
from tests.node.policy.tables import Tables
from tests.sim.control.steered import in_virtual_time, settle, steered_component

SERVER, PEER = "10.4.0.2", "10.4.1.2"


class Kernel:
    """Has the methods of NftLoader."""

    def __init__(self) -> None:
        self.tables = Tables("")
        self.rejects_changes = False

    async def replace(self, script: str) -> None:
        self.tables = Tables(script)

    async def change(self, script: str) -> None:
        if self.rejects_changes:
            raise RuleLoadError("the transaction is too large")
        self.tables.load(script)

    async def find_damage(self) -> str:
        return ""

    async def admits_peer(self) -> bool:
        await settle(1)
        return self.tables.accepts("Ingress", SERVER, PEER, "TCP", 80)


@pytest.fixture(autouse=True)
def _nft_is_found(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(shutil, "which", lambda name: name)
    monkeypatch.setenv("PATH", str(tmp_path))  # No program of this machine runs, such as `conntrack`.


@contextlib.asynccontextmanager
async def agent_with_two_pods(directory: Path) -> AsyncIterator[tuple[Client, Kernel]]:
    """The pod `server` is on the agent's node, and `peer` on another one. Neither has labels."""
    kernel = Kernel()

    def make_agent(client: Client) -> NetworkPolicyAgent:
        config = Config("n", cni_conf_directory=directory)
        agent = NetworkPolicyAgent(config, client, clock=LoopClock(), rng=random.Random(1))
        agent._loader = kernel
        return agent

    async with steered_component(make_agent) as (client, _):
        for name, node, ip in (("server", "n", SERVER), ("peer", "other", PEER)):
            await client.create(PODS, make_pod(name, node=node))
            await client.patch(PODS, name, {"status": {"podIP": ip}}, namespace="default", subresource="status")
        yield client, kernel


async def admit_only(client: Client, peer: dict) -> None:
    spec = {"podSelector": {}, "ingress": [{"from": [peer]}]}
    await client.create(NETWORKPOLICIES, {"metadata": {"name": "p"}, "spec": spec}, namespace="default")


@pytest.mark.parametrize("rejects_changes", [False, True])
@in_virtual_time
async def test_pod_is_closed_for_as_long_as_its_policy_exists(tmp_path: Path, rejects_changes: bool) -> None:
    async with agent_with_two_pods(tmp_path) as (client, kernel):
        assert await kernel.admits_peer()
        kernel.rejects_changes = rejects_changes
        await admit_only(client, WEB)
        assert not await kernel.admits_peer()
        assert (tmp_path / POLICIES_FILE).exists()
        await client.delete(NETWORKPOLICIES, "p", namespace="default")
        assert await kernel.admits_peer()
        assert not (tmp_path / POLICIES_FILE).exists()


@in_virtual_time
async def test_peer_loses_access_with_its_label_or_that_of_its_namespace_or_when_it_ends(tmp_path: Path) -> None:
    async with agent_with_two_pods(tmp_path) as (client, kernel):

        async def label(*, app: str, team: str) -> None:
            await client.patch(PODS, "peer", {"metadata": {"labels": {"app": app}}}, namespace="default")
            await client.patch(NAMESPACES, "default", {"metadata": {"labels": {"team": team}}})

        await admit_only(client, TEAM | WEB)
        for app, team in (("web", "x"), ("db", "x"), ("web", "x"), ("web", "y"), ("web", "x")):
            await label(app=app, team=team)
            assert await kernel.admits_peer() == ((app, team) == ("web", "x")), (app, team)
        await client.patch(PODS, "peer", {"status": {"phase": "Failed"}}, namespace="default", subresource="status")
        assert not await kernel.admits_peer()
