"""Enforces the memory limits of containers and pods without a cgroup, by polling. A peak between two looks is missed.

memory_usage.py and memory_files.py say what counts. The same polling keeps the usage current that programs read.
"""

import asyncio
import itertools
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from minik8s.kit.process.log import get_logger
from minik8s.node.runtime.engines.engine import ContainerExit, ContainerResourceUsage, EngineContainerSpec
from minik8s.node.runtime.engines.limits import shown_limits
from minik8s.node.runtime.engines.limits.memory_files import MemoryFiles
from minik8s.node.runtime.engines.memory_usage import is_above_limit, mapped_bytes, proportional_bytes
from minik8s.node.runtime.engines.usage_meter import UsageMeter
from minik8s.wire.cri.api_pb2 import LinuxContainerResources

log = get_logger(__name__)

LOOK_EVERY_S = 0.5
_SHOW_EVERY_LOOKS = 4  # The measure that programs read takes longer than most looks.
_MARK = "out-of-memory"  # a file in the container's directory, as the next runtime may collect its exit

ListPids = Callable[[Sequence[EngineContainerSpec]], Mapping[str, Sequence[int]]]
"""Returns the processes of running containers by ID."""


class MemoryLimitWatcher:
    """Kills the containers of one engine that are above their memory limits. It only polls while one has a limit."""

    def __init__(
        self, list_pids: ListPids, kill: Callable[[EngineContainerSpec], None], shared_memory_of: Callable[[str], Path]
    ) -> None:
        """`shared_memory_of` returns the directory that is /dev/shm in the sandbox with an ID."""
        self._list_pids = list_pids
        self._kill = kill
        self._files = MemoryFiles(shared_memory_of)
        self._meter = UsageMeter()
        self._containers: dict[str, EngineContainerSpec] = {}
        self._loop: asyncio.AbstractEventLoop | None = None
        self._task: asyncio.Task[None] | None = None

    def expect(self, bundle: EngineContainerSpec) -> None:
        """Counts the files of a container that is about to start. `watch` or `finish` must follow."""
        self._files.add(bundle)

    def watch(self, bundle: EngineContainerSpec) -> None:
        """Begins to watch a running container. Its limit may change. Call it in the event loop."""
        self._files.add(bundle, is_running=True)
        self._containers[bundle.id] = bundle
        self._loop = asyncio.get_running_loop()
        if _is_limited(bundle):
            self._ensure_polling()

    def notice_new_limit(self) -> None:
        """Begins to poll, as a container or a pod is about to get a limit. Any thread may call it."""
        if self._loop:
            self._loop.call_soon_threadsafe(self._ensure_polling)

    def finish(self, bundle: EngineContainerSpec, end: ContainerExit | None) -> ContainerExit | None:
        """Stops watching an ended container. Returns its end, with the reason OOMKilled if that is why it ended."""
        self._containers.pop(bundle.id, None)
        self._files.remove(bundle)
        self._meter.forget(bundle.id)
        return replace(end, reason="OOMKilled") if end and (bundle.home / _MARK).exists() else end

    def usages(self, containers: Sequence[EngineContainerSpec]) -> dict[str, ContainerResourceUsage]:
        """Returns the usages of running containers, by ID, with their files in memory. Blocks."""
        return self._measure(containers, self._list_pids(containers))

    def close(self) -> None:
        """Stops polling."""
        self._containers.clear()

    def _ensure_polling(self) -> None:
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._poll())

    async def _poll(self) -> None:
        await asyncio.sleep(LOOK_EVERY_S)
        looks = itertools.count()
        while limited := list(filter(_is_limited, list(self._containers.values()))):
            try:
                await asyncio.to_thread(self._look, limited, shows_usage=next(looks) % _SHOW_EVERY_LOOKS == 0)
            except OSError as error:
                log.warning("memory of containers not measured", error=str(error))
            await asyncio.sleep(LOOK_EVERY_S)

    def _look(self, containers: Sequence[EngineContainerSpec], *, shows_usage: bool) -> None:
        pids = self._list_pids(containers)
        pods = defaultdict(list)
        for bundle in containers:
            pods[bundle.sandbox_id].append(bundle)
        for members in pods.values():
            for bundle in self._choose_victims(members, {bundle.id: pids.get(bundle.id, ()) for bundle in members}):
                self._kill_for_memory(bundle)
        if shows_usage and (showing := list(filter(shown_limits.has_plain_files, containers))):
            shown_limits.show_usages(showing, self._measure(showing, pids))

    def _measure(
        self, containers: Sequence[EngineContainerSpec], pids: Mapping[str, Sequence[int]]
    ) -> dict[str, ContainerResourceUsage]:
        usages = self._meter.measure({bundle.id: pids.get(bundle.id, ()) for bundle in containers})
        for bundle in containers:
            if usage := usages.get(bundle.id):
                used_bytes = self._add_files(usage.memory_bytes, bundle, pids.get(bundle.id, ()))
                usages[bundle.id] = replace(usage, memory_bytes=used_bytes, working_set_bytes=used_bytes)
        return usages

    def _add_files(self, process_bytes: int, bundle: EngineContainerSpec, pids: Sequence[int]) -> int:
        """Counts a file for the container that has written it, in place of those that map it."""
        own, others = self._files.charges(bundle), self._files.charges_of_others(bundle)
        used_bytes = process_bytes + sum(own.values())
        for device in own.keys() | others.keys():
            used_bytes -= min(mapped_bytes(pids, device), own.get(device, 0) + others.get(device, 0))
        return max(0, used_bytes)

    def _choose_victims(
        self, members: Sequence[EngineContainerSpec], pids: Mapping[str, Sequence[int]]
    ) -> list[EngineContainerSpec]:
        """Returns the containers of a pod that are above their limits, or else the largest if the pod is above its."""
        # The pod comes first, so that a container which grows in between is found above its own limit.
        pod_pids = list(itertools.chain.from_iterable(pids.values()))
        is_pod_above = _exceeds(pod_pids, self._files.pod_bytes(members[0]), members[0].sandbox.linux.resources)
        victims = [
            bundle
            for bundle in members
            if _exceeds(pids[bundle.id], sum(self._files.charges(bundle).values()), bundle.config.linux.resources)
        ]
        if is_pod_above and not victims:  # The kernel also chooses by the memory of the processes.
            return [max(members, key=lambda bundle: proportional_bytes(pids[bundle.id]))]
        return victims

    def _kill_for_memory(self, bundle: EngineContainerSpec) -> None:
        with suppress(OSError):  # The limit also holds on a full disk.
            (bundle.home / _MARK).touch()
        self._kill(bundle)


def _exceeds(pids: Sequence[int], file_bytes: int, resources: LinuxContainerResources) -> bool:
    limit_bytes = resources.memory_limit_in_bytes
    return bool(pids) and limit_bytes > 0 and is_above_limit(pids, limit_bytes - file_bytes)


def _is_limited(bundle: EngineContainerSpec) -> bool:
    if any(config.linux.resources.memory_limit_in_bytes for config in (bundle.config, bundle.sandbox)):
        return True
    return bundle.config.linux.resources.cpu_quota > 0 and shown_limits.has_plain_files(bundle)
