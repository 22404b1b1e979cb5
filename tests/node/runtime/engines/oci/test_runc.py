"""The engine `oci` with runc or crun, with our own CNI plugins or the stock ones, on a machine of the test's own.

What a container sees is tried beside containerd: tests/conformance/containerd.
"""

import asyncio
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
from asyncio.subprocess import PIPE
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.node.kubelet.volumes.read_only_mounts import LOCKED_MOUNTS
from minik8s.node.runtime.engines.oci.cni import default_network
from minik8s.wire.cri import api_pb2 as cri
from tests.conformance.containerd.daemon import IMAGE
from tests.conformance.containerd.ours import load_image
from tests.helpers.waiting import until
from tests.node.runtime.process import RuntimeProcess

_PROGRAMS = ("runc", "busybox", "nsenter", "nft", "ip")
_MISSING = [program for program in _PROGRAMS if not shutil.which(program)]

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(
        os.getuid() != 0 or bool(_MISSING),
        reason=f"needs root and Debian's runc, nftables, iproute2, busybox (missing: {_MISSING})",
    ),
]

POD_CIDR = "10.77.1.0/24"
OWN, STOCK = "/nonesuch", "/usr/lib/cni"  # directories of plugins


class Node:
    """A machine's namespaces, which outlive the runtimes in them, and end with everything in them."""

    def __init__(self, pid: int, home: Path) -> None:
        self.inside = ("nsenter", "--target", str(pid), "--net", "--mount")
        self.home = home

    def runtime(self, plugins: str = OWN, *flags: str) -> RuntimeProcess:
        runtime = RuntimeProcess(
            self.home, "--engine", "oci", "--cni-conf-dir", str(self.home / "net.d"), "--cni-bin-dir", plugins,
            *flags, pod_cidr=POD_CIDR, prefix=self.inside,
        )  # fmt: skip
        runtime.image = IMAGE
        return runtime

    async def run(self, *command: str) -> str:
        """Its output."""
        process = await asyncio.create_subprocess_exec(*self.inside, *command, stdout=PIPE)
        return (await process.communicate())[0].decode()

    async def leftovers(self) -> list[str]:
        """Mounts of pods, their network interfaces, rules and addresses."""
        mounts = [line for line in (await self.run("cat", "/proc/self/mounts")).splitlines() if str(self.home) in line]
        links = [line for line in (await self.run("ip", "-o", "link")).splitlines() if "veth" in line]
        rules = [line for line in (await self.run("nft", "list", "ruleset")).splitlines() if "comment" in line]
        return mounts + links + rules + [str(path) for path in self.home.glob("root/addresses/minik8s/10.*")]


# crun refuses to work where both versions of cgroups have controllers, as on some test machines.
_WITHOUT_RUNC = f"mount --bind /dev/null {shutil.which('runc')} && (umount /sys/fs/cgroup/unified || :) && "


@contextlib.asynccontextmanager
async def new_node(home: Path, program: str = "runc") -> AsyncIterator[Node]:
    hide = _WITHOUT_RUNC if program == "crun" else ""
    script = f"mount --make-rshared / && {hide}ip link set lo up && echo ready && exec sleep infinity"
    holder = await asyncio.create_subprocess_exec(
        "unshare", "--net", "--mount", "--propagation", "private", "sh", "-c", script, stdout=PIPE
    )
    assert holder.stdout
    try:
        assert await holder.stdout.readline() == b"ready\n"
        yield Node(holder.pid, home)
    finally:
        holder.kill()
        await holder.wait()


@contextlib.asynccontextmanager
async def running(
    home: Path, plugins: str = OWN, program: str = "runc", flags: Sequence[str] = ()
) -> AsyncIterator[tuple[Node, RuntimeProcess]]:
    """At the end nothing may be left."""
    await load_image(home)
    async with asyncio.timeout(120), new_node(home, program) as node:
        runtime = node.runtime(plugins, *flags)
        try:
            await runtime.start()
            yield node, runtime
        finally:
            assert await runtime.kill(signal.SIGTERM) == 0
            await runtime.client.close()
        assert await node.leftovers() == []


def pod_of(runtime: RuntimeProcess, name: str) -> cri.PodSandboxConfig:
    config = runtime.sandbox_config(name)
    config.linux.security_context.namespace_options.pid = cri.NamespaceMode.CONTAINER
    return config


@pytest.mark.parametrize("plugins", [OWN, STOCK], ids=["own plugins", "stock plugins"])
def test_pods_reach_each_other_and_host_ports_are_reachable_from_the_node(tmp_path, plugins):
    if plugins == STOCK and not (Path(STOCK, "bridge").exists() and shutil.which("iptables")):
        pytest.skip("needs Debian's containernetworking-plugins and iptables")

    async def main() -> None:
        async with running(tmp_path, plugins) as (node, runtime):
            web = pod_of(runtime, "web")
            web.port_mappings.add(container_port=80, host_port=8080)
            sandbox = await runtime.client.run_sandbox(web)
            container = cri.ContainerConfig()  # An unprivileged user may listen on port 80.
            container.linux.security_context.run_as_user.value = 1000
            await runtime.launch(sandbox, web, "m", "httpd", "-f", "-h", "/etc", linux=container.linux)
            address = (await runtime.client.pod_view("uid-web")).sandboxes[0].ip
            assert address.startswith("10.77.1.")

            client = pod_of(runtime, "client")
            other = await runtime.client.run_sandbox(client)
            script = f"until wget -q -O - http://{address}/passwd; do sleep 0.05; done; grep client /etc/hosts"
            caller = await runtime.launch(other, client, "m", "sh", "-c", script)
            assert (await runtime.ended("uid-client", caller)).exit_code == 0
            said = runtime.log_text("client")
            assert "app:x:1000" in said
            own = (await runtime.client.pod_view("uid-client")).sandboxes[0].ip
            assert said.endswith(f"{own}\tclient\n")
            node_address = "10.77.1.1"
            assert "app:x:1000" in await node.run(
                "busybox", "wget", "-q", "-O", "-", f"http://{node_address}:8080/passwd"
            )

    asyncio.run(main())


@pytest.fixture(params=["runc", "crun"])
def program(request):
    """What makes containers. The tests that have it use all of its commands."""
    if not shutil.which(request.param):
        pytest.skip(f"no {request.param}")
    return request.param


def test_containers_and_their_network_survive_a_killed_runtime(tmp_path, program):
    async def main() -> None:
        async with running(tmp_path, program=program) as (node, runtime):
            pod = pod_of(runtime, "web")
            sandbox = await runtime.client.run_sandbox(pod)
            script = "echo before; until test -e /tmp/go; do sleep 0.05; done; echo during; exit 5"
            short = await runtime.launch(sandbox, pod, "m", "sh", "-c", script)
            long = await runtime.launch(sandbox, pod, "l", "sleep", "1000")
            await runtime.kill()
            home = tmp_path / "root/containers" / short
            await node.run("touch", f"{home}/rootfs/tmp/go")

            async def has_ended() -> bool:
                return (home / "exit").exists()

            await until(has_ended)
            await runtime.start()
            assert (await runtime.ended("uid-web", short)).exit_code == 5
            assert runtime.log_text("web") == "stdout F before\nstdout F during\n"
            view = await runtime.client.pod_view("uid-web")
            assert view.sandboxes[0].is_ready
            assert await runtime.client.exec_sync(long, ["hostname"], 10) == (0, b"web\n")
            await runtime.client.update_container(long, cri.LinuxContainerResources(memory_limit_in_bytes=2**26))
            look = ["sh", "-c", "cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null"]
            assert (await runtime.client.exec_sync(long, look, 10))[1] == b"67108864\n"
            # Told to end, it takes pods down, and its successor knows.
            assert await runtime.kill(signal.SIGTERM) == 0
            await runtime.start()
            assert not (await runtime.client.pod_view("uid-web")).sandboxes[0].is_ready
            await runtime.client.remove_sandbox(sandbox)
            assert await node.leftovers() == []

    asyncio.run(main())


def test_pods_are_reported_as_not_ready_after_a_reboot(tmp_path):
    async def main() -> None:
        await load_image(tmp_path)
        async with asyncio.timeout(120):
            async with new_node(tmp_path) as node:
                runtime = node.runtime()
                await runtime.start()
                pod = pod_of(runtime, "web")
                container = await runtime.launch(await runtime.client.run_sandbox(pod), pod, "m", "sleep", "1000")
                program = int((tmp_path / "root/containers" / container / "init").read_text())
                await runtime.kill()
                # What a reboot ends: the shim first, or it would tell the exit code.
                for process in (
                    int((tmp_path / "root/containers" / container / "shim").read_text().split()[0]),
                    program,
                ):
                    os.kill(process, signal.SIGKILL)
            async with new_node(tmp_path) as node:
                runtime = node.runtime()
                await runtime.start()
                view = await runtime.client.pod_view("uid-web")
                assert not view.sandboxes[0].is_ready
                assert (view.containers[0].state, view.containers[0].exit_code) == ("exited", 255)
                await runtime.client.remove_sandbox(view.sandboxes[0].id)
                assert await runtime.kill(signal.SIGTERM) == 0
                assert await node.leftovers() == []
                await runtime.client.close()

    asyncio.run(main())


def test_partly_created_network_is_torn_down(tmp_path):
    async def main() -> None:
        async with running(tmp_path, str(tmp_path / "bin")) as (node, runtime):
            # After the usual plugins one that fails, or never answers.
            odd = f"until test -e {tmp_path}/fail; do touch {tmp_path}/waits; sleep 0.05; done; exit 1"
            (tmp_path / "bin").mkdir()
            (tmp_path / "bin/odd").write_text(f'#!/bin/sh\nif [ "$CNI_COMMAND" = ADD ]; then {odd}; fi\n')
            (tmp_path / "bin/odd").chmod(0o755)
            usual = default_network(POD_CIDR, str(tmp_path / "root/addresses"))
            document = {"cniVersion": "1.0.0", "name": usual.name, "plugins": [*usual.plugins, {"type": "odd"}]}
            (tmp_path / "net.d").mkdir()
            (tmp_path / "net.d/1.conflist").write_text(json.dumps(document))

            starting = asyncio.create_task(runtime.client.run_sandbox(pod_of(runtime, "web")))
            await until(lambda: asyncio.to_thread((tmp_path / "waits").exists))
            assert len(await node.leftovers()) > 4  # So that nothing is something, later.
            await runtime.kill()
            with pytest.raises(CriError):
                await starting
            await runtime.start()
            (left,) = (await runtime.client.pod_view("uid-web")).sandboxes
            assert not left.is_ready
            await runtime.client.remove_sandbox(left.id)
            assert await node.leftovers() == []

            (tmp_path / "fail").touch()
            with pytest.raises(CriError, match='plugin type="odd" failed'):
                await runtime.client.run_sandbox(pod_of(runtime, "web"))
            assert await runtime.client.pod_views() == {}
            assert await node.leftovers() == []

    asyncio.run(main())


def test_sandbox_is_not_ready_after_its_shared_pid_namespace_has_ended(tmp_path, program):
    async def main() -> None:
        async with running(tmp_path, program=program) as (_, runtime):
            pod = runtime.sandbox_config("web")
            pod.linux.security_context.namespace_options.pid = cri.NamespaceMode.POD
            shared = cri.LinuxContainerConfig()  # POD is what nobody asks otherwise.
            sandbox = await runtime.client.run_sandbox(pod)
            container = await runtime.launch(sandbox, pod, "m", "sleep", "1000", linux=shared)
            first = int((tmp_path / "root/sandboxes" / sandbox / "pause/init").read_text())
            await until(lambda: Path(f"/proc/{first}/comm").read_text() == "pause\n")
            os.kill(first, signal.SIGKILL)
            assert (await runtime.ended("uid-web", container)).exit_code == 137
            with pytest.raises(CriError, match="has ended"):
                await runtime.launch(sandbox, pod, "m2", "sleep", "1000", linux=shared)
            assert not (await runtime.client.pod_view("uid-web")).sandboxes[0].is_ready

    asyncio.run(main())


_LEAVES_ITS_CGROUP = """
own=/sys/fs/cgroup/memory
[ -d $own ] || own=/sys/fs/cgroup$(grep ^0:: /proc/self/cgroup | busybox cut -c4-)
mkdir $own/init && echo $$ >$own/init/cgroup.procs && echo moved && exec sleep 1000
"""


@pytest.mark.parametrize("program", ["runc", "crun"])
@pytest.mark.parametrize("is_locked", [False, True], ids=["as upstream", "files of the machine"])
def test_privileged_container_cannot_remount_what_the_node_may_only_read(tmp_path, program, is_locked):
    for name in ("mine/inner", "scratch", "shared/new"):
        (tmp_path / name).mkdir(parents=True)
    mounts = [
        cri.Mount(container_path="/mine", host_path=str(tmp_path / "mine"), readonly=True),
        cri.Mount(container_path="/mine/inner", host_path=str(tmp_path / "scratch")),
        cri.Mount(container_path="/s", host_path=str(tmp_path / "shared"), propagation="PROPAGATION_BIDIRECTIONAL"),
    ]
    script = (
        "busybox mount -o remount,bind,rw /mine; echo >/mine/file; echo >/mine/inner/file; "
        "busybox mount -t tmpfs tmpfs /s/new && echo propagated >/s/new/file"
    )

    async def main() -> None:
        async with running(tmp_path, program=program) as (node, runtime):
            pod = pod_of(runtime, "web")
            pod.linux.security_context.privileged = True
            security = {"privileged": True, "namespace_options": {"pid": "CONTAINER"}}
            fields = {
                "linux": cri.LinuxContainerConfig(security_context=security),
                "annotations": {LOCKED_MOUNTS: "true"} if is_locked else {},
            }
            sandbox = await runtime.client.run_sandbox(pod)
            await runtime.ended(
                "uid-web", await runtime.launch(sandbox, pod, "m", "sh", "-c", script, mounts=mounts, **fields)
            )
            assert await node.run("cat", str(tmp_path / "shared/new/file")) == "propagated\n"
            await node.run("umount", str(tmp_path / "shared/new"))

    asyncio.run(main())
    assert (tmp_path / "mine/file").exists() != is_locked
    assert (tmp_path / "scratch/file").exists()


def test_container_that_has_moved_into_an_inner_cgroup_is_stopped(tmp_path):
    async def main() -> None:
        async with running(tmp_path) as (_, runtime):
            pod = pod_of(runtime, "web")
            pod.linux.security_context.privileged = True
            security = {"privileged": True, "namespace_options": {"pid": "CONTAINER"}}
            linux = cri.LinuxContainerConfig(security_context=security)
            sandbox = await runtime.client.run_sandbox(pod)
            container = await runtime.launch(sandbox, pod, "m", "sh", "-c", _LEAVES_ITS_CGROUP, linux=linux)
            await until(lambda: "moved" in runtime.log_text("web"))
            try:
                await asyncio.wait_for(runtime.client.stop_container(container, 0), 30)
            finally:
                subprocess.run(["runc", "--root", tmp_path / "root/runc", "kill", container, "KILL"], check=False)
            assert (await runtime.status("uid-web", container)).exit_code == 137
            assert list(Path("/sys/fs/cgroup").glob(f"*/minik8s/{container}")) == []

    asyncio.run(main())


def test_debugging_container_is_refused_if_the_pid_of_its_ended_target_is_reused(tmp_path):
    async def main() -> None:
        async with running(tmp_path) as (_, runtime):
            pod = pod_of(runtime, "web")
            sandbox = await runtime.client.run_sandbox(pod)
            target = await runtime.launch(sandbox, pod, "m", "true")
            await runtime.ended("uid-web", target)
            (tmp_path / "root/containers" / target / "init").write_text(str(os.getpid()))
            linux = cri.LinuxContainerConfig(
                security_context={"namespace_options": {"pid": "TARGET", "target_id": target}}
            )
            with pytest.raises(CriError, match="is not running"):
                await runtime.launch(sandbox, pod, "debugger", "true", linux=linux)

    asyncio.run(main())


def test_runtime_handler_selects_the_oci_runtime_binary(tmp_path):
    wrapper = tmp_path / "wrapper"
    wrapper.write_text(f'#!/bin/sh\necho "$*" >> {tmp_path}/calls\nexec runc "$@"\n')
    wrapper.chmod(0o755)

    async def main() -> None:
        async with running(tmp_path, flags=["--runtime-handlers", f"logged={wrapper}"]) as (_, runtime):
            assert list((await runtime.client.runtime_status()).handlers) == ["", "runc", "logged"]
            plain = pod_of(runtime, "plain")
            other = await runtime.launch(await runtime.client.run_sandbox(plain), plain, "m", "sleep", "1000")
            pod = pod_of(runtime, "web")
            sandbox = await runtime.client.run_sandbox(pod, "logged")
            container = await runtime.launch(sandbox, pod, "m", "sleep", "1000")
            await runtime.kill()
            await runtime.start()
            assert await runtime.client.exec_sync(container, ["hostname"], 10) == (0, b"web\n")
            with pytest.raises(CriError, match='no runtime for "other" is configured'):
                await runtime.client.run_sandbox(pod_of(runtime, "x"), "other")
        calls = (tmp_path / "calls").read_text()
        assert other not in calls
        assert all(f" {command} " in calls for command in ("run", "exec", "delete"))

    asyncio.run(main())


def test_image_volume_is_mounted_whole_or_by_sub_path(tmp_path):
    async def main() -> None:
        async with running(tmp_path) as (_, runtime):
            pod = pod_of(runtime, "web")
            sandbox = await runtime.client.run_sandbox(pod)
            whole = cri.Mount(container_path="/tools", image=cri.ImageSpec(image=IMAGE))
            part = cri.Mount(container_path="/part", image=cri.ImageSpec(image=IMAGE), image_sub_path="bin")
            container = await runtime.launch(sandbox, pod, "m", "sleep", "1000", mounts=[whole, part])
            look = ["sh", "-c", "test -x /tools/bin/sh -a -x /part/sh && ! touch /tools/x 2>/dev/null && echo fine"]
            assert await runtime.client.exec_sync(container, look, 10) == (0, b"fine\n")
            lost = cri.Mount(container_path="/part", image=cri.ImageSpec(image=IMAGE), image_sub_path="../../etc")
            with pytest.raises(CriError, match=r'^ImageVolumeMountFailed: the image .* has no path "../../etc"'):
                await runtime.launch(sandbox, pod, "lost", "true", mounts=[lost])

    asyncio.run(main())


def test_missing_cni_plugin_is_reported_and_blocks_sandbox_creation(tmp_path):
    async def main() -> None:
        async with asyncio.timeout(120), new_node(tmp_path) as node:
            (tmp_path / "net.d").mkdir()
            (tmp_path / "net.d/1.conf").write_text('{"cniVersion": "1.0.0", "name": "n", "type": "macvlan"}')
            runtime = node.runtime()
            await runtime.start()
            ((kind, message),) = (await runtime.client.runtime_status()).unmet
            assert kind == "NetworkReady"
            assert "no CNI plugin macvlan in /nonesuch: install containernetworking-plugins" in message
            with pytest.raises(CriError, match="the pod network is not ready: no CNI plugin"):
                await runtime.client.run_sandbox(pod_of(runtime, "web"))
            await runtime.kill(signal.SIGTERM)
            await runtime.client.close()

    asyncio.run(main())


@pytest.mark.parametrize(
    ("handlers", "message"),
    [
        ("a=/nonesuch", "the program '/nonesuch' of the runtime handler 'a' does not exist or is not executable"),
        ("A=runc", "'A' cannot be the handler of a RuntimeClass"),
        ("runc", "'runc' is not NAME=VALUE"),
    ],
)
def test_invalid_runtime_handlers_flag_is_rejected_at_startup(tmp_path, handlers, message):
    command = [sys.executable, "-c", "from minik8s.cli.main import main; main()", "runtime", "--engine", "oci"]
    flags = ["--listen", f"unix://{tmp_path}/sock", "--root", str(tmp_path / "root"), "--runtime-handlers", handlers]
    done = subprocess.run([*command, *flags], capture_output=True, text=True, check=False)
    assert done.returncode != 0
    assert message in " ".join(done.stderr.split())


def test_missing_root_permission_is_reported(tmp_path):
    command = [sys.executable, "-c", "from minik8s.cli.main import main; main()", "runtime", "--engine", "oci"]
    where = ["--listen", f"unix://{tmp_path}/sock", "--root", str(tmp_path / "root")]
    # An unmapped user is nobody to itself, and may still read what this one may.
    done = subprocess.run(["unshare", "--user", *command, *where], capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "the engine oci needs root" in done.stderr
