"""The image `any` has the system's programs and the active Python environment, read-only, and nothing else."""

import asyncio
import os
import socket
import venv
from pathlib import Path

import pytest

from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.wire.cri import api_pb2 as cri
from tests.helpers.main_thread import after_main_thread
from tests.helpers.waiting import until
from tests.node.runtime.process import OWN_PROCESSES, running_runtime

pytestmark = pytest.mark.long


def with_security(**fields) -> cri.LinuxContainerConfig:
    return cri.LinuxContainerConfig(security_context={"namespace_options": OWN_PROCESSES, **fields})


def create_project(home: Path) -> Path:
    """Creates a project with an editable install in its environment. Returns the environment's packages."""
    venv.create(home / "project/.venv", symlinks=True)
    (packages,) = home.glob("project/.venv/lib/*/site-packages")
    (packages / "installed.py").write_text("print('installed')")
    (packages / "editable.pth").write_text(f"{home}/project\n{home}/project/src\n")
    (home / "project/.env").write_text("secret")
    (home / "project/src").mkdir()
    (home / "project/src/app.py").touch()
    return packages


@pytest.mark.parametrize("is_privileged", [False, True], ids=["plain", "privileged"])
def test_pod_imports_packages_but_cannot_change_them_or_reach_the_machine(tmp_path: Path, is_privileged: bool) -> None:
    packages = create_project(tmp_path)
    library = packages.parents[1]
    server = socket.create_server(("127.0.0.1", 0))
    script = f"""exec 2>/dev/null
    python3 -m installed
    cat {tmp_path}/project/.env && echo read
    mount -o remount,bind,rw {library} && echo remounted
    rm {packages}/installed.py && echo deleted
    chmod u+r /dev/null || chmod u+r /dev/stdin && echo changed a device
    python3 -c "import socket; socket.create_connection({server.getsockname()})" && echo connected
    echo own >/tmp/own && cat /tmp/own"""

    async def main() -> None:
        environment = os.environ | {"PATH": f"{tmp_path}/project/.venv/bin:{os.environ['PATH']}"}
        async with running_runtime(tmp_path / "node", env=environment) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            linux = with_security(privileged=is_privileged)
            await runtime.ended("uid-web", await runtime.launch(sandbox, pod, "m", "sh", "-c", script, linux=linux))
            assert runtime.log_text("web") == "stdout F installed\nstdout F own\n"

    (tmp_path / "node").mkdir()
    with server:
        asyncio.run(main())


def test_python_starts_silently_and_finds_nothing_of_an_editable_install(tmp_path: Path) -> None:
    create_project(tmp_path)
    script = f"import os; print(os.listdir('{tmp_path}/project/src'))"

    async def main() -> None:
        environment = os.environ | {"PATH": f"{tmp_path}/project/.venv/bin:{os.environ['PATH']}"}
        async with running_runtime(tmp_path / "node", env=environment) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            await runtime.ended("uid-web", await runtime.launch(sandbox, pod, "m", "python3", "-c", script))
            assert runtime.log_text("web") == "stdout F []\n"

    (tmp_path / "node").mkdir()
    asyncio.run(main())


def test_daemon_whose_main_thread_has_ended_ends_with_its_container_among_shared_processes(tmp_path: Path) -> None:
    daemon = after_main_thread(
        "import fcntl; fcntl.flock(file := open('/dev/shm/lock', 'w'), fcntl.LOCK_EX); open('/dev/shm/locked', 'w'); "
        "time.sleep(1000)"
    )
    script = 'setsid python3 -c "$0" >/dev/null 2>&1 & until [ -e /dev/shm/locked ]; do sleep 0.1; done'
    linux = with_security(namespace_options={"pid": "POD"})

    async def main() -> None:
        async with running_runtime(tmp_path, prefix=("unshare", "--user", "--map-root-user")) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            first = await runtime.launch(sandbox, pod, "m", "sh", "-c", script, daemon, linux=linux)
            await runtime.ended("uid-web", first)
            second = await runtime.launch(sandbox, pod, "n", "flock", "-w30", "/dev/shm/lock", "true", linux=linux)
            assert (await runtime.ended("uid-web", second)).exit_code == 0

    asyncio.run(main())


def test_commands_run_in_a_container_whose_main_thread_has_ended(tmp_path: Path) -> None:
    program = after_main_thread("print('ready', flush=True); time.sleep(1000)")

    async def main() -> None:
        async with running_runtime(tmp_path, prefix=("unshare", "--user", "--map-root-user")) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            container = await runtime.launch(sandbox, pod, "m", "python3", "-c", program)
            await until(lambda: runtime.log_text("web"))
            code, output = await runtime.client.exec_sync(container, ["cat", "/proc/1/comm"], 60)
            assert (code, output) == (0, b"python3\n")

    asyncio.run(main())


def test_node_with_only_one_uid_starts_only_containers_of_root(tmp_path: Path) -> None:
    user = ("unshare", "--user", "--map-user=4711", "--map-group=4711")

    async def main() -> None:
        async with running_runtime(tmp_path, "--ignore-file-permissions=false", prefix=user) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            with pytest.raises(CriError, match=r"no user but root.* user 1000.*--ignore-file-permissions.*uidmap"):
                await runtime.launch(sandbox, pod, "m", "true", linux=with_security(run_as_user={"value": 1000}))
            root = await runtime.launch(sandbox, pod, "m", "true", linux=with_security(supplemental_groups=[77]))
            assert (await runtime.ended("uid-web", root)).exit_code == 0

    asyncio.run(main())


def test_run_as_user_is_applied_with_a_warning_if_permissions_are_ignored(tmp_path: Path) -> None:
    async def main() -> None:
        async with running_runtime(
            tmp_path, "--ignore-file-permissions=true", prefix=("unshare", "--user", "--map-root-user")
        ) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            linux = with_security(run_as_user={"value": 1000}, run_as_group={"value": 2000})
            container = await runtime.launch(sandbox, pod, "m", "sleep", "1000", linux=linux)
            look = ["sh", "-c", "id -u; id -g; stat -c %u /proc/1; grep CapEff /proc/self/status; echo >/proc/1/fd/1"]
            seen = b"1000\n2000\n1000\nCapEff:\t0000000000000000\n"
            assert await runtime.client.exec_sync(container, look, 60) == (0, seen)
            (warning,) = await runtime.client.unenforced_security_fields(container)
            assert warning.startswith("runAsUser") and "uidmap" in warning

    asyncio.run(main())


@pytest.mark.parametrize("shares_processes", [False, True], ids=["own processes", "shared processes"])
def test_pod_starts_where_parts_of_proc_and_sys_are_covered_as_in_containers(
    tmp_path: Path, shares_processes: bool
) -> None:
    covering = 'mount -t tmpfs tmpfs /proc/fs && mount -t tmpfs tmpfs /sys/kernel && exec "$@"'
    prefix = ("unshare", "--user", "--map-root-user", "--mount", "sh", "-c", covering, "sh")
    script = f"""exec 2>/dev/null
    grep -c ^Pid: /proc/self/status
    ls -d /proc/[0-9]*/root{tmp_path}/mine && echo entered
    touch /sys/kernel/new && echo wrote"""

    async def main() -> None:
        async with running_runtime(tmp_path, prefix=prefix) as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            for is_privileged in (False, True):
                linux = with_security(
                    privileged=is_privileged, namespace_options={"pid": "POD" if shares_processes else "CONTAINER"}
                )
                name = f"m{is_privileged:d}"
                await runtime.ended(
                    "uid-web", await runtime.launch(sandbox, pod, name, "sh", "-c", script, linux=linux)
                )
                assert runtime.log_text("web", name) == "stdout F 1\n"

    (tmp_path / "mine").touch()
    asyncio.run(main())


def test_script_whose_interpreter_is_missing_is_not_reported_as_missing_itself(tmp_path: Path) -> None:
    scripts = tmp_path / "scripts"
    scripts.mkdir()
    (scripts / "run.sh").write_bytes(b"#!/bin/sh\r\ntrue\r\n")
    (scripts / "run.sh").chmod(0o755)
    errors = {
        "/tmp/s/run.sh": "exec /tmp/s/run.sh: no such file or directory",
        "run.sh": "exec /tmp/s/run.sh: no such file or directory",
        "/tmp/s/other.sh": 'exec: "/tmp/s/other.sh": stat /tmp/s/other.sh: no such file or directory',
    }

    async def main() -> None:
        async with running_runtime(tmp_path / "node") as runtime:
            pod = runtime.sandbox_config("web")
            sandbox = await runtime.client.run_sandbox(pod)
            mounts = [cri.Mount(container_path="/tmp/s", host_path=str(scripts))]
            for number, (program, error) in enumerate(errors.items()):
                with pytest.raises(CriError, match=error):
                    await runtime.launch(sandbox, pod, f"m{number}", program, mounts=mounts, env={"PATH": "/tmp/s"})

    (tmp_path / "node").mkdir()
    asyncio.run(main())
