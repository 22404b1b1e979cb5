"""Nodes: a real kubelet above a real runtime with the engine `fake`, and the record of the containers that run."""

import asyncio
from collections import Counter
from collections.abc import AsyncGenerator
from pathlib import Path
from typing import TYPE_CHECKING, Any

from google.protobuf.message import Message

from minik8s.kit.crypto.tls import Identity
from minik8s.kit.time.clock import LoopClock
from minik8s.node.kubelet.config import Config
from minik8s.node.kubelet.kubelet import Kubelet
from minik8s.node.kubelet.node.node_object import StaticNodeInfo
from minik8s.node.kubelet.runtime.cri import CriClient
from minik8s.node.runtime import server as runtime
from minik8s.node.runtime.engines.fake.engine import FakeEngine
from tests.sim.cluster.connections import connect
from tests.sim.cluster.hosts import Host, Process, current_process, run_in
from tests.sim.cluster.objects import Object, cpus

if TYPE_CHECKING:
    from tests.sim.cluster.world import World

CPUS = 4
_HOME = Path("/proc/self/cwd")  # Each run has its own directory, and the same paths.


class Node:
    """A machine whose runtime keeps running, whatever happens to its kubelet. It is also the connection of the two."""

    def __init__(self, world: "World", name: str) -> None:
        self.world, self.name = world, name
        self.kubelet = Host(world, name, "kubelet", self._run_kubelet)
        self.running: dict[str, str] = {}  # the uid of the pod, by the id of its container
        self._runtime_host = Host(world, name, "runtime", self._run_runtime)
        self._runtime: runtime.RuntimeServer
        self._starts: Counter[str] = Counter()  # by the uid of the pod

    def start(self) -> None:
        self._runtime_host.start()
        self.kubelet.start()

    async def lose_pods(self) -> None:
        """Do what a reboot does to the pods. A pod may run again if nobody has learned of its first run."""
        cri = CriClient("", connection=self)
        for view in (await cri.pod_views()).values():
            for sandbox in view.sandboxes:
                await cri.stop_sandbox(sandbox.id)
                await cri.remove_sandbox(sandbox.id)
        self.world.driver.unmount_all(self.name)
        for pod in self.world.history.now.pods_on(self.name):
            if pod["status.phase"] == "Pending":
                del self._starts[pod.uid]

    def on_start(self, container: str, uid: str) -> None:
        self.running[container] = uid
        self._starts[uid] += 1
        world = self.world
        pods = [pod for pod in world.history.now.all("Pod") if pod.uid in self.running.values() and not pod.is_deleting]
        started = next((pod for pod in pods if pod.uid == uid), None)
        if started is None or world.is_restored:
            return
        if started["spec.restartPolicy"] == "Never" and self._starts[uid] > 1:
            world.fail("a pod runs once", f"{self.name} starts {started} again, whose restartPolicy is Never", started)
        if sum(map(cpus, pods)) > CPUS:
            world.fail("a node's room is given out once", f"{self.name} runs {_with_cpus(pods)}", *pods)

    async def call_unary(self, request: Message, *, timeout_s: float | None) -> Any:
        call = self._runtime.connection.call_unary(request, timeout_s=timeout_s)
        return await run_in(self._runtime_host.process, call)

    def call_streaming(self, request: Message) -> AsyncGenerator[Any, None]:
        return self._runtime.connection.call_streaming(request)

    async def close(self) -> None:
        """Do nothing, as nothing is open."""

    async def _run_runtime(self, process: Process) -> None:
        home = _HOME / self.name
        config = runtime.Config(listen=home / "cri.sock", root=home / "runtime", engine="fake", stop_grace_s=None)
        self._runtime = runtime.RuntimeServer(config, clock=LoopClock(), rng=process.rng, has_metrics=False)
        await self._runtime.run()

    async def _run_kubelet(self, process: Process) -> None:
        await asyncio.sleep(0.02)  # The runtime starts.
        number = int(self.name[1:]) + 1
        capacity = {"cpu": str(CPUS), "memory": "8Gi", "pods": "20"}
        config = Config(
            machine=StaticNodeInfo(name=self.name, ip=f"10.0.0.{number}", port=10250, capacity=capacity),
            root=_HOME / self.name / "kubelet",
            runtime_endpoint="unix:///cri.sock",
            identity=Identity(_HOME, _HOME, _HOME),
            has_fake_runtime=not self.world.theme.has_host_kubelets,
            status_report_s=30,
        )
        client = connect(process, f"system:node:{self.name}", "system:nodes")
        await Kubelet(config, client, clock=LoopClock(), rng=process.rng, connection=self).run()


class RecordingEngine(FakeEngine):
    """Tells its node which containers start and end."""

    async def start(self, bundle: Any) -> Any:
        program = await super().start(bundle)
        _current_node().on_start(bundle.id, bundle.sandbox.metadata.uid)
        return program

    def collect_exit(self, bundle: Any) -> Any:
        _current_node().running.pop(bundle.id, None)
        return super().collect_exit(bundle)


def _current_node() -> Node:
    process = current_process()
    return process.world.nodes[process.name]


def _with_cpus(pods: list[Object]) -> str:
    return ", ".join(f"{pod} with {cpus(pod)} CPUs" for pod in pods)
