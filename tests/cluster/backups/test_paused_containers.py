"""No process of a container that can write to a volume runs during a pause, and all of them run again afterwards."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import pytest

from minik8s.api.volumes.volume_matching import LOCAL_DIRECTORY
from minik8s.cluster.backups.paused_containers import held_container_starts, paused_containers
from minik8s.cluster.backups.progress import BackupProgress
from minik8s.cluster.backups.restore import RestoreOptions, restore_cluster
from minik8s.cluster.backups.volume_users import find_volume_users
from minik8s.kit.linux.proc_files import read_process_stat
from minik8s.kit.time.clock import SystemClock
from minik8s.node.runtime import pause_file
from minik8s.node.runtime.engines.process_records import write_process_identity
from minik8s.store.backups.restore_member_data import create_from_backup
from tests.cluster.backups.containers import PAUSE_ALL, record_container
from tests.cluster.backups.saved_clusters import saved, volume
from tests.helpers.main_thread import after_main_thread
from tests.helpers.waiting import until


@pytest.fixture
def cluster_directory(tmp_path) -> Path:
    return tmp_path / "a"


@pytest.fixture
def start(cluster_directory) -> Iterator:
    """Starts a container with a volume. Returns its first process, and a child in a session of its own."""
    with ExitStack() as stack:

        def run(name: str, *, is_readonly: bool = False) -> list[int]:
            script = "import os, signal; os.fork() or (os.setsid(), print(os.getpid(), flush=True)); signal.pause()"
            program = subprocess.Popen([sys.executable, "-Sc", script], stdout=subprocess.PIPE, start_new_session=True)
            stack.enter_context(program)
            pids = [program.pid, int(program.stdout.readline())]
            for pid in pids:
                stack.callback(os.kill, pid, signal.SIGKILL)
            path = cluster_directory / "volumes" / name
            path.mkdir(parents=True)
            (path / "rows").write_text(name)
            home = record_container(cluster_directory, name, path, is_readonly=is_readonly)
            write_process_identity(home / "pid", Path(f"/proc/{pids[0]}/stat").read_bytes())
            return pids

        yield run


def are_stopped(pids: list[int]) -> list[bool]:
    return [read_process_stat(pid).state == "T" for pid in pids]


@contextmanager
def all_paused(directory: Path) -> Iterator[None]:
    with (
        held_container_starts(directory) as files,
        paused_containers(find_volume_users(directory, list(files), ()), files),
    ):
        yield


def test_program_whose_main_thread_has_ended_is_paused_and_resumed(cluster_directory):
    program = [sys.executable, "-Sc", after_main_thread("print(threading.get_native_id(), flush=True); os.read(0, 1)")]
    (path := cluster_directory / "volumes/data").mkdir(parents=True)
    home = record_container(cluster_directory, "data", path)
    with subprocess.Popen(program, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        try:
            write_process_identity(home / "pid", Path(f"/proc/{process.pid}/stat").read_bytes())
            thread = int(process.stdout.readline())
            with all_paused(cluster_directory):
                assert are_stopped([thread]) == [True]
            assert are_stopped([thread]) == [False]
        finally:
            process.kill()


def test_pod_is_paused_only_while_its_own_volumes_are_copied_and_all_are_restored(start, tmp_path):
    class Observer(BackupProgress):
        def count(self, step, pieces):
            for piece in pieces:
                for name in processes:
                    if step.startswith("copying") and f"{name}/rows".encode() in piece:
                        paused[name] = [pod for pod, pids in processes.items() if all(are_stopped(pids))]
                yield piece

    saved(tmp_path)
    processes = {"large": start("large"), "small": start("small"), "reader": start("reader", is_readonly=True)}
    paused = {}
    claims = [volume(name, LOCAL_DIRECTORY) for name in processes]
    saved(tmp_path, tmp_path / "a.backup", volumes=claims, progress=Observer())
    assert paused == {"large": ["large"], "small": ["small"], "reader": []}
    restore_cluster(tmp_path / "a.backup", tmp_path / "b", RestoreOptions(), create_from_backup)
    assert [(tmp_path / "b/volumes" / name / "rows").read_text() for name in processes] == list(processes)


def test_commands_wait_only_in_paused_containers(start, cluster_directory):
    async def main() -> None:
        with all_paused(cluster_directory):
            root = cluster_directory / "runtime-node-0"
            commands = [asyncio.create_task(pause_file.wait_until_resumed(root, name)) for name in ("writer", "other")]
            await asyncio.sleep(0)
            assert [command.done() for command in commands] == [False, True]
        await asyncio.wait_for(commands[0], 30)

    start("writer")
    asyncio.run(main())


def test_writers_are_paused_with_their_children_and_resume_after_an_error(start, cluster_directory):
    writer = start("writer")
    with suppress(KeyboardInterrupt), all_paused(cluster_directory):
        assert are_stopped(writer) == [True, True]
        raise KeyboardInterrupt
    assert are_stopped(writer) == [False, False]


JOB_CONTROL = """import os, signal, sys
def supervise(depth):
    if not depth:
        os.write(1, b"ready\\n")
        sys.stdin.read()
    elif child := os.fork():
        if os.WIFSTOPPED(os.waitpid(child, os.WUNTRACED)[1]):
            os.write(1, b"saw a stopped child\\n")
    else:
        supervise(depth - 1)
supervise(20)
"""


def test_no_parent_sees_its_child_stopped_as_a_shell_with_job_control_would_end(cluster_directory):
    (cluster_directory / "volumes/db").mkdir(parents=True)
    home = record_container(cluster_directory, "db", cluster_directory / "volumes/db")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-Sc", JOB_CONTROL], start_new_session=True, **pipes) as program:
        assert program.stdout.readline() == b"ready\n"
        write_process_identity(home / "pid", Path(f"/proc/{program.pid}/stat").read_bytes())
        for _ in range(3):
            with all_paused(cluster_directory):
                pass
        assert program.communicate()[0] == b""


def test_process_whose_parent_has_ended_is_paused_with_its_session(cluster_directory):
    (cluster_directory / "volumes/db").mkdir(parents=True)
    home = record_container(cluster_directory, "db", cluster_directory / "volumes/db")
    line = ["sh", "-c", "exec 3<&0; echo $(cat <&3 >/dev/null & echo $!); exec cat"]
    with subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as program:
        orphan = int(program.stdout.readline())
        write_process_identity(home / "pid", Path(f"/proc/{program.pid}/stat").read_bytes())
        with all_paused(cluster_directory):
            assert are_stopped([program.pid, orphan]) == [True, True]


def test_process_that_was_stopped_before_stays_stopped(start, cluster_directory):
    first, child = start("writer")
    os.kill(first, signal.SIGSTOP)
    os.waitpid(first, os.WUNTRACED)
    with all_paused(cluster_directory):
        pass
    assert are_stopped([first, child]) == [True, False]


def test_kubelet_can_tell_whether_a_probe_has_met_a_pause(start, cluster_directory):
    start("writer")
    root, now_s = cluster_directory / "runtime-node-0", SystemClock().now_s()
    with all_paused(cluster_directory):
        assert pause_file.was_paused_between(root, now_s + 500, now_s + 501)
    assert pause_file.was_paused_between(root, now_s, now_s + 500)
    assert not pause_file.was_paused_between(root, now_s + 500, now_s + 501)


def test_runtime_resumes_the_containers_of_a_killed_backup_and_starts_none_until_then(start, cluster_directory):
    asyncio.run(kill_backup_and_wait_for(start("writer"), cluster_directory))


async def kill_backup_and_wait_for(writer: list[int], directory: Path) -> None:
    root = directory / "runtime-node-0"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    backup = await asyncio.create_subprocess_exec(sys.executable, "-c", PAUSE_ALL, str(directory), **pipes)
    await backup.stdout.readline()

    async def start_container() -> None:
        async with pause_file.between_pauses(root):
            pass

    async with asyncio.timeout(30), asyncio.TaskGroup() as group:
        watcher = group.create_task(pause_file.resume_abandoned_pauses(root))
        starting = group.create_task(start_container())
        await asyncio.sleep(0)
        assert all(are_stopped(writer)) and not starting.done()
        backup.kill()
        await backup.wait()
        await until(lambda: not any(are_stopped(writer)))
        watcher.cancel()
