"""No process of a container that can write to a volume runs during a pause, and all of them run again afterwards."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from minik8s.cluster.backups.paused_containers import can_write_to_volumes, paused_containers
from minik8s.kit.linux.proc_files import read_process_stat
from minik8s.kit.time.clock import SystemClock
from minik8s.node.runtime import pause_file
from minik8s.node.runtime.engines.process_records import write_process_identity
from minik8s.node.runtime.state import ContainerRecord, RuntimeStateStore
from minik8s.wire.cri.api_pb2 import ContainerConfig, Device, Mount
from tests.helpers.waiting import until

POD = "/c/kubelet-node-0/pods/u"


def config_with(path: str, **fields) -> ContainerConfig:
    return ContainerConfig(labels={"io.kubernetes.pod.uid": "u"}, mounts=[Mount(host_path=path, **fields)])


@pytest.fixture
def start(tmp_path) -> Iterator:
    """Starts a container that mounts a path. Returns its first process, and a child in a session of its own."""
    state = RuntimeStateStore(tmp_path / "runtime-node-0")
    with ExitStack() as stack:

        def run(name: str, path: str) -> list[int]:
            script = "import os, signal; os.fork() or (os.setsid(), print(os.getpid(), flush=True)); signal.pause()"
            program = subprocess.Popen([sys.executable, "-Sc", script], stdout=subprocess.PIPE, start_new_session=True)
            stack.enter_context(program)
            pids = [program.pid, int(program.stdout.readline())]
            for pid in pids:
                stack.callback(os.kill, pid, signal.SIGKILL)
            config = config_with(path).SerializeToString()
            state.save_container(
                ContainerRecord(id=name, sandbox_id="", config=config, log_path="", created_at_ns=0, state="running")
            )
            write_process_identity(state.container_directory(name) / "pid", Path(f"/proc/{pids[0]}/stat").read_bytes())
            return pids

        yield run


def are_stopped(pids: list[int]) -> list[bool]:
    return [read_process_stat(pid).state == "T" for pid in pids]


@pytest.mark.parametrize(
    ("config", "can_write"),
    [
        (config_with("/c/volumes/pvc-1"), True),
        (config_with("/c/volumes/pvc-1", readonly=True), False),
        (config_with(f"{POD}/volumes/kubernetes.io~csi/data/mount"), True),
        (config_with(f"{POD}/volume-subpaths/app/0"), True),
        (config_with(f"{POD}/volumes/kubernetes.io~empty-dir/cache"), False),
        (config_with(f"{POD}/etc-hosts"), False),
        (ContainerConfig(devices=[Device(host_path="/dev/loop0")]), True),
    ],
)
def test_only_files_that_end_with_their_pod_need_no_pause(config, can_write):
    assert can_write_to_volumes(config) == can_write


def test_writers_are_paused_with_their_children_and_resume_after_an_error(start, tmp_path):
    writer, other = start("writer", "/c/volumes/pvc-1"), start("other", f"{POD}/etc-hosts")
    with suppress(KeyboardInterrupt), paused_containers(tmp_path):
        assert are_stopped(writer + other) == [True, True, False, False]
        raise KeyboardInterrupt
    assert are_stopped(writer) == [False, False]


def test_process_that_was_stopped_before_stays_stopped(start, tmp_path):
    first, child = start("writer", "/c/volumes/pvc-1")
    os.kill(first, signal.SIGSTOP)
    os.waitpid(first, os.WUNTRACED)
    with paused_containers(tmp_path):
        pass
    assert are_stopped([first, child]) == [True, False]


def test_kubelet_can_tell_whether_a_probe_has_met_a_pause(start, tmp_path):
    start("writer", "/c/volumes/pvc-1")
    root, now_s = tmp_path / "runtime-node-0", SystemClock().now_s()
    with paused_containers(tmp_path):
        assert pause_file.was_paused_between(root, now_s + 500, now_s + 501)
    assert pause_file.was_paused_between(root, now_s, now_s + 500)
    assert not pause_file.was_paused_between(root, now_s + 500, now_s + 501)


def test_runtime_resumes_the_containers_of_a_killed_backup_and_starts_none_until_then(start, tmp_path):
    asyncio.run(kill_backup_and_wait_for(start("writer", "/c/volumes/pvc-1"), tmp_path))


async def kill_backup_and_wait_for(writer: list[int], tmp_path: Path) -> None:
    root = tmp_path / "runtime-node-0"
    script = (
        f"import pathlib, sys; from {paused_containers.__module__} import paused_containers\n"
        "with paused_containers(pathlib.Path(sys.argv[1])): print(flush=True); input()"
    )
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    backup = await asyncio.create_subprocess_exec(sys.executable, "-c", script, str(tmp_path), **pipes)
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
