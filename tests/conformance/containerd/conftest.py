"""One runtime of each kind for all tests that speak CRI to it."""

import asyncio
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.wire.cri import api_pb2 as cri
from tests.conformance.containerd.daemon import running_containerd, stop_pod
from tests.conformance.containerd.ours import running_oci
from tests.node.runtime.process import Runtime


class Shared:
    """A running runtime, and the loop it belongs to."""

    def __init__(self, runner: asyncio.Runner, runtime: Runtime) -> None:
        self.runtime = runtime
        self._runner = runner
        self._count = 0

    def run(self, scenario) -> None:
        """`scenario(runtime, pod)` with the configuration of a pod that is not there yet."""

        async def main() -> None:
            self._count += 1
            pod = self.runtime.sandbox_config(f"p{self._count}")
            pod.linux.security_context.namespace_options.pid = cri.NamespaceMode.CONTAINER
            async with asyncio.timeout(120):
                try:
                    await scenario(self.runtime, pod)
                finally:
                    for sandbox in (await self.runtime.client.pod_view(pod.metadata.uid)).sandboxes:
                        await stop_pod(self.runtime.client, sandbox.id)

        self._runner.run(main())


@pytest.fixture(scope="module", params=[running_containerd, running_oci])
def shared(request: pytest.FixtureRequest) -> Iterator[Shared]:
    home = Path(tempfile.mkdtemp(prefix="m8s-"))  # Unix sockets live below it: a short path.
    with asyncio.Runner() as runner:
        running = request.param(home)
        yield Shared(runner, runner.run(running.__aenter__()))
        runner.run(running.__aexit__(None, None, None))
    shutil.rmtree(home, ignore_errors=True)
