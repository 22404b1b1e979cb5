"""Builds a pod's worker with a runtime and an API that only remember."""

import asyncio
from collections.abc import Awaitable, Callable
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from minik8s.api.core_v1 import Container, Pod
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopPolicy
from minik8s.node.kubelet.pods.pod_worker import PodWorker
from minik8s.node.kubelet.pods.report_policy import StatusReportPolicy
from minik8s.node.kubelet.runtime.runtime_view import PodView, RuntimeStatusView
from minik8s.node.kubelet.spec.resources import HostResources
from tests.helpers.clocks import LoopClock
from tests.node.kubelet.factories import ended, running, sandbox, view


class StatusRecorder:
    """What was reported to the API; it never answers."""

    def __init__(self) -> None:
        self.statuses: list[dict[str, Any]] = []
        self.is_deleted = False

    def set_status(self, status: dict[str, Any]) -> None:
        self.statuses.append(status)

    def reconcile(self, pod: Pod) -> None:
        pass

    def request_deletion(self) -> None:
        self.is_deleted = True

    def resend_status(self) -> None:
        pass

    def is_status_in_api(self, pod: Pod) -> bool:
        return False

    async def run(self) -> None:
        await asyncio.Event().wait()


class Runtime:
    """One of a single pod."""

    def __init__(self, found: PodView) -> None:
        self.found = found

    async def pod_view(self, uid: str) -> PodView:
        return self.found

    async def stop_container(self, *_: Any, **__: Any) -> None:
        self.found = view(ended(code=137))

    async def stop_sandbox(self, _: str) -> None:
        self.found = replace(self.found, sandboxes=(sandbox(ready=False),))

    async def remove_container(self, _: str) -> None:
        self.found = replace(self.found, containers=())

    async def remove_sandbox(self, _: str) -> None:
        self.found = PodView("u1")


async def nothing(*_: Any) -> None:
    """Takes no time."""


async def without_messages(pod: Pod, view: PodView) -> PodView:
    return view


def worker_of(
    expected: StatusRecorder,
    runtime: Runtime,
    *,
    start: Callable[..., Awaitable[str]] | None = None,
    release: Any = nothing,
    handlers: Any = None,
    room: Any = nothing,
    clock: Any = None,
    reports: StatusReportPolicy | None = None,
    admit: Any = nothing,
    network_is_ready: Callable[[], bool] = lambda: True,
    **of_launcher: Any,
) -> PodWorker:
    launcher: Any = SimpleNamespace(
        cgroups=None,
        files=None,
        ready={},
        cri=runtime,
        host=HostResources(),
        node_ips=("127.0.0.1",),
        events=SimpleNamespace(event=lambda *_, **__: None),
        runtime=RuntimeStatusView,
        start_container=start,
        release_volumes=release,
        clean_up=nothing,
        with_termination_messages=without_messages,
        device_statuses=lambda pod: {},
    )
    vars(launcher).update(of_launcher)
    return PodWorker(
        "u1",
        launcher=launcher,
        handlers=handlers or SimpleNamespace(),
        policy=CrashLoopPolicy(),
        reports=reports or StatusReportPolicy(),
        clock=clock or SystemClock(),
        runtime_name=lambda: "minik8s",
        network_is_ready=network_is_ready,
        make_reporter=lambda pod: expected,
        admit=admit,
        room=room,
    )


class RecordingRuntime(Runtime):
    """Remembers the calls. It raises each of `errors` once, instead of showing the pod."""

    def __init__(self, found: PodView) -> None:
        super().__init__(found)
        self.looks = 0
        self.errors: list[Exception] = []
        self.grace_periods_s: list[int] = []
        self.cpu_shares: list[int] = []

    async def pod_view(self, uid: str) -> PodView:
        self.looks += 1
        if self.looks > 100:  # Virtual time stands still meanwhile, so no timeout would end the test.
            pytest.fail("the worker never waits")
        if self.errors:
            raise self.errors.pop(0)
        return self.found

    async def stop_container(self, container_id: str, grace_s: int) -> None:
        self.grace_periods_s.append(grace_s)
        await asyncio.sleep(grace_s)
        await super().stop_container()

    async def update_container(self, container_id: str, resources: Any) -> None:
        self.cpu_shares.append(resources.cpu_shares)


class WorkerBench:
    """A worker in virtual time, which starts at second 100, and what it has done. Options are as for `worker_of`."""

    def __init__(self, pod: Pod | None, found: PodView, **options: Any) -> None:
        self.runtime = RecordingRuntime(found)
        self.api = StatusRecorder()
        self.api.run = nothing  # type: ignore[method-assign]
        self.events: list[tuple[str, ...]] = []
        events = SimpleNamespace(event=lambda about, *event, **_: self.events.append(event))
        defaults: dict[str, Any] = {"start": self._start, "run_sandbox": self._run_sandbox, "refresh_s": 60.0}
        self.worker = worker_of(self.api, self.runtime, clock=LoopClock(100.0), events=events, **defaults | options)
        self.worker.update(pod)
        self._working: asyncio.Task[None] | None = None

    async def run(self, duration_s: float = 1.0) -> None:
        """Lets the worker work for a while, and raises its exception if it has crashed."""
        self._working = self._working or asyncio.create_task(self.worker.run())
        await asyncio.sleep(duration_s)
        if self._working.done():
            self._working.result()

    @property
    def phases(self) -> list[str]:
        return [status["phase"] for status in self.api.statuses]

    async def _run_sandbox(self, *_: Any) -> None:
        self.runtime.found = view()

    async def _start(self, pod: Pod, container: Container, attempt: int, *_: Any, **__: Any) -> str:
        started = running(container.name, attempt)
        self.runtime.found = view(started, *self.runtime.found.containers)
        return started.id
