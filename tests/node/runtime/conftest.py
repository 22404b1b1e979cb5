"""One runtime for all tests of a module that ask for no flags of their own: most take less than to start one."""

import asyncio
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.harness import interpreter_of_anyone
from tests.node.runtime.process import RuntimeProcess, running_runtime


class Shared:
    """A running runtime, and the loop it belongs to."""

    def __init__(self, runner: asyncio.Runner, runtime: RuntimeProcess) -> None:
        self.runtime = runtime
        self._runner = runner
        self.count = 0

    def run(self, scenario, *command: str, **fields) -> None:
        """`scenario(runtime, container id)` beside a container of its own, which runs `command`."""

        async def main() -> None:
            async with asyncio.timeout(120):
                self.count += 1
                sandbox = self.runtime.sandbox_config(f"p{self.count}")
                sandbox_id = await self.runtime.client.run_sandbox(sandbox)
                container = await self.runtime.launch(
                    sandbox_id, sandbox, "m", *(command or ("sleep", "1000")), **fields
                )
                try:
                    await scenario(self.runtime, container)
                finally:
                    await self.runtime.client.stop_sandbox(sandbox_id)

        self._runner.run(main())

    def play(self, scenario) -> None:
        """`scenario(runtime, sandbox, its id)` with a pod `web`, of which nothing stays. It may restart the runtime."""

        async def main() -> None:
            async with asyncio.timeout(120):
                sandbox = self.runtime.sandbox_config("web")
                sandbox_id = await self.runtime.client.run_sandbox(sandbox)
                try:
                    await scenario(self.runtime, sandbox, sandbox_id)
                finally:
                    if not self.runtime.is_alive:
                        await self.runtime.start()
                    await self.runtime.client.remove_sandbox(sandbox_id)
                    shutil.rmtree(sandbox.log_directory, ignore_errors=True)

        self._runner.run(main())


@pytest.fixture(params=["ourselves", "nobody"])
def who(request):
    """A directory, and how to run minik8s in it as somebody."""
    home = Path(tempfile.mkdtemp(prefix="m8s-"))
    try:
        if request.param == "ourselves":
            yield home, {}
        else:
            found = interpreter_of_anyone() if os.geteuid() == 0 else None
            if found is None:
                pytest.skip("needs root, and packages that another user can read")
            os.chown(home, 65534, 65534)
            yield home, {"line": found[0], "env": found[1]}
    finally:
        shutil.rmtree(home, ignore_errors=True)


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shared]:
    with asyncio.Runner() as runner:
        running = running_runtime(tmp_path_factory.mktemp("runtime"))
        yield Shared(runner, runner.run(running.__aenter__()))
        runner.run(running.__aexit__(None, None, None))
