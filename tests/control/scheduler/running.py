"""A scheduler at work on an apiserver in process, with the rights that schedulers have."""

import contextlib
import random
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from typing import Any

from minik8s.api.core_v1 import NODES, PODS, Pod
from minik8s.api.request import STRATEGIC_MERGE_PATCH
from minik8s.client.client import Client
from minik8s.control.apiserver.cel.device_selectors import compile_selector
from minik8s.control.apiserver.request.users import User
from minik8s.control.scheduler.config.parsing import parse_configuration
from minik8s.control.scheduler.scheduler import Config, Scheduler
from minik8s.kit.linux.node_mounts import MachinePaths
from tests.control.apiserver.harness import ADMIN, local_api, running
from tests.helpers.clocks import LoopClock
from tests.helpers.waiting import until

HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"


class Cluster:
    """What the tests do to it; `client` is the administrator's."""

    def __init__(self, client: Client) -> None:
        self.client = client

    async def pod(self, name: str, cpu: str = "1", *, labels: Mapping[str, str] | None = None, **spec: Any) -> None:
        """Create a pod."""
        container = {"name": "c", "image": "i", "resources": {"requests": {"cpu": cpu}}}
        document = {"metadata": {"name": name, "labels": labels or {}}, "spec": {"containers": [container]} | spec}
        await self.client.create(PODS, document, namespace="default")

    async def get(self, name: str) -> Pod:
        """A pod as it is."""
        return await self.client.get(PODS, name, namespace="default")

    async def node_of(self, name: str, within_s: float = 60.0) -> str:
        """Where a pod is, once it has a node."""

        async def node() -> str | None:
            return (await self.get(name)).spec.nodeName

        return await until(node, within_s=within_s)

    async def refusal_of(self, name: str, within_s: float = 60.0) -> str:
        """Why a pod has no node, once it is known."""

        async def refusal() -> str:
            for one in (await self.get(name)).status.conditions or ():
                if (one.type, one.status) == ("PodScheduled", "False"):
                    return f"{one.reason}: {one.message}"
            return ""

        return await until(refusal, within_s=within_s)

    async def leave(self, name: str) -> None:
        """Have a pod gone at once."""
        await self.client.delete(PODS, name, namespace="default", grace_period_s=0)


@contextlib.asynccontextmanager
async def scheduling(
    text: str = "",
    plugins: Mapping[str, Any] | None = None,
    others: Sequence[str] = (),
    through: Callable[[Any], Any] = lambda transport: transport,
    machine_paths: MachinePaths | None = None,
    **nodes: Mapping[str, str],
) -> AsyncIterator[Cluster]:
    """A cluster of nodes with these labels and 4 cpus; `text` is the configuration, whose head is not written.

    `others` are those of schedulers beside it. `through` wraps the scheduler's transport.
    """
    clock, rng = LoopClock(), random.Random(1)
    async with local_api(clock=clock) as api:
        client = Client(api.as_user(ADMIN), field_manager="test")
        for name, labels in (nodes or {"n1": {}}).items():
            await client.create(NODES, {"metadata": {"name": name, "labels": labels}})
            resources = {"cpu": "4", "memory": "8Gi", "pods": "10"}
            status = {"status": {"capacity": resources, "allocatable": resources}}
            await client.patch(NODES, name, {"spec": {"taints": None}})  # New nodes are taken for unready.
            await client.patch(NODES, name, status, patch_type=STRATEGIC_MERGE_PATCH, subresource="status")
        own = Client(through(api.as_user(User("system:kube-scheduler"))), field_manager="kube-scheduler")
        find = (plugins or {}).get

        def scheduler(text: str) -> Scheduler:
            config = Config(
                settings=parse_configuration((HEAD + text).encode()), leader_elect=False, machine_paths=machine_paths
            )
            return Scheduler(
                config, own, clock=clock, rng=rng, identity="test", compile_selector=compile_selector, find=find
            )

        async with contextlib.AsyncExitStack() as stack:
            for one in (text, *others):
                await stack.enter_async_context(running(scheduler(one).run()))
            yield Cluster(client)
