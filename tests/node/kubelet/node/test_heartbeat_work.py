"""How much the heartbeat of a simulated node does; in virtual time."""

import asyncio
import random
from collections import Counter
from typing import Any

import msgspec
import pytest

from minik8s.api.core_v1 import NODES, Node
from minik8s.node.kubelet.node import heartbeat
from minik8s.node.kubelet.runtime.runtime_view import RuntimeStatusView
from tests.control.apiserver.harness import running
from tests.helpers.clocks import LoopClock
from tests.node.kubelet.node.machine import MACHINE, ReadyRuntime
from tests.sim.store.virtual_loop import run


class Surroundings(ReadyRuntime):
    """The API and the runtime of a node, which count its calls. The runtime needs a pod CIDR."""

    def __init__(self, seed: int = 1, **options: Any) -> None:
        self.calls: Counter[str] = Counter()
        self.node: Any = None
        self._cidr = ""
        self.sender = heartbeat.NodeHeartbeatSender(
            msgspec.structs.replace(MACHINE, has_cloud=True, pod_cidr=""),
            client=self,
            cri=self,
            node=lambda: self.node,
            on_ready=lambda: None,
            pressures=tuple,
            clock=LoopClock(),
            rng=random.Random(seed),
            is_simulated=True,
            **options,
        )

    def assign_pod_cidr(self) -> None:
        self.node.spec.podCIDR = "10.0.0.0/24"
        self.sender.on_node_changed("MODIFIED", self.node, self.node)

    async def create(self, kind: Any, document: dict[str, Any]) -> None:
        if kind is NODES:
            self.node = msgspec.convert(document | {"status": {"addresses": document["status"]["addresses"]}}, Node)

    async def patch(self, kind: Any, *_: Any, **__: Any) -> None:
        self.calls[kind.plural] += 1

    async def runtime_status(self) -> RuntimeStatusView:
        self.calls["runtime"] += 1
        return RuntimeStatusView() if self._cidr else RuntimeStatusView(unmet=(("NetworkReady", "no pod CIDR"),))

    async def set_pod_cidr(self, cidr: str) -> None:
        self._cidr = cidr


def test_a_new_node_waits_for_its_pod_cidr_without_polling_and_sends_one_status():
    async def main():
        around = Surroundings()
        async with running(around.sender.run()):
            await asyncio.sleep(3)
            assert around.calls == {"runtime": 2}
            around.assign_pod_cidr()
            await asyncio.sleep(0.01)
            assert not around.sender.problems
            await asyncio.sleep(60)
        assert around.calls["nodes"] == 1

    run(main())


def test_an_idle_node_works_only_at_its_intervals():
    async def main():
        around = Surroundings(status_s=3000, check_s=300)
        async with running(around.sender.run()):
            await asyncio.sleep(1)
            around.assign_pod_cidr()
            await asyncio.sleep(1)
            around.calls.clear()
            await asyncio.sleep(3500)
        assert (around.calls["nodes"], around.calls["runtime"]) == (1, 11)

    run(main())


def test_long_leases_are_renewed_in_a_group_for_each_second():
    assert len({at_s + heartbeat.lease_renewal_delay_s(at_s, 100.0) for at_s in range(100)}) == 100


@pytest.mark.parametrize(("lease_s", "at_once"), [(40, range(100, 101)), (400, range(10))])
def test_nodes_that_wait_for_their_restart_spread_the_renewals_of_long_leases(lease_s, at_once):
    async def main():
        nodes = [Surroundings(seed, lease_duration_s=lease_s) for seed in range(100)]
        tasks = [asyncio.create_task(each.sender.renew_lease_of_previous_run()) for each in nodes]
        await asyncio.sleep(1)
        assert sum(each.calls["leases"] for each in nodes) in at_once
        await asyncio.sleep(lease_s / 4)
        assert all(each.calls["leases"] for each in nodes)
        for task in tasks:
            task.cancel()

    run(main())
