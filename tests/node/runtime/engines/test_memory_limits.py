"""Without cgroups, a container that stays above its memory limit is killed."""

import asyncio
from pathlib import Path

import pytest

from minik8s.node.runtime.engines.engine import EngineOptions
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.namespaces import needs_user_namespaces
from tests.helpers.waiting import until
from tests.node.runtime.process import OWN_PROCESSES, runtime_in_process

MIB = 1 << 20
# Its children share these 60 MiB, which count once.
HOLDER = "import os, time; data = b'x' * (60 << 20); os.fork(); os.fork(); print('holds', flush=True); time.sleep(1000)"


def limited(limit_mib: int) -> cri.LinuxContainerConfig:
    resources = cri.LinuxContainerResources(memory_limit_in_bytes=limit_mib * MIB)
    return cri.LinuxContainerConfig(resources=resources, security_context={"namespace_options": OWN_PROCESSES})


@pytest.mark.parametrize(
    "has_namespaces", [pytest.param(True, marks=needs_user_namespaces), False], ids=["namespaces", "confined"]
)
def test_only_a_container_above_its_current_limit_is_oom_killed(tmp_path: Path, has_namespaces: bool) -> None:
    options = EngineOptions(mount_namespaces=has_namespaces, allows_unconfined=True)

    async def main() -> None:
        async with runtime_in_process(tmp_path, options) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            within = await runtime.launch(sandbox, pod, "m", "python3", "-c", HOLDER, linux=limited(120))
            await until(lambda: runtime.log_text("web").count("holds") == 4)
            above = await runtime.launch(sandbox, pod, "above", "python3", "-c", HOLDER, linux=limited(40))
            end = await runtime.ended("uid-web", above)
            assert (end.exit_code, end.reason) == (137, "OOMKilled")
            assert (await runtime.status("uid-web", within)).state == "running"

            request = cri.UpdateContainerResourcesRequest(container_id=within, linux=limited(40).resources)
            await runtime.client._call(request)
            assert (await runtime.ended("uid-web", within)).reason == "OOMKilled"

    asyncio.run(main())
