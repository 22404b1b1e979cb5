"""A sandbox whose network is gone is not ready, so that the kubelet replaces it and runs its init containers again."""

import asyncio
import contextlib
import os
import signal
from pathlib import Path

import pytest

from minik8s.node.runtime.engines.process_records import read_process_identity
from minik8s.node.runtime.engines.rootless_images.pod_network import PodNetworkRelay
from tests.helpers.waiting import until
from tests.node.runtime.process import Runtime, running_runtime, runtime_in_process

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root"),
]


async def start_pod(runtime: Runtime) -> str:
    config = runtime.sandbox_config("web")
    sandbox_id = await runtime.client.run_sandbox(config)
    await runtime.launch(sandbox_id, config, "m", "sleep", "1000")
    return sandbox_id


async def kill_first_process(runtime: Runtime, sandbox_id: str) -> None:
    first = read_process_identity(runtime.home / "root/sandboxes" / sandbox_id / "first")
    assert first
    os.kill(first.pid, signal.SIGKILL)
    await until(lambda: not first.is_alive())


async def is_ready(runtime: Runtime) -> bool:
    (sandbox,) = (await runtime.client.pod_view("uid-web")).sandboxes
    return sandbox.is_ready


def test_sandbox_is_not_ready_after_a_reboot(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_runtime(tmp_path) as runtime:
            sandbox_id = await start_pod(runtime)
            await runtime.kill()
            await runtime.start()
            assert await is_ready(runtime)

            await runtime.kill()
            await kill_first_process(runtime, sandbox_id)
            await runtime.start()
            assert not await is_ready(runtime)

            await runtime.client.stop_sandbox(sandbox_id)
            await runtime.kill()
            await runtime.start()
            assert not await is_ready(runtime)

    asyncio.run(scenario())


def test_kubelet_hears_that_the_first_process_of_a_pod_has_ended(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            sandbox_id = await start_pod(runtime)
            async with contextlib.aclosing(runtime.client.watch_container_events()) as events, asyncio.timeout(30):
                await anext(events)  # The stream is open.
                await kill_first_process(runtime, sandbox_id)
                uid, _ = await anext(events)
            assert uid == "uid-web"
            assert not await is_ready(runtime)

    asyncio.run(scenario())


def test_sandbox_whose_relay_has_failed_is_not_ready(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(_: PodNetworkRelay) -> None:
        raise OSError("no relay")

    async def scenario() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            await start_pod(runtime)
            assert not await is_ready(runtime)

    monkeypatch.setattr(PodNetworkRelay, "run", fail)
    asyncio.run(scenario())
