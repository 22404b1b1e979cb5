"""Pods that use too much, or too much beside others, have to go."""

import asyncio

import pytest

from minik8s.api.core_v1 import NODES
from minik8s.node.kubelet.pod_eviction.eviction_manager import EvictionPolicy
from minik8s.node.kubelet.pod_eviction.pressure import parse_thresholds
from tests.node.kubelet.world import in_phase, is_ready, world
from tests.waiting import until

pytestmark = pytest.mark.long


def test_pod_that_exceeds_its_ephemeral_storage_limit_is_evicted(tmp_path):
    async def main() -> None:
        async with world(tmp_path) as w:
            w.eviction = EvictionPolicy(check_s=0.2)
            async with w.running_kubelet():
                volumes = [{"name": "data", "emptyDir": {"sizeLimit": "100Ki"}}]
                container = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
                script = "head -c 200000 /dev/zero >$CONTAINER_ROOT/data/full; exec sleep 1000"
                await w.create("greedy", "sh", "-c", script, volumes=volumes, container=container)
                pod = await w.wait("greedy", in_phase("Failed"))
                assert pod.status.reason == "Evicted"
                assert pod.status.message == 'Usage of EmptyDir volume "data" exceeds the limit "100Ki". '

    asyncio.run(main())


def test_node_under_memory_pressure_evicts_and_rejects_pods(tmp_path):
    async def main() -> None:
        async with world(tmp_path) as w:
            async with w.running_kubelet():
                await w.create("victim", "sh", "-c", "trap '' TERM; while :; do sleep 0.05; done")
                await w.wait("victim", is_ready)
            w.eviction = EvictionPolicy(parse_thresholds("memory.available<100%"), check_s=0.2)
            async with w.running_kubelet():
                pod = await w.wait("victim", in_phase("Failed"))
                assert pod.status.reason == "Evicted"
                assert pod.status.message.startswith("The node was low on resource: memory. Threshold quantity: ")
                assert "Container c was using " in pod.status.message
                assert "DisruptionTarget" in {found.type for found in pod.status.conditions}

                async def says_so() -> bool:
                    node = await w.client.get(NODES, "n1")
                    return ("MemoryPressure", "True") in {(one.type, one.status) for one in node.status.conditions}

                await until(says_so)
                await w.create("late", "sleep", "1000")
                pod = await w.wait("late", in_phase("Failed"))
                assert pod.status.message == "Pod was rejected: The node had condition: [MemoryPressure]. "

    asyncio.run(main())
