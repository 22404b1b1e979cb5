"""A pod's first process is known from its start to its end; tests/e2e/test_images.py runs containers."""

import asyncio
import signal
import subprocess
import threading
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from minik8s.node.runtime.engines.engine import ProgramStartError
from minik8s.node.runtime.engines.process_records import read_process_identity
from minik8s.node.runtime.engines.rootless_images import engine as rooted
from minik8s.node.runtime.engines.rootless_images.pod_network_settings import PodNetworkSettings
from tests.helpers.waiting import until

AROUND = PodNetworkSettings("127.0.1.1")


def engine_in(home: Path, monkeypatch: pytest.MonkeyPatch, *program: str) -> rooted.RootlessImageEngine:
    """An engine with one pod, whose first process is `program`."""
    start = subprocess.Popen
    monkeypatch.setattr(rooted.run_as_namespace_root, "start", lambda line, **options: start(program, **options))
    state: Any = SimpleNamespace(sandbox_directory=lambda _: home)
    return rooted.RootlessImageEngine(state, None, None)  # type: ignore[arg-type]  # no container is made


def test_restarted_runtime_finds_and_stops_the_sandbox_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario() -> None:
        engine = engine_in(tmp_path, monkeypatch, "sleep", "1000")
        opening = asyncio.create_task(engine.ensure_pod_first_process("p", AROUND))
        await until(lambda: engine.has_pod("p"))
        opening.cancel()  # The network is not there yet, and this runtime goes.
        await asyncio.wait([opening])
        first = read_process_identity(tmp_path / "first")
        assert first and first.is_alive()
        engine_in(tmp_path, monkeypatch).stop_pod_process_and_network("p")
        await until(lambda: not first.is_alive())

    asyncio.run(scenario())


def test_network_failure_reports_the_reason(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    engine = engine_in(tmp_path, monkeypatch, "sh", "-c", "echo no user namespaces >&2")
    with pytest.raises(ProgramStartError, match="no user namespaces"):
        asyncio.run(engine.ensure_pod_first_process("p", AROUND))


def test_pod_network_setup_times_out_with_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rooted, "START_TIMEOUT_S", 0.05)
    engine = engine_in(tmp_path, monkeypatch, "sleep", "1000")
    with pytest.raises(ProgramStartError, match=r"in 0\.05 s"):
        asyncio.run(engine.ensure_pod_first_process("p", AROUND))


def test_sandbox_process_is_killed_if_its_pid_file_cannot_be_written(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    started: list[subprocess.Popen[bytes]] = []
    engine = engine_in(tmp_path, monkeypatch, "sleep", "1000")
    start: Any = rooted.run_as_namespace_root.start
    monkeypatch.setattr(
        rooted.run_as_namespace_root,
        "start",
        lambda *line, **options: started.append(start(*line, **options)) or started[0],
    )
    (tmp_path / "first").mkdir()  # Nothing can be written there.
    with pytest.raises(OSError):
        asyncio.run(engine.ensure_pod_first_process("p", AROUND))
    assert started[0].returncode


def test_concurrent_pod_starts_create_only_one_sandbox_process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    started: list[subprocess.Popen[bytes]] = []
    may_go_on = threading.Event()
    engine = engine_in(tmp_path, monkeypatch, "sleep", "1000")
    start: Any = rooted.run_as_namespace_root.start

    def start_slowly(*line: object, **options: object) -> subprocess.Popen[bytes]:
        may_go_on.wait(60)
        started.append(start(*line, **options))
        return started[-1]

    async def scenario() -> None:
        monkeypatch.setattr(rooted.run_as_namespace_root, "start", start_slowly)
        opening = [asyncio.create_task(engine.ensure_pod_first_process("p", AROUND)) for _ in range(2)]
        await asyncio.sleep(0.05)
        for task in opening:
            task.cancel()
        await asyncio.sleep(0.05)
        may_go_on.set()
        await asyncio.wait(opening)
        engine.stop_pod_process_and_network("p")

    asyncio.run(scenario())
    try:
        assert [process.wait(10) for process in started] == [-signal.SIGKILL]
    finally:
        for process in started:
            process.kill()
