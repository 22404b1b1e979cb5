"""Enforces the memory limits of containers that have no cgroup, by polling. A peak between two looks is missed.

Memory counts as with cgroups at their limit: what a container has allocated or shares, but no cached files, which the
kernel would drop instead.
"""

import asyncio
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from minik8s.kit.process.log import get_logger
from minik8s.node.runtime.engines.engine import ContainerExit, EngineContainerSpec

log = get_logger(__name__)

LOOK_EVERY_S = 0.5
_MARK = "out-of-memory"  # a file in the container's directory, as the next runtime may collect its exit
# The first counts a page once for each process that has it. The second is exact, but slow to read.
_UPPER_BOUND = "status", re.compile(rb"^Rss(?:Anon|Shmem):\s+(\d+)", re.MULTILINE)
_EXACT = "smaps_rollup", re.compile(rb"^Pss_(?:Anon|Shmem):\s+(\d+)", re.MULTILINE)

ListPids = Callable[[Sequence[EngineContainerSpec]], Mapping[str, Sequence[int]]]
"""Returns the processes of running containers by ID."""


class MemoryLimitWatcher:
    """Kills the containers of one engine that are above their memory limits. It only polls while one has a limit."""

    def __init__(self, list_pids: ListPids, kill: Callable[[EngineContainerSpec], None]) -> None:
        self._list_pids = list_pids
        self._kill = kill
        self._containers: dict[str, EngineContainerSpec] = {}
        self._loop: asyncio.AbstractEventLoop | None = None
        self._task: asyncio.Task[None] | None = None

    def watch(self, bundle: EngineContainerSpec) -> None:
        """Begins to watch a running container. Its limit may change. Call it in the event loop."""
        self._containers[bundle.id] = bundle
        self._loop = asyncio.get_running_loop()
        if _limit_bytes(bundle):
            self._ensure_polling()

    def notice_new_limit(self) -> None:
        """Begins to poll, as a container is about to get a limit. Any thread may call it."""
        if self._loop:
            self._loop.call_soon_threadsafe(self._ensure_polling)

    def finish(self, bundle: EngineContainerSpec, end: ContainerExit | None) -> ContainerExit | None:
        """Stops watching an ended container. Returns its end, with the reason OOMKilled if that is why it ended."""
        self._containers.pop(bundle.id, None)
        return replace(end, reason="OOMKilled") if end and (bundle.home / _MARK).exists() else end

    def close(self) -> None:
        """Stops polling."""
        self._containers.clear()

    def _ensure_polling(self) -> None:
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._poll())

    async def _poll(self) -> None:
        await asyncio.sleep(LOOK_EVERY_S)
        while limited := list(filter(_limit_bytes, list(self._containers.values()))):
            try:
                await asyncio.to_thread(self._kill_those_above_limit, limited)
            except OSError as error:
                log.warning("memory of containers not measured", error=str(error))
            await asyncio.sleep(LOOK_EVERY_S)

    def _kill_those_above_limit(self, containers: Sequence[EngineContainerSpec]) -> None:
        pids = self._list_pids(containers)
        for bundle in containers:
            sizes = (_used_bytes(pids.get(bundle.id, ()), *measure) for measure in (_UPPER_BOUND, _EXACT))
            if all(size > _limit_bytes(bundle) > 0 for size in sizes):
                with suppress(OSError):  # The limit also holds on a full disk.
                    (bundle.home / _MARK).touch()
                self._kill(bundle)


def _limit_bytes(bundle: EngineContainerSpec) -> int:
    return bundle.config.linux.resources.memory_limit_in_bytes


def _used_bytes(pids: Sequence[int], file_name: str, sizes_kib: re.Pattern[bytes]) -> int:
    total_kib = 0
    for pid in pids:
        with suppress(OSError):  # It has ended.
            total_kib += sum(map(int, sizes_kib.findall(Path(f"/proc/{pid}/{file_name}").read_bytes())))
    return total_kib * 1024
