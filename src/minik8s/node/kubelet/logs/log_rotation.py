"""Rotates container logs: a log file that reaches its maximum size is renamed, and the runtime opens a new one.

    0.log ─▶ 0.log.20260101-120000 ─▶ 0.log.20260101-120000.gz ─▶ deleted when there are too many

As upstream, a file is compressed only when the next one is full, so that clients that follow it can read it to its end.
"""

import asyncio
import gzip
import shutil
from datetime import UTC, datetime
from glob import glob
from pathlib import Path

import msgspec

from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.runtime.cri import CriClient, CriError

log = get_logger(__name__)


class LogRotationPolicy(msgspec.Struct, frozen=True):
    """The size and number limits for the log files of each container, and how often they are checked."""

    bytes_max: int = 10 << 20  # maximum size of a file
    files_max: int = 5  # including the current one
    check_s: float = 10.0  # interval between checks


class LogRotator(msgspec.Struct, frozen=True):
    """Rotates all logs below `root`: NAMESPACE_NAME_UID/CONTAINER/ATTEMPT.log."""

    root: Path
    policy: LogRotationPolicy
    cri: CriClient
    clock: Clock

    async def run(self) -> None:
        """Checks all logs at an interval, until cancelled."""
        while True:
            for path in await asyncio.to_thread(find_full_logs, self.root, self.policy.bytes_max):
                try:
                    await self._rotate_log(path)
                except (OSError, CriError) as error:
                    log.warning("log not rotated", path=str(path), error=str(error))
            await asyncio.sleep(self.policy.check_s)

    async def _rotate_log(self, path: Path) -> None:
        """Rotates one log, if its container is running. Raises OSError or CriError."""
        uid = path.parent.parent.name.rpartition("_")[2]
        writers = [
            container
            for container in (await self.cri.pod_view(uid)).running_containers()
            if container.log_path == str(path)
        ]
        if not writers:
            return  # An exited container writes no more, and its last output stays where users expect it.
        await asyncio.to_thread(compress_and_prune, path, self.policy.files_max)
        stamp = datetime.fromtimestamp(self.clock.now_s(), UTC).strftime("%Y%m%d-%H%M%S")
        moved = path.rename(f"{path}.{stamp}")
        try:
            await self.cri.reopen_log(writers[0].id)
        except CriError:
            moved.rename(path)
            raise


def find_full_logs(root: Path, bytes_max: int) -> list[Path]:
    """Returns the logs of at least that size. Blocking."""
    paths = (root / name for name in glob("*/*/*.log", root_dir=root))  # noqa: PTH207 (Path's raises if a pod goes)
    return [path for path in paths if _file_size_bytes(path) >= bytes_max]


def compress_and_prune(path: Path, files_max: int) -> None:
    """Compresses earlier files of a log, and deletes the oldest so that two more fit. Blocking."""
    for scratch in path.parent.glob(f"{path.name}.*.tmp"):
        scratch.unlink()
    earlier = sorted(path.parent.glob(f"{path.name}.*"))
    kept = earlier[-(files_max - 2) :] if files_max > 2 else []
    for old in earlier:
        if old not in kept:
            old.unlink()
        elif old.suffix != ".gz":
            scratch = Path(f"{old}.tmp")
            with old.open("rb") as source, gzip.open(scratch, "wb") as target:
                shutil.copyfileobj(source, target)
            scratch.rename(f"{old}.gz")
            old.unlink()


def remove_log_files(path: Path) -> None:
    """Deletes a log with its earlier files. Blocking."""
    for file in [path, *path.parent.glob(f"{path.name}.*")]:
        file.unlink(missing_ok=True)


def _file_size_bytes(path: Path) -> int:
    try:
        return path.stat().st_size
    except OSError:
        return 0  # deleted meanwhile
