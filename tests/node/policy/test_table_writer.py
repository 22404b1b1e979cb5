"""The file of the table has the policies of the API, as they apply to pods on loopback."""

import random
from pathlib import Path

from minik8s.api.core_v1 import PODS
from minik8s.api.networking_v1 import NETWORKPOLICIES
from minik8s.client.client import Client
from minik8s.node.policy.built_in_services import BuiltInServices
from minik8s.node.policy.table_writer import PolicyTableWriter
from minik8s.node.policy_table import read_policy_table
from tests.helpers.clocks import LoopClock
from tests.helpers.factories import make_pod
from tests.sim.control.steered import in_virtual_time, settle, steered_component


@in_virtual_time
async def test_block_that_excepts_the_usual_network_of_pods_excepts_pods_on_loopback(tmp_path: Path) -> None:
    def make_writer(client: Client) -> PolicyTableWriter:
        writer = PolicyTableWriter(
            tmp_path / "table", BuiltInServices(), client, clock=LoopClock(), rng=random.Random(1)
        )
        writer.set_endpoints({})
        return writer

    peers = [{"ipBlock": {"cidr": "0.0.0.0/0", "except": ["10.0.0.0/8"]}}]
    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"to": peers}]}
    async with steered_component(make_writer) as (client, _):
        pod = await client.create(PODS, make_pod("client", node="n"))
        await client.create(NETWORKPOLICIES, {"metadata": {"name": "outside"}, "spec": spec}, namespace="default")
        await settle(1)

    table = read_policy_table(tmp_path / "table")
    assert table
    assert table.allows_outgoing(pod.metadata.uid, "127.2.0.2", ("192.0.2.1", 80), "TCP")
    assert not table.allows_outgoing(pod.metadata.uid, "127.2.0.2", ("127.2.1.2", 80), "TCP")
