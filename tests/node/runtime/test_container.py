"""Whatever goes wrong with one container becomes its status, and the runtime goes on."""

import asyncio
import contextlib
import errno
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minik8s.kit.linux.tree_usage import MeasuredTree, measure_tree
from minik8s.node.runtime.engines.pipes import PipeReader
from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.state import RuntimeStateStore
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.deep_trees import make_deep_tree
from tests.helpers.waiting import until
from tests.node.runtime.paused_calls import Caller, PausingEngine


class Pod(Caller):
    """A running sandbox."""

    def __init__(self, root: Path, engine: PausingEngine) -> None:
        super().__init__(root, engine)
        self.engine = engine

    async def add(self, *command: str, **fields) -> str:
        return await self.create(self.sandbox.id, *command, **fields)

    def status(self, container: str) -> cri.ContainerStatus:
        return self.service.container_status(cri.ContainerStatusRequest(container_id=container)).status

    async def ended(self, container: str) -> cri.ContainerStatus:
        await until(lambda: self.status(container).state == cri.CONTAINER_EXITED)
        return self.status(container)


@contextlib.asynccontextmanager
async def running_pod(root: Path) -> AsyncIterator[Pod]:
    pod = Pod(root, PausingEngine(root))
    pod.engine.may_go_on.set()
    async with asyncio.timeout(120), asyncio.TaskGroup() as group:
        await pod.service.restore_state(group.create_task)
        await pod.run_sandbox()
        try:
            yield pod
        finally:
            await pod.service.stop_all(0)


def fail(*_: object) -> None:
    raise KeyError("unforeseen")


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"envs": [cri.KeyValue(key="KEY", value=b"secret\0")]}, 'invalid environment variable "KEY": contains nul'),
        ({"args": ["secret\0"]}, "invalid command or argument: contains nul"),
    ],
)
def test_zero_byte_is_a_start_error_that_does_not_show_the_value(tmp_path, fields, message):
    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            container = await pod.add("true", **fields)
            with pytest.raises(CriCallError, match=message):
                await pod.start(container)
            status = await pod.ended(container)
            assert (status.reason, status.exit_code, "secret" in status.message) == ("StartError", 128, False)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"working_dir": "/a\0"}, "the working directory contains nul byte"),
        ({"mounts": [cri.Mount(container_path="/d" * 1200, host_path="/none")]}, "has more than 128 parts"),
    ],
)
def test_path_that_cannot_be_used_is_refused_with_its_reason(tmp_path, fields, message):
    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            with pytest.raises(CriCallError, match=message):
                await pod.add("true", **fields)

    asyncio.run(main())


def test_unexpected_error_of_the_creation_leaves_nothing(tmp_path):
    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            pod.engine.prepare_container = fail
            with pytest.raises(CriCallError, match="failed to prepare the container: KeyError"):
                await pod.add("true")
            assert RuntimeStateStore(tmp_path).load_containers() == []

    asyncio.run(main())


def test_unexpected_error_of_the_start_is_a_start_error_with_its_traceback_in_the_log(tmp_path, caplog):
    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            pod.engine.start = fail
            container = await pod.add("true")
            with pytest.raises(CriCallError):
                await pod.start(container)
            status = await pod.ended(container)
            assert (status.reason, status.message) == (
                "StartError",
                "failed to start the container: KeyError: 'unforeseen'",
            )

    asyncio.run(main())
    assert "Traceback" in caplog.text


def test_unexpected_error_of_the_output_ends_only_that_container(tmp_path):
    class Broken(PipeReader):
        read = fail

    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            start = pod.engine.start

            async def start_with_broken_output(bundle):
                program = await start(bundle)
                program.outputs["stdout"].__class__ = Broken
                return program

            pod.engine.start = start_with_broken_output
            container = await pod.add("sleep", "1000")
            await pod.start(container)
            assert (await pod.ended(container)).message == "failed to monitor the container: KeyError: 'unforeseen'"
            assert not pod.engine.programs[0].owner.is_alive()

    asyncio.run(main())


@pytest.mark.parametrize("exit_code", [0, 3])
def test_exit_code_is_kept_while_the_disk_is_full_and_saved_afterwards(tmp_path, exit_code):
    def refuse(record: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            container = await pod.add("sh", "-c", f"exit {exit_code}")
            (tmp_path / "containers" / container / "exit").mkdir()  # The shim cannot write it.
            pod.service._state.save_container = refuse
            await pod.start(container)
            status = await pod.ended(container)
            assert (status.exit_code, status.message) == (exit_code, "")
            del pod.service._state.save_container
            pod.status(container)
            (record,) = RuntimeStateStore(tmp_path).load_containers()
            assert (record.state, record.exit_code) == ("exited", exit_code)

    asyncio.run(main())


def test_start_goes_on_if_its_caller_disconnects(tmp_path):
    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            container = await pod.add("sh", "-c", "exit 3")
            pod.engine.may_go_on.clear()
            pod.engine.has_begun.clear()
            starting = asyncio.create_task(pod.start(container))
            await pod.engine.has_begun.wait()
            starting.cancel()
            await asyncio.wait([starting])
            pod.engine.may_go_on.set()
            status = await pod.ended(container)
            assert (status.exit_code, status.reason) == (3, "Error")

    asyncio.run(main())


def test_container_with_a_deep_tree_is_measured_and_removed(tmp_path):
    async def main() -> None:
        async with running_pod(tmp_path) as pod:
            container = await pod.add("sleep", "1000")
            await pod.start(container)
            home = tmp_path / "containers" / container
            make_deep_tree(home / "rootfs/deep", 2500)
            try:
                assert measure_tree(MeasuredTree(home / "rootfs/deep")).inodes == 2501
            finally:
                await pod.remove(container)
            assert not home.exists()

    asyncio.run(main())
