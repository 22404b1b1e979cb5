"""A supervisor for one cluster after another."""

import os
import signal
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest

from minik8s.cluster.processes import supervisor_pool, supervisor_state
from minik8s.cluster.processes.process_identity import Process
from minik8s.cluster.processes.supervisor_state import SupervisorPlan, read_state, spawn_supervisor
from tests.cluster.processes.supervised import HERE, toys
from tests.helpers.waiting import wait_until


def run(supervisor, directory: Path, *, follow_parent: bool = True) -> list[Process]:
    """The components of a small cluster there."""
    plan = SupervisorPlan(directory=str(directory), tasks=toys("steady", "steady"), follow_parent=follow_parent)
    supervisor.stdin.write(msgspec.json.encode(plan) + b"\n")
    supervisor.stdin.flush()
    wait_until(lambda: (state := read_state(directory)) and all(task.process for task in state.tasks))
    return [task.process for task in read_state(directory).tasks]


@pytest.mark.long
def test_supervisor_is_reused_for_the_next_cluster_of_its_thread(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(HERE), prepend=":")
    one, other = tmp_path / "one", tmp_path / "other"
    one.mkdir(), other.mkdir()
    starter = ThreadPoolExecutor(1)
    supervisor = starter.submit(spawn_supervisor, one, ()).result()
    monkeypatch.setattr(supervisor_state, "spawn_supervisor", lambda directory, imports: None)  # instead of a new one
    try:
        before = run(supervisor, one)
        supervisor_pool.release_supervisor(supervisor, one, threading.current_thread())
        assert read_state(one) is None and not any(process.is_alive() for process in before)
        with monkeypatch.context() as changed:
            changed.setenv("ELSEWHERE", "1")
            assert supervisor_pool.acquire_supervisor(other) is None
        threads: list[object] = []
        thread = threading.Thread(target=lambda: threads.append(supervisor_pool.acquire_supervisor(other)))
        thread.start(), thread.join()
        assert threads == [None]
        assert (
            supervisor_pool.acquire_supervisor(other) is supervisor
            and supervisor_pool.acquire_supervisor(other) is None
        )
        after = run(supervisor, other, follow_parent=False)
        starter_task = Path(f"/proc/self/task/{starter.submit(threading.get_native_id).result()}")
        starter.shutdown()
        wait_until(lambda: not starter_task.exists())
        after[0].kill(signal.SIGKILL)
        wait_until(lambda: (state := read_state(other)) and state.tasks[0].process not in (None, after[0]))
        assert "steady-0" in (other / "logs/supervisor.log").read_text()
        supervisor_pool.release_supervisor(supervisor, other, threading.current_thread())
        supervisor_pool.dismiss()
        assert supervisor.returncode is not None and supervisor.stdin.closed
    finally:
        supervisor.kill()
        supervisor.wait()


def test_supervisor_stopped_by_another_thread_is_not_reused(tmp_path, monkeypatch) -> None:
    with subprocess.Popen(["sleep", "60"]) as spare:
        monkeypatch.setattr(supervisor_pool, "_spares", [(spare, threading.current_thread())])
        monkeypatch.setattr(supervisor_pool, "_has_our_environment", lambda pid: supervisor_pool.dismiss() or True)
        monkeypatch.setattr(supervisor_state, "spawn_supervisor", lambda directory, imports: None)
        taken = supervisor_pool.acquire_supervisor(tmp_path)
        assert taken is None or taken.returncode is None
        spare.kill()


def test_no_supervisor_is_prepared_if_the_pool_has_one(monkeypatch) -> None:
    with subprocess.Popen(["sleep", "60"], env=os.environ) as spare:
        monkeypatch.setattr(supervisor_pool, "_spares", [(spare, threading.current_thread())])
        try:
            supervisor_pool.prestart_supervisor()
            assert [process for process, _ in supervisor_pool._spares] == [spare]
        finally:
            supervisor_pool.dismiss()


@pytest.mark.long
def test_early_output_of_a_prepared_supervisor_goes_to_the_cluster_log(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(HERE), prepend=":")
    monkeypatch.setattr(supervisor_pool, "FIRST_IMPORTS", ["minik8s.nonesuch"])
    supervisor_pool.prestart_supervisor()
    supervisor = supervisor_pool.acquire_supervisor(tmp_path)
    try:
        run(supervisor, tmp_path)
        said = (tmp_path / "logs/supervisor.log").read_text()
        assert said.index("minik8s.nonesuch") < said.index("steady-0")
    finally:
        (tmp_path / supervisor_pool.LOCK_FILE).unlink()  # as whoever deletes the folder does
        supervisor_pool.release_supervisor(supervisor, tmp_path, threading.current_thread())
        assert supervisor.returncode is not None
