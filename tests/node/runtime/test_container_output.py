"""A container's output with clients that keep up and clients that do not, in virtual time."""

import asyncio
import os
from pathlib import Path

import pytest

from minik8s.node.runtime.container_output import STALL_S, ContainerOutputCopier
from minik8s.node.runtime.engines.pipes import PipeReader
from minik8s.node.runtime.logs import BURST_S, LOG_BYTES_PER_S_MAX, LineSplitter, LogFile
from tests.helpers.clocks import LoopClock
from tests.sim.store.virtual_loop import run

LINE = b"x" * 1023 + b"\n"


def piped(path: Path) -> tuple[ContainerOutputCopier, int]:
    """An output that is logged at `path`, and the end to print to."""
    reader, writer = os.pipe()
    source = PipeReader(os.fdopen(reader, "rb", 0))
    return ContainerOutputCopier(source, LineSplitter("stdout"), LogFile(str(path)), LoopClock()), writer


def log_lines(path: Path) -> int:
    return path.read_bytes().count(b"\n") if path.exists() else 0


def test_stalled_client_blocks_the_container_for_a_minute_at_most(tmp_path):
    async def main():
        output, writer = piped(tmp_path / "log")
        os.set_blocking(writer, False)
        with output.attach_listener() as stalled, output.attach_listener() as other:
            running = asyncio.ensure_future(output.run())
            begun_s, sent, heard = asyncio.get_running_loop().time(), 0, 0
            while sent < 1000:
                try:
                    sent += os.write(writer, LINE) // len(LINE)
                except BlockingIOError:
                    heard += len(await other.read()) // len(LINE)
            os.close(writer)
            await running
            output.close()
            while data := await other.read():
                heard += len(data) // len(LINE)
            waited_s = asyncio.get_running_loop().time() - begun_s
            assert (heard, log_lines(tmp_path / "log")) == (1000, 1000)
            assert STALL_S <= waited_s < 2 * STALL_S
            assert 0 < len(await stalled.read()) < 1000 * len(LINE)
            assert await stalled.read() == b""

    run(main())


def test_slow_attach_client_gets_the_remaining_output_after_the_container_exits(tmp_path):
    async def main():
        output, writer = piped(tmp_path / "log")
        with output.attach_listener() as lagging:
            os.write(writer, LINE * 60)
            os.close(writer)
            await output.copy_remaining()
            output.close()
            assert await lagging.read() == LINE * 60
            assert await lagging.read() == b""
            assert log_lines(tmp_path / "log") == 60

    run(main())


def test_output_that_never_pauses_lets_other_tasks_run():
    async def main():
        source = PipeReader(Path("/dev/zero").open("rb", 0))  # noqa: SIM115
        turns = []
        for number in range(3):
            asyncio.get_running_loop().call_soon(turns.append, number)
            await source.read()
            assert len(turns) == number + 1
        source.close()

    asyncio.run(main())


class Flood:
    """The output of `yes`, which ends after some reads."""

    def __init__(self, reads: int) -> None:
        self._reads = reads

    async def read(self) -> bytes:
        self._reads -= 1
        return b"y\n" * 8192 if self._reads >= 0 else b""


def test_container_that_prints_faster_than_the_rate_of_its_log_is_slowed_and_loses_nothing(tmp_path):
    async def main():
        path = tmp_path / "log"
        begun_s = asyncio.get_running_loop().time()
        await ContainerOutputCopier(Flood(50), LineSplitter("stdout"), LogFile(str(path)), LoopClock()).run()
        virtual_s = asyncio.get_running_loop().time() - begun_s
        assert log_lines(path) == 50 * 8192
        assert virtual_s == pytest.approx(path.stat().st_size / LOG_BYTES_PER_S_MAX - BURST_S, abs=0.01)

    run(main())
