"""Calls the runtime's service without a socket, over an engine that pauses where a test wants."""

import asyncio
import random
from pathlib import Path
from typing import Any

from minik8s.kit.time.clock import SystemClock
from minik8s.node.runtime.engines.engine import EngineOptions
from minik8s.node.runtime.engines.process import ProcessEngine
from minik8s.node.runtime.service import RuntimeService
from minik8s.node.runtime.state import RuntimeStateStore
from minik8s.node.runtime.streaming.server import StreamServer
from minik8s.wire.cri import api_pb2 as cri


class PausingEngine(ProcessEngine):
    """Pauses while a sandbox or a container starts, until `may_go_on`; with an `error` the sandbox fails then."""

    def __init__(self, root: Path) -> None:
        super().__init__(RuntimeStateStore(root), EngineOptions(allows_unconfined=True), SystemClock())
        self.has_begun, self.may_go_on = asyncio.Event(), asyncio.Event()
        self.error: Exception | None = None
        self.programs: list[Any] = []

    async def start_sandbox(self, record, config):
        await self._pause()
        if self.error:
            raise self.error
        return await super().start_sandbox(record, config)

    async def start(self, bundle):
        self.programs.append(await super().start(bundle))
        await self._pause()
        return self.programs[-1]

    async def _pause(self) -> None:
        self.has_begun.set()
        await self.may_go_on.wait()


class Caller:
    """Of a service with one pod."""

    def __init__(self, root: Path, engine: Any) -> None:
        engine.set_pod_cidr("127.0.0.0/24")
        clock, rng = SystemClock(), random.Random(1)
        self.streams = StreamServer(clock=clock, rng=rng, idle_s=1)
        self.service = RuntimeService(engine, RuntimeStateStore(root), self.streams, clock=clock, rng=rng)
        metadata = cri.PodSandboxMetadata(name="web", uid="u")
        self.pod = cri.PodSandboxConfig(metadata=metadata, log_directory=str(root / "logs"))

    async def run_sandbox(self) -> str:
        return (await self.service.run_pod_sandbox(cri.RunPodSandboxRequest(config=self.pod))).pod_sandbox_id

    async def stop_sandbox(self, name: str) -> None:
        await self.service.stop_pod_sandbox(cri.StopPodSandboxRequest(pod_sandbox_id=name))

    async def create(self, sandbox: str, *command: str, **fields: Any) -> str:
        config = cri.ContainerConfig(metadata=cri.ContainerMetadata(name="m"), log_path="m", command=command, **fields)
        config.image.image = config.image.image or "any"
        request = cri.CreateContainerRequest(pod_sandbox_id=sandbox, config=config)
        return (await self.service.create_container(request)).container_id

    async def start(self, container: str) -> None:
        await self.service.start_container(cri.StartContainerRequest(container_id=container))

    async def remove(self, container: str) -> None:
        await self.service.remove_container(cri.RemoveContainerRequest(container_id=container))

    @property
    def sandbox(self) -> cri.PodSandbox:
        (found,) = self.service.list_pod_sandbox(cri.ListPodSandboxRequest()).items
        return found
