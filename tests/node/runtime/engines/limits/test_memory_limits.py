"""Without cgroups, a container that stays above its memory limit is killed."""

import asyncio
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest

from minik8s.kit.linux import kernel
from minik8s.kit.linux.proc_files import read_process_stat
from minik8s.node.runtime.engines import memory_usage
from minik8s.node.runtime.engines.engine import EngineOptions
from minik8s.node.runtime.engines.limits import memory_limits
from minik8s.node.runtime.engines.memory_usage import is_above_limit
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.main_thread import after_main_thread
from tests.helpers.namespaces import needs_user_namespaces
from tests.helpers.waiting import until, wait_until
from tests.node.runtime.process import OWN_PROCESSES, runtime_in_process

MIB = 1 << 20
# Its children share these 60 MiB, which count once.
HOLDER = "import os, time; data = b'x' * (60 << 20); os.fork(); os.fork(); print('holds', flush=True); time.sleep(1000)"


def limited(limit_mib: int) -> cri.LinuxContainerConfig:
    resources = cri.LinuxContainerResources(memory_limit_in_bytes=limit_mib * MIB)
    return cri.LinuxContainerConfig(resources=resources, security_context={"namespace_options": OWN_PROCESSES})


@pytest.mark.parametrize(
    "has_namespaces",
    [pytest.param(True, marks=[needs_user_namespaces, pytest.mark.own_node]), False],
    ids=["namespaces", "confined"],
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

            if has_namespaces and kernel.may_create_cgroups():  # Version 1 refuses a limit below the usage.
                return
            request = cri.UpdateContainerResourcesRequest(container_id=within, linux=limited(40).resources)
            await runtime.client._call(request)
            assert (await runtime.ended("uid-web", within)).reason == "OOMKilled"

    asyncio.run(main())


@pytest.mark.parametrize(
    "has_namespaces",
    [pytest.param(True, marks=[needs_user_namespaces, pytest.mark.own_node]), False],
    ids=["namespaces", "confined"],
)
def test_program_whose_main_thread_has_ended_is_oom_killed(tmp_path: Path, has_namespaces: bool, monkeypatch) -> None:
    monkeypatch.setattr(kernel, "may_create_cgroups", lambda: False)
    options = EngineOptions(mount_namespaces=has_namespaces, allows_unconfined=True)
    program = after_main_thread("data = b'x' * (60 << 20); time.sleep(1000)")

    async def main() -> None:
        async with runtime_in_process(tmp_path, options) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            above = await runtime.launch(sandbox, pod, "m", "python3", "-c", program, linux=limited(40))
            assert (await runtime.ended("uid-web", above)).reason == "OOMKilled"

    asyncio.run(main())


@needs_user_namespaces
@pytest.mark.own_node
def test_largest_container_is_oom_killed_if_its_pod_is_above_the_limit(tmp_path: Path) -> None:
    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            small = await runtime.launch(sandbox, pod, "m", "python3", "-c", HOLDER, linux=limited(0))
            await until(lambda: runtime.log_text("web").count("holds") == 4)
            larger_holder = HOLDER.replace("60", "100")
            large = await runtime.launch(sandbox, pod, "large", "python3", "-c", larger_holder, linux=limited(0))
            await runtime.client.update_sandbox(sandbox, limited(150).resources)
            assert (await runtime.ended("uid-web", large)).reason == "OOMKilled"
            assert (await runtime.status("uid-web", small)).state == "running"

    asyncio.run(main())


@needs_user_namespaces
@pytest.mark.own_node
def test_processes_with_which_the_runtime_enters_a_container_do_not_count(tmp_path: Path) -> None:
    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            small = await runtime.launch(sandbox, pod, "m", "sleep", "1000", linux=limited(8))
            command = ["sh", "-c", "echo runs >/proc/1/fd/1; until [ -e /end ]; do sleep 0.1; done"]
            commands = [asyncio.create_task(runtime.client.exec_sync(small, command, 120)) for _ in range(3)]
            await until(lambda: runtime.log_text("web").count("runs") == 3 or commands[0].done())
            # Its end shows that the containers have been measured.
            above = await runtime.launch(sandbox, pod, "above", "python3", "-c", HOLDER, linux=limited(40))
            await runtime.ended("uid-web", above)
            await runtime.client.exec_sync(small, ["touch", "/end"], 60)
            assert [code for code, _ in await asyncio.gather(*commands)] == [0, 0, 0]

    asyncio.run(main())


@needs_user_namespaces
@pytest.mark.own_node
def test_files_in_memory_count_once_for_their_writer_and_then_for_its_pod(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(kernel, "may_create_cgroups", lambda: False)
    fill = "head -c 50M /dev/zero >/dev/shm/file"
    read = "import mmap, time; file = open('/dev/shm/file', 'r+b'); data = mmap.mmap(file.fileno(), 0); data[::4096]"
    reader = f"{read}; print('holds', flush=True); time.sleep(1000)"

    async def reads_its_usage(runtime, container: str) -> bool:
        script = "cd /sys/fs/cgroup; cat memory.current memory/memory.usage_in_bytes 2>/dev/null"
        _, output = await runtime.client.exec_sync(container, ["sh", "-c", script], 60)
        return int(output.split()[0]) >= 50 * MIB

    async def used_mib(runtime, container: str) -> int:
        response = await runtime.client._call(cri.ContainerStatsRequest(container_id=container))
        return response.stats.memory.working_set_bytes.value // MIB

    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            script = f'{fill}; exec python3 -c "{reader}"'
            writer = await runtime.launch(sandbox, pod, "m", "sh", "-c", script, linux=limited(80))
            await until(lambda: "holds" in runtime.log_text("web"))
            await until(partial(reads_its_usage, runtime, writer))
            assert 50 <= await used_mib(runtime, writer) < 80
            other = await runtime.launch(sandbox, pod, "other", "python3", "-c", reader, linux=limited(20))
            await until(lambda: "holds" in runtime.log_text("web", "other"))
            assert 50 <= await used_mib(runtime, writer) < 80
            assert await used_mib(runtime, other) < 20

            request = cri.UpdateContainerResourcesRequest(container_id=writer, linux=limited(45).resources)
            await runtime.client._call(request)
            assert (await runtime.ended("uid-web", writer)).reason == "OOMKilled"
            assert (await runtime.status("uid-web", other)).state == "running"
            await runtime.client.update_sandbox(sandbox, limited(45).resources)
            assert (await runtime.ended("uid-web", other)).reason == "OOMKilled"

    asyncio.run(main())


@needs_user_namespaces
@pytest.mark.own_node
def test_files_beyond_the_limit_of_their_writer_do_not_kill_its_neighbour(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(kernel, "may_create_cgroups", lambda: False)
    monkeypatch.setattr(memory_limits, "LOOK_EVERY_S", 0.05)

    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            script = "head -c 50M /dev/zero >/dev/shm/file; echo written; exec sleep 1000"
            writer = await runtime.launch(sandbox, pod, "m", "sh", "-c", script, linux=limited(0))
            await until(lambda: "written" in runtime.log_text("web"))
            neighbour = await runtime.launch(sandbox, pod, "other", "sleep", "1000", linux=limited(16))
            # The lower limit stands for a write that is complete between two looks.
            await runtime.client._call(
                cri.UpdateContainerResourcesRequest(container_id=writer, linux=limited(16).resources)
            )
            assert (await runtime.ended("uid-web", writer)).reason == "OOMKilled"
            await runtime.client.update_sandbox(sandbox, limited(32).resources)
            # Its end shows that the containers have been measured.
            above = await runtime.launch(sandbox, pod, "above", "python3", "-c", HOLDER, linux=limited(1))
            await runtime.ended("uid-web", above)
            assert (await runtime.status("uid-web", neighbour)).state == "running"

    asyncio.run(main())


@needs_user_namespaces
@pytest.mark.own_node
@pytest.mark.parametrize("limit_mib", [24, 0], ids=["own limit", "limit of the pod"])
def test_busy_container_is_not_killed_for_a_file_that_its_neighbour_may_have_written(
    tmp_path: Path, limit_mib: int, monkeypatch
) -> None:
    monkeypatch.setattr(kernel, "may_create_cgroups", lambda: False)
    monkeypatch.setattr(memory_limits, "LOOK_EVERY_S", 0.05)
    busy = "head -c 50M /dev/zero >/dev/null; exec python3 -c 'import time; print(flush=True); time.sleep(1000)'"
    writer = "fallocate -l 50M /dev/shm/file; echo; exec sleep 1000"

    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            neighbour = await runtime.launch(sandbox, pod, "m", "sh", "-c", busy, linux=limited(limit_mib))
            await until(lambda: runtime.log_text("web"))
            await runtime.client.update_sandbox(sandbox, limited(40).resources)
            await runtime.launch(sandbox, pod, "writer", "sh", "-c", writer, linux=limited(16))
            await until(lambda: runtime.log_text("web", "writer"))
            # Its end shows that the containers have been measured.
            other_pod = runtime.sandbox_config("other")
            other = await runtime.client.run_sandbox(other_pod)
            above = await runtime.launch(other, other_pod, "above", "python3", "-c", HOLDER, linux=limited(1))
            await runtime.ended("uid-other", above)
            assert (await runtime.status("uid-web", neighbour)).state == "running"

    asyncio.run(main())


@needs_user_namespaces
@pytest.mark.own_node
def test_ordinary_files_are_not_memory_if_the_runtime_keeps_them_in_a_tmpfs(tmp_path: Path) -> None:
    (tmp_path / "root").mkdir()
    kernel.mount("tmpfs", tmp_path / "root", "tmpfs")

    async def main() -> None:
        async with runtime_in_process(tmp_path) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            script = "head -c 60M /dev/zero >/file"
            writer = await runtime.launch(sandbox, pod, "m", "sh", "-c", script, linux=limited(40))
            assert (await runtime.ended("uid-web", writer)).exit_code == 0
            above = await runtime.launch(sandbox, pod, "above", "python3", "-c", HOLDER, linux=limited(40))
            assert (await runtime.ended("uid-web", above)).reason == "OOMKilled"

    try:
        asyncio.run(main())
    finally:
        kernel.unmount(tmp_path / "root")


@contextmanager
def running(script: str) -> Iterator[int]:
    """Yields the PID of a Python program, which calls `ready` when it has its memory."""
    prelude = "import mmap, os; SIZE = 60 << 20; ready = lambda: print(flush=True)"
    argv = [sys.executable, "-ISc", f"{prelude}; {script}; os.read(0, 1)"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        yield process.pid


@pytest.mark.parametrize(
    ("script", "is_counted"),
    [
        pytest.param("data = mmap.mmap(-1, SIZE); data.write(bytes(SIZE))", True, id="shared"),
        pytest.param(
            "name = f'/dev/shm/test-{os.getpid()}'; file = open(name, 'w+b'); os.unlink(name); file.truncate(SIZE); "
            "data = mmap.mmap(file.fileno(), 0); data.write(bytes(SIZE))",
            False,
            id="file that counts for its writer",
        ),
        pytest.param(
            "import ctypes; libc = ctypes.CDLL(None); libc.shmat.restype = ctypes.c_void_p; "
            "segment = libc.shmget(0, SIZE, 0o600); address = libc.shmat(segment, None, 0); "
            "libc.shmctl(segment, 0, None); ctypes.memset(address, 1, SIZE)",
            True,
            id="shared by System V",
        ),
        pytest.param(
            "import ctypes; file = ctypes.CDLL(None).memfd_create(b'data', 0); os.ftruncate(file, SIZE); "
            "data = mmap.mmap(file, 0); data.write(bytes(SIZE))",
            True,
            id="shared by a descriptor",
        ),
        pytest.param(
            "data = mmap.mmap(-1, SIZE, mmap.MAP_PRIVATE); data.write(bytes(SIZE)); data.madvise(8)",
            False,
            id="given back with MADV_FREE",
        ),
        pytest.param(
            "file = open(os.open('/dev/shm', os.O_TMPFILE | os.O_RDWR), 'wb'); file.write(bytes(SIZE)); file.flush(); "
            "data = mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ); data[::4096]",
            False,
            id="program on a tmpfs",
        ),
    ],
)
def test_only_memory_that_the_program_holds_counts(script: str, is_counted: bool) -> None:
    with running(f"{script}; ready()") as pid:
        assert is_above_limit([pid], 40 * MIB) == is_counted


def test_memory_that_a_program_has_given_back_is_not_in_use() -> None:
    script = "data = mmap.mmap(-1, SIZE, mmap.MAP_PRIVATE); data.write(bytes(SIZE)); data.madvise(8)"
    with running(f"{script}; ready()") as pid:
        assert 0 < memory_usage.proportional_bytes([pid]) < 40 * MIB


def test_memory_counts_once_while_a_child_borrows_it_to_start_a_program(tmp_path: Path) -> None:
    gate = tmp_path / "gate"
    os.mkfifo(gate)
    actions = [(os.POSIX_SPAWN_OPEN, 9, str(gate), os.O_RDONLY, 0)]  # The child waits there, before its exec.
    spawn = f"os.posix_spawn('/bin/sh', ['sh', '-c', ''], {{}}, file_actions={actions})"
    with running(f"data = b'x' * SIZE; ready(); {spawn}") as parent:
        try:
            (child,) = wait_until(lambda: children_of(parent))
            assert is_above_limit([parent, child], 40 * MIB)
            assert not is_above_limit([parent, child], 100 * MIB)
        finally:
            gate.write_bytes(b"")


def test_common_pages_count_once_if_a_process_ends_while_they_are_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    # Two processes share 60 MiB, and the first has 20 MiB more for a moment. It ends before the last measurement.
    for measure, sizes_mib in (("resident", (80, 60)), ("proportional", (50, 30)), ("held", (30, 60))):
        monkeypatch.setattr(memory_usage, f"_{measure}_kib", lambda pid, sizes_mib=sizes_mib: sizes_mib[pid] * 1024)
    monkeypatch.setattr(memory_usage, "find_living_thread", lambda pid: pid)
    assert not is_above_limit([0, 1], 70 * MIB)


def children_of(parent: int) -> list[int]:
    children = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if read_process_stat(process.name).parent_pid == parent:
                children.append(int(process.name))
    return children
