"""The engine `fake`: pods with any image become ready, but nothing runs.

A container costs two small files and a task.

behaviour.py determines how each container behaves. The kubelet must be that of `minik8s nodes`, as no program
responds to probes.
"""

import asyncio
import signal
import socket
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

from minik8s.kit.data.lightweight_event import LightweightAsyncEvent
from minik8s.kit.linux.tree_usage import MeasuredTree
from minik8s.kit.time import cluster_timers
from minik8s.kit.time.clock import Clock
from minik8s.node.runtime.engines.engine import (
    ContainerExit,
    ContainerResourceUsage,
    EngineContainerSpec,
    EngineOptions,
    PreparedContainer,
    ProgramStartError,
)
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.fake.behaviour import FakeBehaviour, behaviour_from_annotations
from minik8s.node.runtime.engines.loopback import LoopbackAddressAllocator
from minik8s.node.runtime.images.stub_image_service import StubImageService, image_id
from minik8s.node.runtime.state import RuntimeStateStore, SandboxRecord
from minik8s.wire.cri.api_pb2 import LinuxContainerResources, PodSandboxConfig

LOG_LINE = "This container is simulated: its node has the engine `fake`.\n"
_ROOT = Path("/")  # for commands: a simulated container need not have a directory
_SIGNAL_EXIT_BASE = 128  # A program that a signal has ended gets this exit code, plus the signal's number.
EXEC_LINE = "Nothing was executed: this container's node has the engine `fake`."


class FakeEngine:
    """Simulates containers without running programs."""

    name = "fake"
    handlers: Sequence[str] = ("fake",)
    runs = "nothing"

    def __init__(self, state: RuntimeStateStore, options: EngineOptions, clock: Clock) -> None:
        self.image_service = StubImageService(state.root, clock)
        self.info: Mapping[str, str] = {}
        self.warnings: Mapping[str, str] = {}
        self._addresses = LoopbackAddressAllocator(state, has_ipv6=True)
        self._clock = clock
        self._programs: dict[str, _SimulatedProgram] = {}

    def has_recursive_readonly(self, handler: str) -> bool:
        return True

    def network_error(self) -> str:
        return self._addresses.network_error()

    def set_pod_cidr(self, pod_cidr: str) -> None:
        self._addresses.set_pod_cidr(pod_cidr)

    async def adopt_sandbox(self, record: SandboxRecord) -> bool:
        self._addresses.reserve_existing(record)
        return True

    async def start_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> Sequence[str]:
        return self._addresses.allocate(record, config)

    async def stop_sandbox(self, record: SandboxRecord, config: PodSandboxConfig) -> None:
        self._addresses.release(record)

    def close(self) -> None:
        pass

    def open_pod_sockets(self, record: SandboxRecord) -> Iterator[tuple[socket.socket, str]]:
        yield socket.socket(), record.ip or "127.0.0.1"

    def remove_orphans(self, container_ids: Collection[str]) -> None:
        pass

    def prepare_container(self, bundle: EngineContainerSpec) -> PreparedContainer:
        return PreparedContainer(
            image_id(bundle.config.image.image), exits_at_start=_container_behaviour(bundle).exits_at_start
        )

    def discard_container(self, bundle: EngineContainerSpec) -> None:
        pass

    async def start(self, bundle: EngineContainerSpec) -> _SimulatedProgram:
        behaviour = _container_behaviour(bundle)
        if behaviour.start_error:
            raise ProgramStartError(behaviour.start_error)
        program = self._programs[bundle.id] = _SimulatedProgram(behaviour, LOG_LINE, self._clock)
        return program

    def adopt_program(self, bundle: EngineContainerSpec) -> _SimulatedProgram:
        """Returns a program that begins its run again."""
        program = self._programs[bundle.id] = _SimulatedProgram(_container_behaviour(bundle), "", self._clock)
        return program

    def exec_spec(self, bundle: EngineContainerSpec, argv: Sequence[str], *, has_terminal: bool) -> ExecSpec:
        """Returns a command that succeeds, and prints on stderr that nothing was executed; or a hook that fails."""
        # The text is passed as $0 of the script, so that it needs no quoting.
        if error := _container_behaviour(bundle).hook_error:
            return ExecSpec(["/bin/sh", "-c", 'printf %s "$0" >&2; exit 1', error], _ROOT, {})
        return ExecSpec(["/bin/sh", "-c", 'echo "$0" >&2', EXEC_LINE], _ROOT, {})

    def terminate(self, bundle: EngineContainerSpec) -> bool:
        self._end_program(bundle, _SIGNAL_EXIT_BASE + signal.SIGTERM)
        return True

    def kill(self, bundle: EngineContainerSpec) -> None:
        self._end_program(bundle, _SIGNAL_EXIT_BASE + signal.SIGKILL)

    def collect_exit(self, bundle: EngineContainerSpec) -> ContainerExit | None:
        program = self._programs.pop(bundle.id, None)
        return ContainerExit(program.exit_code, self._clock.now_s(), reason=program.exit_reason) if program else None

    def update_resources(self, bundle: EngineContainerSpec, resources: LinuxContainerResources) -> None:
        """Does nothing, as there is nothing to limit."""

    def notice_pod_limits(self) -> None:
        pass

    def usage(self, bundles: Sequence[EngineContainerSpec]) -> Mapping[str, ContainerResourceUsage]:
        """Returns the constant usage that the annotations specify."""
        return {bundle.id: program.usage() for bundle in bundles if (program := self._programs.get(bundle.id))}

    def writable_layer(self, bundle: EngineContainerSpec) -> Sequence[MeasuredTree]:
        """Returns no files, as nothing is written."""
        return []

    def _end_program(self, bundle: EngineContainerSpec, exit_code: int) -> None:
        if program := self._programs.get(bundle.id):
            program.end(exit_code)


class _SimulatedProgram:
    """A simulated program. Implements `RunningContainerProcess`."""

    def __init__(self, behaviour: FakeBehaviour, log_text: str, clock: Clock) -> None:
        self.exit_code = behaviour.exit_code
        self.exit_reason = behaviour.exit_reason
        self.outputs = {"stdout": _FixedTextOutput(log_text.encode())}
        self._behaviour = behaviour
        self._clock = clock
        self._started_s = clock.monotonic_s()
        self._loop = asyncio.get_running_loop()
        self._ended = LightweightAsyncEvent()

    async def wait(self) -> None:
        """Waits until the container is stopped, or until its duration has passed in cluster time (`minik8s clock`)."""
        alarm = None
        if self._behaviour.runs_s is not None:
            alarm = cluster_timers.call_later(max(0.0, self._behaviour.runs_s - self._age_s), self._ended.set)
        try:
            await self._ended.wait()
        finally:
            if alarm:
                alarm.cancel()

    @property
    def _age_s(self) -> float:
        return self._clock.monotonic_s() - self._started_s

    def close(self) -> None:
        pass

    def usage(self) -> ContainerResourceUsage:
        """Returns a constant load since the start."""
        cpu_ns = self._behaviour.cpu_milli * round(self._age_s * 1e6)  # A millicore is a nanosecond per microsecond.
        memory = self._behaviour.memory_bytes
        return ContainerResourceUsage(
            cpu_ns=cpu_ns,
            memory_bytes=memory,
            working_set_bytes=memory,
            rss_bytes=memory,
            page_faults=0,
            major_page_faults=0,
        )

    def end(self, exit_code: int) -> None:
        """Ends the program. Can be called from any thread."""
        self.exit_code = exit_code
        self.exit_reason = ""
        self._loop.call_soon_threadsafe(self._ended.set)


class _FixedTextOutput:
    """An output stream that contains a single text."""

    def __init__(self, text: bytes) -> None:
        self._unread = text

    async def read(self) -> bytes:
        return self.read_buffered()

    def read_buffered(self) -> bytes:
        text, self._unread = self._unread, b""
        return text

    def close(self) -> None:
        pass


def _container_behaviour(bundle: EngineContainerSpec) -> FakeBehaviour:
    """Returns the behaviour of the container. Raises CriCallError."""
    config = bundle.config
    return behaviour_from_annotations(
        config.metadata.name, config.metadata.attempt, config.annotations, bundle.sandbox.annotations
    )
