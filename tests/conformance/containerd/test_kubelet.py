"""Our kubelet on a stock containerd and on our own runtime: the seam is CRI, and what is behind it may be anybody's."""

import asyncio
import hashlib
import os
import shutil
import tempfile
from pathlib import Path

import aiohttp
import pytest

from minik8s.api.core_v1 import PODS
from minik8s.api.node_v1 import RUNTIMECLASSES
from minik8s.kit.linux import kernel
from tests.conformance.containerd.daemon import IMAGE, needs_containerd, running_containerd
from tests.conformance.containerd.ours import running_oci
from tests.control.apiserver.harness import local_api
from tests.e2e.harness import below
from tests.helpers.waiting import until
from tests.node.kubelet.world import World, in_phase, is_gone, is_ready
from tests.node.runtime.streaming.client import connected, read_all, remote_command

pytestmark = [pytest.mark.long, needs_containerd]

on_each_runtime = pytest.mark.parametrize("running", [running_containerd, running_oci])


def run(running, scenario, **config) -> None:
    home = Path(tempfile.mkdtemp(prefix="m8s-"))  # Unix sockets live below it: a short path.

    async def main() -> None:
        async with asyncio.timeout(120), running(home) as runtime, local_api() as api:
            w = World(home, api, runtime)
            w.more = config
            async with w.running_kubelet():
                await scenario(w)

    try:
        asyncio.run(main())
    finally:
        kernel.unmount_below(home)  # Pods of a test that failed are still there.
        shutil.rmtree(home, ignore_errors=True)


@on_each_runtime
def test_pods_run_and_support_exec_and_attach_streams(running):
    async def scenario(w: World):
        await w.create("web", "httpd", "-f", "-p", "8080", "-h", "/bin", container={"image": IMAGE})
        await w.wait("web", is_ready)
        base = f"https://127.0.0.1:{w.port}"
        tls = w.tls_of()

        sent = os.urandom(5_000_000)
        url = f"{base}/exec/default/web/c?command=sh&command=-c&command=sha256sum%3B+exit+4&input=1&output=1&error=1"
        async with remote_command(url, "stdin", "stdout", "stderr", tls=tls) as command:
            await command.type(sent)
            assert (await command.read()).split()[0].decode() == hashlib.sha256(sent).hexdigest()
            assert await command.exit_code() == 4

        url = f"{base}/exec/default/web/c?command=sh&input=1&output=1&tty=1"
        async with remote_command(url, "stdin", "stdout", "resize", tls=tls) as command:
            await command.resize(columns=100, rows=30)
            await command.type(b"until stty size | grep '30 100'; do :; done; exit 5\n", is_all=False)
            await command.read_until(b"\n30 100\r")  # At its start, a terminal of runc may double the \r.
            assert await command.exit_code() == 5

        async with connected(f"{base}/portForward/default/web", "portforward.k8s.io", tls=tls) as connection:
            about = {"port": "8080", "requestID": "0"}
            await connection.open_stream(about | {"streamType": "error"})
            data = await connection.open_stream(about | {"streamType": "data"})
            await data.write(b"GET /busybox HTTP/1.0\r\n\r\n")
            head, _, body = (await read_all(data)).partition(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 200 OK")
            assert body == Path(shutil.which("busybox")).read_bytes()

        await w.create("shell", "sh", container={"image": IMAGE, "stdin": True, "tty": True}, restartPolicy="Never")
        await w.wait("shell", is_ready)
        url = f"{base}/attach/default/shell/c?input=1&output=1&tty=1"
        async with remote_command(url, "stdin", "stdout", "resize", tls=tls) as attached:
            await attached.resize(columns=90, rows=20)
            await attached.type(b"until stty size | grep '20 90'; do :; done; exit 6\n", is_all=False)
            await attached.read_until(b"\n20 90\r")
        pod = await w.wait("shell", in_phase("Failed"))
        assert pod.status.containerStatuses[0].state.terminated.exitCode == 6

        container = {"image": IMAGE, "stdin": True, "stdinOnce": True}
        await w.create("once", "sh", "-c", "cat; exit 3", container=container, restartPolicy="Never")
        await w.wait("once", is_ready)
        async with remote_command(
            f"{base}/attach/default/once/c?input=1&output=1", "stdin", "stdout", tls=tls
        ) as attached:
            await attached.type(b"through attach\n")
            assert await attached.read() == b"through attach\n"
        pod = await w.wait("once", in_phase("Failed"))
        assert pod.status.containerStatuses[0].state.terminated.exitCode == 3
        await w.logged("once", "through attach")

    run(running, scenario)


@on_each_runtime
def test_pod_gets_its_hostname_and_its_own_dns_settings_or_those_of_the_cluster(running):
    async def scenario(w: World):
        spec = {
            "restartPolicy": "Never",
            "subdomain": "sub",
            "dnsPolicy": "None",
            "dnsConfig": {"nameservers": ["192.0.2.53"], "searches": ["a.example"], "options": [{"name": "edns0"}]},
        }
        script = "cat /etc/resolv.conf; hostname; tail -n 1 /etc/hosts | cut -f 2-"
        script += "; echo looked >/dev/termination-log"
        await w.create("one", "sh", "-c", script, container={"image": IMAGE}, **spec)
        pod = await w.wait("one", in_phase("Succeeded"))
        assert pod.status.containerStatuses[0].state.terminated.message == "looked\n"
        resolver = "search a.example", "nameserver 192.0.2.53", "options edns0"
        await w.logged("one", *resolver, "one", "one.sub.default.svc.cluster.local\tone")

        script = "cut -d' ' -f1,2 /etc/resolv.conf"
        await w.create("two", "sh", "-c", script, container={"image": IMAGE}, restartPolicy="Never")
        await w.logged("two", "search default.svc.cluster.local", "nameserver 10.77.0.10", "options ndots:5")

    run(running, scenario)


@on_each_runtime
def test_pod_security_context_and_runtime_class_are_enforced(running):
    async def scenario(w: World):
        careful = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
        await w.create("root", "true", container={"image": IMAGE}, securityContext=careful)
        script = "id -u; grep -c 'Seccomp:.2' /proc/self/status; wc -c </proc/keys"
        careful["runAsUser"] = 1000
        await w.create("user", "sh", "-c", script, container={"image": IMAGE}, securityContext=careful)
        node = {"image": IMAGE, "securityContext": {"privileged": True}}
        await w.create("node", "sh", "-c", "ls /dev/kmsg", container=node, hostNetwork=True, restartPolicy="Never")
        for name in ("runc", "runsc"):
            await w.client.create(RUNTIMECLASSES, {"metadata": {"name": name}, "handler": name})
            await w.create(name, "true", container={"image": IMAGE}, runtimeClassName=name, restartPolicy="Never")
        await w.wait("runc", in_phase("Succeeded"))
        await w.wait("runsc", lambda pod: 'no runtime for "runsc" is configured' in str(pod.status))
        await w.logged("user", "1000", "1", "0")
        await w.wait("node", in_phase("Succeeded"))
        await w.wait("root", lambda pod: "runAsNonRoot and image will run as root" in str(pod.status))

    run(running, scenario)


@on_each_runtime
def test_ephemeral_container_sees_the_processes_of_its_target_container(running):
    async def scenario(w: World):
        await w.create("web", "httpd", "-f", container={"image": IMAGE})
        await w.wait("web", is_ready)
        debugger = {"name": "debugger", "image": IMAGE, "command": ["sleep", "1000"], "targetContainerName": "c"}
        patch = {"spec": {"ephemeralContainers": [debugger]}}
        await w.client.patch(PODS, "web", patch, namespace="default", subresource="ephemeralcontainers")
        await w.wait("web", lambda pod: pod.status.ephemeralContainerStatuses)
        await w.wait("web", lambda pod: pod.status.ephemeralContainerStatuses[0].state.running)
        url = f"https://127.0.0.1:{w.port}/exec/default/web/debugger?command=cat&command=/proc/1/cmdline&output=1"
        async with remote_command(url, "stdout", tls=w.tls_of()) as command:
            assert await command.read() == b"httpd\0-f\0"

    run(running, scenario)


@on_each_runtime
def test_pod_resource_usage_is_reported(running):
    async def scenario(w: World):
        script = "x=$(head -c 20000000 /dev/zero | tr '\\0' x); while :; do :; done"
        await w.create("busy", "sh", "-c", script, container={"image": IMAGE})
        await w.wait("busy", is_ready)
        url = f"https://127.0.0.1:{w.port}/stats/summary"
        async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=w.tls_of())) as session:

            async def is_busy() -> bool:
                async with session.get(url) as answer:
                    pods = {pod["podRef"]["name"]: pod for pod in (await answer.json())["pods"]}
                (used,) = pods["busy"]["containers"]
                is_big = used["memory"]["workingSetBytes"] > 20_000_000
                return is_big and used["cpu"]["usageCoreNanoSeconds"] > 100_000_000

            await until(is_busy)

    run(running, scenario)


@on_each_runtime
def test_in_place_resize_changes_the_cpu_limit_without_a_container_restart(running):
    async def scenario(w: World):
        quota = "cat /sys/fs/cgroup/cpu/cpu.cfs_quota_us /sys/fs/cgroup/cpu.max 2>/dev/null | cut -d' ' -f1"
        script = f"quota() {{ {quota}; }}; quota; until [ $(quota) = 50000 ]; do usleep 50000; done; quota; sleep 1000"
        limits = {"limits": {"cpu": "200m", "memory": "64Mi"}}
        await w.create("web", "sh", "-c", script, container={"image": IMAGE, "resources": limits})
        pod = await w.wait("web", is_ready)
        assert pod.status.containerStatuses[0].resources.limits["cpu"] == "200m"
        wanted = {"cpu": "500m", "memory": "64Mi"}
        patch = {"spec": {"containers": [{"name": "c", "resources": {"limits": wanted, "requests": wanted}}]}}
        await w.client.patch(PODS, "web", patch, namespace="default", subresource="resize")
        await w.wait("web", lambda pod: pod.status.containerStatuses[0].resources.limits["cpu"] == "500m")
        await w.logged("web", "20000", "50000")
        pod = await w.wait("web", lambda pod: "Resize" not in str(pod.status.conditions))
        assert pod.status.containerStatuses[0].restartCount == 0

    run(running, scenario)


def test_pod_cgroup_and_memory_empty_dir_are_created_and_removed_with_the_pod():
    """Only with containerd, which shares this process's mounts; our runtime has its own here."""

    async def scenario(w: World):
        volume = {"name": "m", "emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}
        container = {"image": IMAGE, "volumeMounts": [{"name": "m", "mountPath": "/m"}]}
        script = "grep ' /m ' /proc/mounts | cut -d' ' -f3; cat /proc/1/oom_score_adj; exec sleep 1000"
        await w.create("web", "sh", "-c", script, container=container, volumes=[volume])
        pod = await w.wait("web", is_ready)
        await w.logged("web", "tmpfs", "1000")
        groups = [path for path in below(Path("/sys/fs/cgroup")) if path.name == f"pod{pod.metadata.uid}"]
        assert groups
        await w.client.delete(PODS, "web", namespace="default")
        await w.wait("web", is_gone)

        async def nothing_left() -> bool:
            return not any(group.exists() for group in groups) and not [*(w.home / "kubelet/pods").iterdir()]

        await until(nothing_left)

    run(running_containerd, scenario, has_memory_volumes=True, has_pod_cgroups=True)
