"""Starting programs under the shim."""

import asyncio
import os

import pytest

from minik8s.node.runtime.engines import shim
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.launch import launch
from tests.waiting import until


@pytest.mark.parametrize("has_terminal", [False, True])
def test_cancelled_container_start_leaves_no_process(tmp_path, has_terminal):
    async def main() -> None:
        shim.make_pipes(tmp_path, has_stdin=False, has_terminal=has_terminal)
        # The program waits to begin until somebody writes here.
        os.mkfifo(tmp_path / "gate")
        task = ExecSpec(["/bin/sleep", "1000"], tmp_path, {}, arrange='read -r _ <"$dir/gate"')
        starting = asyncio.create_task(launch(tmp_path, task, has_terminal=has_terminal))
        child = await until(lambda: shim.read_process_identity(tmp_path / "pid"))
        owner = shim.read_process_identity(tmp_path / "shim")
        assert owner and owner.is_alive()
        starting.cancel()
        await asyncio.wait([starting])
        with os.fdopen(os.open(tmp_path / "gate", os.O_RDWR), "w") as gate:
            gate.write("\n")
            gate.flush()
            async with asyncio.timeout(120):
                await until(lambda: not (owner.is_alive() or child.is_alive()))

    asyncio.run(main())
