"""Logs that are full."""

import asyncio
import contextlib
import gzip
from pathlib import Path

import pytest
from msgspec.structs import replace

from minik8s.node.kubelet.logs.log_rotation import (
    LogRotationPolicy,
    LogRotator,
    compress_and_prune,
    log_sizes,
    next_check_delay_s,
    remove_log_files,
)
from minik8s.node.kubelet.runtime.cri import CriError
from tests.helpers.clocks import HandClock
from tests.helpers.waiting import until
from tests.node.kubelet.factories import running, view
from tests.node.kubelet.world import World, container_state, is_ready


def write(log: Path, *suffixes: str) -> None:
    for suffix in suffixes:
        Path(f"{log}{suffix}").write_text(suffix)


def names(log: Path) -> list[str]:
    return sorted(path.name.removeprefix(log.name) for path in log.parent.iterdir())


def test_rotated_files_are_compressed_and_the_oldest_deleted(tmp_path):
    log = tmp_path / "0.log"
    write(log, "", ".1.gz", ".2.gz", ".3", ".4", ".4.tmp", ".5")
    compress_and_prune(log, files_max=5)
    assert names(log) == ["", ".2.gz", ".3.gz", ".4.gz", ".5"]
    assert gzip.decompress(Path(f"{log}.3.gz").read_bytes()) == b".3"
    compress_and_prune(log, files_max=2)
    assert names(log) == ["", ".5"]


def test_removing_a_log_deletes_its_rotated_files_but_no_other_logs(tmp_path):
    write(tmp_path / "1.log", "", ".1.gz", ".2")
    write(tmp_path / "11.log", "")
    remove_log_files(tmp_path / "1.log")
    assert [path.name for path in tmp_path.iterdir()] == ["11.log"]


def test_scan_finds_only_current_logs_at_the_size_limit_and_ignores_unreadable_paths(tmp_path):
    for name, text in (("a_b_1/c/0.log", "long"), ("a_b_2/c/0.log", "x"), ("a_b_3/c/0.log.1", "long")):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(text)
    assert [path for path, size in log_sizes(tmp_path).items() if size >= 4] == [tmp_path / "a_b_1/c/0.log"]
    assert log_sizes(tmp_path / ("x" * 300)) == {}  # An error of the system, as from a directory that has just gone.


@pytest.mark.parametrize(
    ("before", "size", "delay_s"),
    [(0, 0, 1.0), (990, 990, 1.0), (0, 100, 1.0), (0, 800, 0.25), (0, 999, 0.1), (0, 2000, 0.5)],
    ids=["empty", "almost full and silent", "slow", "full soon", "full at once", "rotated now"],
)
def test_next_check_is_when_the_fastest_log_is_full(before, size, delay_s):
    policy = LogRotationPolicy(bytes_max=1000)
    assert next_check_delay_s({Path("a"): before}, {Path("a"): size}, 1.0, policy) == delay_s


class Writer:
    """A runtime with one running container."""

    def __init__(self, root: Path) -> None:
        self.log = root / "default_web_u1/c/0.log"
        self.log.parent.mkdir(parents=True)
        self.reopened = 0
        self.loses_response = False

    async def pod_view(self, uid: str):
        return view(replace(running(), log_path=str(self.log)))

    async def reopen_log(self, container_id: str) -> None:
        self.log.touch()
        self.reopened += 1
        if self.loses_response:
            raise CriError("DEADLINE_EXCEEDED", "no response")

    @contextlib.asynccontextmanager
    async def rotated(self):
        """Within one second by the clock of the kubelet."""
        policy = LogRotationPolicy(bytes_max=4, check_s=0.01)
        rotator = LogRotator(self.log.parents[2], policy, self, HandClock())
        task = asyncio.create_task(rotator.run())
        try:
            yield
        finally:
            task.cancel()

    def texts(self) -> list[bytes]:
        files = sorted(self.log.parent.glob("0.log.*"))
        return [gzip.decompress(file.read_bytes()) if file.suffix == ".gz" else file.read_bytes() for file in files]


@pytest.mark.parametrize("loses_response", [False, True])
def test_rotations_within_one_second_lose_no_file(tmp_path, loses_response):
    async def main() -> None:
        writer = Writer(tmp_path)
        writer.loses_response = loses_response
        async with writer.rotated():
            for count, text in enumerate(("first", "second"), 1):
                writer.log.write_text(text)
                await until(lambda count=count: writer.reopened >= count)
            await until(lambda: writer.texts() == [b"first", b"second"], failures=(OSError, EOFError), within_s=20)

    asyncio.run(main())


def test_log_is_reopened_if_a_kubelet_was_killed_after_it_renamed_the_file(tmp_path):
    async def main() -> None:
        writer = Writer(tmp_path)
        write(writer.log, ".20260101-120000")
        async with writer.rotated():
            await until(writer.log.exists, within_s=20)

    asyncio.run(main())


@pytest.mark.long
def test_full_log_is_rotated_without_restarting_the_container(node):
    async def scenario(w: World):
        script = "while :; do head -c 2000 /dev/zero | tr '\\0' x; echo; sleep 0.01; done"
        await w.create("talker", "sh", "-c", script)
        pod = await w.wait("talker", is_ready)
        logs = w.home / f"kubelet/logs/default_talker_{pod.metadata.uid}/c"

        async def is_rotated() -> bool:
            files = sorted(path.name for path in logs.iterdir())
            return len(files) == 3 and files[0] == "0.log" and files[1].endswith(".gz")

        await until(is_rotated)
        assert container_state(pod).restartCount == 0

    node.run(scenario)
