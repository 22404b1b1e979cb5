"""A simulated node and an API server in this process and in virtual time, and what a watch shows of its pods."""

import asyncio
import contextlib
import functools
import random
from collections import defaultdict
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

from minik8s.api.core_v1 import EVENTS, PODS, ContainerStatus, Pod
from minik8s.client.client import Client
from minik8s.client.informer import Informer
from minik8s.control.apiserver.request.users import User
from minik8s.kit.crypto.tls import CertificateAuthority
from minik8s.node.kubelet.config import Config
from minik8s.node.kubelet.kubelet import Kubelet
from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopPolicy
from minik8s.node.kubelet.node.node_object import StaticNodeInfo
from minik8s.node.runtime import server as runtime
from tests.control.apiserver.authn import tokens
from tests.control.apiserver.harness import ADMIN, local_api
from tests.helpers.clocks import LoopClock
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.sim.store.virtual_loop import VirtualLoop

_CONDITIONS = {"PodReadyToStartContainers": "Sandbox", "Initialized": "Initialized", "Ready": "Ready"}


def without_threads(test: Callable[..., Any]) -> Callable[..., None]:
    """Lets pytest run a coroutine in a VirtualLoop."""

    @functools.wraps(test)
    def run_test(*args: Any, **kwargs: Any) -> None:
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            runner.run(test(*args, **kwargs))

    return run_test


class SimulatedNode:
    """Creates pods on the node `n1`, and records their changes and the reasons of their events by name."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self.pods: dict[str, list[Pod]] = defaultdict(list)
        self.states: dict[str, list[str]] = defaultdict(list)
        self.events: dict[str, list[str]] = defaultdict(list)
        self.messages: dict[str, str] = {}  # of the last event
        self._changed = asyncio.Event()

    async def create(self, name: str, container: dict[str, Any] | None = None, **spec: Any) -> None:
        """Creates a pod with the container `c`. `fake` has its annotations, `finalizers` its finalizers."""
        annotations = {f"fake.minik8s.io/{key}": value for key, value in spec.pop("fake", {}).items()}
        metadata = {"name": name, "annotations": annotations, "finalizers": spec.pop("finalizers", [])}
        spec |= {"nodeName": "n1", "containers": [{"name": "c", "image": "app:1"} | (container or {})]}
        await self.client.create(PODS, {"metadata": metadata, "spec": spec}, namespace="default")

    async def wait(self, condition: Callable[[], Any]) -> None:
        """Waits for a change after which the condition is true, for a day of virtual time at most."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(86400):
                while not condition():
                    self._changed.clear()
                    await self._changed.wait()
        assert condition(), (self.states, self.events)

    def pod_changed(self, type_: str, old: Pod | None, new: Pod) -> None:
        if type_ != "ADDED":
            self.pods[new.metadata.name].append(new)
            self.states[new.metadata.name].append(("DELETED " if type_ == "DELETED" else "") + summary(new))
        self._changed.set()

    def event_changed(self, type_: str, old: Any, new: Any) -> None:
        if type_ != "DELETED":
            self.events[new.involvedObject.name].append(new.reason)
            self.messages[new.involvedObject.name] = new.message
        self._changed.set()


@contextlib.asynccontextmanager
async def simulated_node(home: Path, *, is_short: bool = False) -> AsyncIterator[SimulatedNode]:
    clock, rng = LoopClock(), random.Random(1)
    beneath = runtime.Config(listen=home / "cri.sock", root=home / "runtime", engine="fake", stop_grace_s=None)
    server = runtime.RuntimeServer(beneath, clock=clock, rng=rng)
    capacity = {"cpu": "2", "memory": "1Gi", "pods": "110"}
    config = Config(
        machine=StaticNodeInfo(
            name="n1", ip="127.0.0.1", port=free_port(), capacity=capacity, pod_cidr="127.77.1.0/24"
        ),
        root=home / "kubelet",
        runtime_endpoint=f"unix://{home}/cri.sock",
        identity=CertificateAuthority(home / "pki").issue("kubelet", user="system:node:n1", hosts=["127.0.0.1"]),
        crash_loop=CrashLoopPolicy(max_s=86400),  # Virtual time passes while the process of a hook runs.
        has_fake_runtime=True,
        has_short_lifecycle=is_short,
    )
    async with local_api(clock=clock, config=tokens.config()) as api:
        node = SimulatedNode(Client(api.as_user(ADMIN), field_manager="test"))
        client = Client(api.as_user(User("system:node:n1", ("system:nodes",))), field_manager="kubelet")
        kubelet = Kubelet(config, client, clock=clock, rng=rng, connection=server.connection)
        pods, events = (Informer(node.client, kind, clock=clock, rng=rng) for kind in (PODS, EVENTS))
        pods.add_handler(node.pod_changed)
        events.add_handler(node.event_changed)
        tasks = [asyncio.create_task(part.run()) for part in (pods, events, server, kubelet)]
        try:
            await until(lambda: not any(check() for check in kubelet.checks().values()), "the node")
            yield node
        finally:
            for task in reversed(tasks):
                task.cancel()
                with contextlib.suppress(asyncio.CancelledError):
                    await task


def summary(pod: Pod) -> str:
    """The state of a pod in a line: phase, address, the conditions that are true, and its containers."""
    meta, status = pod.metadata, pod.status
    conditions = {each.type: each for each in status.conditions or ()}
    words = [
        f"grace={meta.deletionGracePeriodSeconds}" if meta.deletionTimestamp else "",
        f"observed={status.observedGeneration}" if (status.observedGeneration or 0) > 1 else "",
        status.phase,
        status.reason,
        "IP" if status.podIP else "",
        *(word for name, word in _CONDITIONS.items() if name in conditions and conditions[name].status == "True"),
        *(
            each.reason
            for each in conditions.values()
            if each.type == "Ready" and (each.reason or "").startswith("Pod")
        ),
        *map(_container, [*(status.initContainerStatuses or ()), *(status.containerStatuses or ())]),
    ]
    return " ".join(filter(None, words))


def _container(status: ContainerStatus) -> str:
    state, last = status.state, status.lastState and status.lastState.terminated
    if state.running:
        text = "ready" if status.ready else "started" if status.started else "running"
    else:
        text = f"{state.terminated.reason}({state.terminated.exitCode})" if state.terminated else state.waiting.reason
    restarts = f",restarts={status.restartCount}" if status.restartCount else ""
    return f"{status.name}:{text}{restarts}" + (f",last={last.exitCode}" if last else "")
