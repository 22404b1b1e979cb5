"""The runtime server over its unix socket, with real programs: life cycle, logs, restarts, no orphans."""

import asyncio
import contextlib
import signal
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.namespaces import needs_user_namespaces
from tests.helpers.waiting import until
from tests.node.runtime.process import RuntimeProcess, container_config, files_of, host_pid, is_alive, running_runtime

pytestmark = pytest.mark.long


# Orphaned processes become children of the runtime, which does not know them, instead of children of the machine's
# process 1, which reaps them. 36 is PR_SET_CHILD_SUBREAPER.
ADOPTS_ORPHANS = (
    sys.executable, "-c", "import ctypes, os, sys; ctypes.CDLL(None).prctl(36, 1); os.execv(sys.argv[1], sys.argv[1:])"
)  # fmt: skip


def run(home: Path, scenario, *options: str, prefix: Sequence[str] = ()) -> None:
    async def main() -> None:
        async with asyncio.timeout(120), running_runtime(home, *options, prefix=prefix) as runtime:
            sandbox = runtime.sandbox_config("web")
            sandbox_id = await runtime.client.run_sandbox(sandbox)
            await scenario(runtime, sandbox, sandbox_id)

    asyncio.run(main())


def log_lines(home: Path, name: str = "m", attempt: int = 0) -> list[str]:
    return (home / "logs/web" / name / f"{attempt}.log").read_text().splitlines()


def read_pid(path: Path) -> int:
    return int(path.read_text())


def written(path: Path):
    async def is_written() -> bool:
        return path.exists() and path.read_text().endswith("\n")

    return is_written


@needs_user_namespaces
@pytest.mark.own_node
def test_container_gets_its_env_working_directory_pod_ip_and_log_file(tmp_path):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        script = "cat /proc/$$/environ | tr '\\0' '\\n'; pwd; ls /proc/self/fd; echo oops >&2; printf unfinished"
        container = await runtime.launch(
            sandbox_id, sandbox, "m", "sh", "-c", script, env={"A.b": "x y", "PATH": "/bin"}
        )
        view = await runtime.ended("uid-web", container)
        assert (view.exit_code, view.reason) == (0, "Completed")
        lines = log_lines(tmp_path)
        text = [line.split(" ", 3)[3] for line in lines]
        names = {entry.split("=")[0] for entry in text if "=" in entry}
        assert {"A.b=x y", "PATH=/bin", "HOSTNAME=web", "/"} <= set(text)
        assert names - {"SSL_CERT_FILE"} == {"PATH", "HOME", "HOSTNAME", "A.b"}
        assert [entry for entry in text if entry.isdigit()] == ["0", "1", "2", "3"]
        assert any(line.endswith(" stderr F oops") for line in lines)
        assert lines[-1].endswith(" stdout P unfinished")
        assert (await runtime.client.pod_view("uid-web")).sandboxes[0].ip == "10.77.1.2"

    run(tmp_path, scenario)


@pytest.mark.parametrize(
    ("script", "code", "reason"),
    [
        ("exit 7", 7, "Error"),
        ("exec 2>/dev/null; sleep 1000 & kill -9 $!; wait $!", 137, "Error"),
        ("exec 2>/dev/null; sleep 1000 & kill -TERM $!; wait $!", 143, "Error"),
        ("true", 0, "Completed"),
        # Process 1 hears no signal of its own but those it has handlers for.
        ("kill -9 $$; kill -TERM $$; exit 4", 4, "Error"),
    ],
)
def test_container_status_reports_the_exit_code_and_reason_for_exits_and_signals(shared, script, code, reason):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        view = await runtime.ended("uid-web", await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", script))
        assert (view.exit_code, view.reason) == (code, reason)
        assert log_lines(shared.runtime.home) == []

    shared.play(scenario)


def test_a_command_that_does_not_exist_ends_the_container_with_start_error(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        with pytest.raises(CriError, match=r'exec: "nonesuch": executable file not found in \$PATH'):
            await runtime.launch(sandbox_id, sandbox, "m", "nonesuch")
        (view,) = (await runtime.client.pod_view("uid-web")).containers
        assert (view.state, view.exit_code, view.reason) == ("exited", 128, "StartError")

    shared.play(scenario)


def test_program_of_this_machine_never_replaces_an_image(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        config = container_config(sandbox, "m", "sh", "-c", ":", image="alpine")
        with pytest.raises(CriError, match="alpine") as caught:
            await runtime.client.create_container(sandbox_id, config, sandbox)
        assert caught.value.code == "NOT_FOUND"
        assert (await runtime.client.pod_view("uid-web")).containers == ()

    shared.play(scenario)


def test_stop_sends_sigterm_then_kills_the_group_and_escaped_processes(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        script = (
            "trap '' TERM; sh -c 'trap \"\" TERM; echo $$ >child; sleep 1000' & "
            "setsid sh -c 'trap \"\" TERM; echo $$ >deserter; sleep 1000' & wait; sleep 1000"
        )
        container = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", script)
        home = shared.runtime.home / "root/containers" / container
        root = files_of(home)
        for name in ("child", "deserter"):
            await until(written(root / name))
        pids = [host_pid(home, read_pid(root / name)) for name in ("child", "deserter")]
        await runtime.client.stop_container(container, 1)
        view = await runtime.ended("uid-web", container)
        assert view.exit_code == 137
        assert not any(map(is_alive, pids))

    shared.play(scenario)


def test_program_that_handles_sigterm_stops_with_its_own_exit_code(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        script = "trap 'exit 3' TERM; echo ready >up; while :; do sleep 0.05; done"
        container = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", script)
        await until(written(files_of(shared.runtime.home / "root/containers" / container) / "up"))
        await asyncio.wait_for(runtime.client.stop_container(container, 1000), 100)
        assert (await runtime.ended("uid-web", container)).exit_code == 3
        await runtime.client.stop_container(container, 30)  # again: harmless
        await runtime.client.remove_container(container)
        await runtime.client.remove_container(container)
        assert not (shared.runtime.home / "root/containers" / container).exists()

    shared.play(scenario)


def test_containers_survive_a_killed_runtime_and_lose_neither_output_nor_exit_code(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        script = "echo before; while [ ! -e go ]; do sleep 0.02; done; echo during; exit 5"
        short = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", script)
        long = await runtime.launch(sandbox_id, sandbox, "l", "sh", "-c", "echo $$ >pid; exec sleep 1000")
        containers = shared.runtime.home / "root/containers"
        await until(written(files_of(containers / long) / "pid"))
        pid = host_pid(containers / long, read_pid(files_of(containers / long) / "pid"))
        await runtime.kill()
        (files_of(containers / short) / "go").touch()
        await until(written(containers / short / "exit"))  # it ended while nobody watched
        assert is_alive(pid)
        await runtime.start()
        view = await runtime.ended("uid-web", short)
        assert view.exit_code == 5
        assert [line.split(" ", 3)[3] for line in log_lines(shared.runtime.home)] == ["before", "during"]
        assert (await runtime.status("uid-web", long)).state == "running"
        await runtime.client.stop_container(long, 0)
        assert (await runtime.ended("uid-web", long)).exit_code == 137
        assert not is_alive(pid)

    shared.play(scenario)


def test_runtime_restarts_and_kills_only_the_container_with_corrupt_state_files(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id: str) -> None:
        containers = [await runtime.launch(sandbox_id, sandbox, name, "sleep", "1000") for name in ("m", "other")]
        await runtime.kill()
        homes = [shared.runtime.home / "root/containers" / container for container in containers]
        pids = [int((home / name).read_text().split()[0]) for home in homes for name in ("pid", "shim")]
        (homes[0] / "out").unlink()
        await runtime.start()
        assert (await runtime.ended("uid-web", containers[0])).exit_code != 0
        assert (await runtime.status("uid-web", containers[1])).state == "running"
        await until(lambda: asyncio.to_thread(lambda: [*map(is_alive, pids)] == [False, False, True, True]))

    shared.play(scenario)


def test_terminated_runtime_leaves_no_process_behind(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        container = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", "echo $$ >pid; exec sleep 1000")
        home = shared.runtime.home / "root/containers" / container
        await until(written(files_of(home) / "pid"))
        pids = [int((home / name).read_text().split()[0]) for name in ("pid", "shim")]
        assert await runtime.kill(signal.SIGTERM) == 0

        async def all_gone() -> bool:
            return not any(map(is_alive, pids))

        await until(all_gone)
        await runtime.start()
        assert (await runtime.status("uid-web", container)).exit_code == 137

    shared.play(scenario)


@needs_user_namespaces
@pytest.mark.own_node
def test_pods_get_unique_ips_and_a_released_ip_is_reused_last(tmp_path):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        addresses = []
        for name in ("a", "b"):
            other = runtime.sandbox_config(name)
            await runtime.client.run_sandbox(other)
            addresses.append((await runtime.client.pod_view(f"uid-{name}")).sandboxes[0].ip)
        assert addresses == ["10.77.1.3", "10.77.1.4"]
        await runtime.client.remove_sandbox((await runtime.client.pod_view("uid-a")).sandboxes[0].id)
        await runtime.kill()
        await runtime.start()
        await runtime.client.run_sandbox(runtime.sandbox_config("c"))
        assert (await runtime.client.pod_view("uid-c")).sandboxes[0].ip == "10.77.1.5"
        node = runtime.sandbox_config("host")
        node.linux.security_context.namespace_options.network = cri.NamespaceMode.NODE
        await runtime.client.run_sandbox(node)
        assert (await runtime.client.pod_view("uid-host")).sandboxes[0].ip == ""

    run(tmp_path, scenario)


def test_exec_sync_returns_output_and_exit_code_and_enforces_its_timeout(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        container = await runtime.launch(sandbox_id, sandbox, "m", "sleep", "1000", env={"A": "b"})
        assert await runtime.client.exec_sync(container, ["sh", "-c", "echo $A; exit 3"], 5) == (3, b"b\n")
        with pytest.raises(CriError) as caught:
            await runtime.client.exec_sync(container, ["sleep", "100"], 1)
        assert caught.value.code == "DEADLINE_EXCEEDED"
        with pytest.raises(CriError, match="not found in"):
            await runtime.client.exec_sync(container, ["nonesuch"], 1)

    shared.play(scenario)


def test_container_stops_even_if_orphan_processes_are_not_reaped(tmp_path: Path) -> None:
    async def scenario(runtime: RuntimeProcess, sandbox: cri.PodSandboxConfig, sandbox_id: str) -> None:
        container = await runtime.launch(sandbox_id, sandbox, "m", "sleep", "1000")
        with pytest.raises(CriError, match="timed out"):
            await runtime.client.exec_sync(container, ["sleep", "100"], 1)
        command = asyncio.create_task(runtime.client.exec_sync(container, ["sh", "-c", "echo >up; sleep 100"], 100))
        await until(written(files_of(tmp_path / "root/containers" / container) / "up"))
        await runtime.client.stop_container(container, 0)
        assert (await runtime.ended("uid-web", container)).exit_code == 137
        assert (await command)[0] == 137

    run(tmp_path, scenario, prefix=ADOPTS_ORPHANS)


def test_container_created_started_and_stopped_events_are_streamed_to_the_cri_client(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        async with contextlib.aclosing(runtime.client.watch_container_events()) as changes:
            assert await anext(changes) == ("", 0)
            await runtime.launch(sandbox_id, sandbox, "m", "true")
            events = [await anext(changes) for _ in range(3)]  # created, started, stopped
            assert [uid for uid, _ in events] == ["uid-web"] * 3
            assert events == sorted(events)
            assert (await runtime.client.pod_view("uid-web")).at_s >= events[-1][1]

    shared.play(scenario)


def test_reopen_container_log_writes_to_a_new_file_after_rotation(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        script = "echo one; while [ ! -e go ]; do sleep 0.02; done; echo two"
        container = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", script)
        path = shared.runtime.home / "logs/web/m/0.log"
        await until(written(path))
        path.rename(path.with_suffix(".old"))
        await runtime.client._call(cri.ReopenContainerLogRequest(container_id=container))
        (files_of(shared.runtime.home / "root/containers" / container) / "go").touch()
        await runtime.ended("uid-web", container)
        assert path.with_suffix(".old").read_text().endswith("stdout F one\n")
        assert path.read_text().endswith("stdout F two\n")
        assert path.read_text().count("\n") == 1

    shared.play(scenario)


def test_resource_limits_outlast_a_restart_of_the_runtime(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        limits = cri.LinuxContainerResources(cpu_quota=5000, memory_limit_in_bytes=1 << 30)
        container = await runtime.launch(
            sandbox_id, sandbox, "m", "sleep", "1000", linux=cri.LinuxContainerConfig(resources=limits)
        )
        more = cri.LinuxContainerResources(cpu_quota=7000)
        request = cri.UpdateContainerResourcesRequest(container_id=container, linux=more)
        await runtime.client._call(request)
        await runtime.kill()
        await runtime.start()
        answer = await runtime.client._call(cri.ContainerStatusRequest(container_id=container))
        has = answer.status.resources.linux
        assert (has.cpu_quota, has.memory_limit_in_bytes) == (7000, 1 << 30)

    shared.play(scenario)


def test_second_runtime_on_the_same_root_directory_fails_to_start(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        second = RuntimeProcess(shared.runtime.home)
        await second.spawn()
        assert await asyncio.wait_for(second.process.wait(), 120) == 1
        assert "another runtime is using --root" in (shared.runtime.home / "runtime.log").read_text()

    shared.play(scenario)


def test_a_container_of_the_same_name_and_attempt_is_refused(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        await runtime.launch(sandbox_id, sandbox, "m", "sleep", "1000")
        with pytest.raises(CriError, match="exists already"):
            await runtime.client.create_container(sandbox_id, container_config(sandbox, "m", "true"), sandbox)

    shared.play(scenario)


def test_containers_survive_a_failure_to_write_their_state_files(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        ending = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", "while [ ! -e go ]; do sleep 0.02; done")
        staying = await runtime.launch(sandbox_id, sandbox, "s", "sleep", "1000")
        home = shared.runtime.home / "root/containers" / ending
        # A directory in the place of the record cannot be replaced, not even by root.
        (home / "container.json").rename(home / "aside")
        (home / "container.json").mkdir()
        (files_of(home) / "go").touch()
        assert (await runtime.ended("uid-web", ending)).exit_code == 0
        assert (await runtime.status("uid-web", staying)).state == "running"
        await runtime.kill()
        (home / "container.json").rmdir()
        (home / "aside").rename(home / "container.json")
        await runtime.start()
        assert (await runtime.status("uid-web", ending)).exit_code == 0

    shared.play(scenario)


def test_concurrent_exec_sync_calls_each_get_their_output_and_exit_code(shared):
    async def scenario(runtime: RuntimeProcess, sandbox, sandbox_id):
        container = await runtime.launch(sandbox_id, sandbox, "m", "sleep", "1000", env={"A": "b"})
        # When the event loop started them, one in twelve crashed before its program was loaded.
        for _ in range(10):
            command = ["sh", "-c", "echo $A; exit 3"]
            ends = await asyncio.gather(*(runtime.client.exec_sync(container, command, 10) for _ in range(4)))
            assert ends == [(3, b"b\n")] * 4

    shared.play(scenario)
