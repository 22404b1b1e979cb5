"""The eviction manager outlives the pods that it measures."""

import asyncio
from types import SimpleNamespace

import msgspec

from minik8s.api.core_v1 import Pod
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.pod_eviction.eviction_manager import EvictionManager, EvictionPolicy
from tests.control.apiserver.harness import scenario


@scenario
async def test_eviction_manager_survives_a_pod_deleted_while_its_usage_is_measured(tmp_path):
    volumes = [{"name": "data", "emptyDir": {"sizeLimit": "100Ki"}}]
    spec = {"containers": [{"name": "c", "image": "x"}], "volumes": volumes}
    pod = msgspec.convert({"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": spec}, Pod)
    worker = SimpleNamespace(uid="u", uses_node_resources=True, pod=pod)
    checks: asyncio.Queue[None] = asyncio.Queue()

    async def usage():
        worker.pod = None
        return []

    def workers():
        checks.put_nowait(None)
        return [worker]

    manager = EvictionManager(
        EvictionPolicy(check_s=0.01),
        SimpleNamespace(container_usages=usage),
        root=tmp_path,
        workers=workers,
        reclaim=None,
        events=None,
        node=None,
        clock=SystemClock(),
    )
    async with asyncio.TaskGroup() as group:
        running = group.create_task(manager.run())
        for _ in range(2):
            await checks.get()
        running.cancel()
