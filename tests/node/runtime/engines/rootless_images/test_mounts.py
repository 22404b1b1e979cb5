"""Containers' own view of the file system, as root and as a user without any right: mounts are where the pod says."""

import asyncio
import os
from pathlib import Path

import pytest

from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.node.runtime.images.records import ImageRecords
from minik8s.wire.cri import api_pb2 as cri
from tests.conformance.containerd.daemon import IMAGE
from tests.conformance.containerd.ours import load_image
from tests.helpers.waiting import until
from tests.node.runtime.process import RuntimeProcess, host_pid, is_alive, running_runtime

pytestmark = pytest.mark.long

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"


def mount(path: str, source: Path, **more) -> cri.Mount:
    return cri.Mount(container_path=path, host_path=str(source), **more)


def volumes(home: Path) -> dict[str, cri.Mount]:
    """By the pod's paths; who may write to them is for the mounts to say."""
    (home / "volume").mkdir()
    for name in ("token", "hosts", "log"):
        (home / name).write_text(f"{name}\n")
        (home / name).chmod(0o666)
    (home / "volume/key").write_text("value\n")
    (home / "volume").chmod(0o777)
    (home / "volume/key").chmod(0o666)
    mounts = [
        mount("/etc/config", home / "volume", readonly=True),
        mount("/data", home / "volume"),
        mount("/data/nested/deep", home / "volume"),
        mount(f"{ACCOUNT}/token", home / "token", readonly=True),
        mount("/etc/hosts", home / "hosts"),
        mount("/dev/termination-log", home / "log"),
        mount("/srv/with space\\", home / "volume"),
    ]
    return {each.container_path: each for each in mounts}


LOOK = f"""
cat {ACCOUNT}/token /etc/hosts /etc/config/key /data/key /data/nested/deep/key '/srv/with space\\/key'
{{ echo no >/etc/config/key; echo no >{ACCOUNT}/token; }} 2>/dev/null
echo out of order >/dev/termination-log
hostname; cat /etc/resolv.conf
id -u; pwd; echo $HOME; ls -d /dev/tty1 2>/dev/null
grep -c . /etc/passwd >/dev/null && test -c /dev/null && test -d /usr/bin && echo the rest is there
"""
SEEN = """\
token
hosts
value
value
value
value
web
search ns.svc.cluster.local cluster.local
nameserver 10.0.0.10
options ndots:5
0
/work/dir
/root
the rest is there
"""


def test_exit_code_is_recorded_if_a_volume_hides_the_directory_of_the_runtime(who):
    home, options = who

    async def scenario(runtime: RuntimeProcess) -> None:
        sandbox = runtime.sandbox_config("job")
        sandbox_id = await runtime.client.run_sandbox(sandbox)
        (home / "volume").mkdir()
        mounts = [mount(str(home), home / "volume")]
        container = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", "exit 3", mounts=mounts)
        assert (await runtime.ended(sandbox.metadata.uid, container)).exit_code == 3

    async def main() -> None:
        async with asyncio.timeout(120), running_runtime(home, "--mount-namespaces", **options) as runtime:
            await scenario(runtime)

    asyncio.run(main())


def test_image_volume_is_read_only_and_keeps_its_layers_until_the_container_is_removed(who):
    home, options = who
    whole = cri.Mount(container_path="/tools", image=cri.ImageSpec(image=IMAGE))
    part = cri.Mount(container_path="/part", image=cri.ImageSpec(image=IMAGE), image_sub_path="bin")
    outside = cri.Mount(container_path="/part", image=cri.ImageSpec(image=IMAGE), image_sub_path="../../etc")
    look = "test -x /tools/bin/busybox && test -x /part/busybox && ! touch /tools/new && ! touch /part/new"

    async def scenario(runtime: RuntimeProcess) -> None:
        held_layers = ImageRecords(home / "root/images").volume_layers
        sandbox = runtime.sandbox_config("job")
        sandbox_id = await runtime.client.run_sandbox(sandbox)
        with pytest.raises(CriError, match=r'^ImageVolumeMountFailed: the image .* has no path "../../etc"'):
            await runtime.launch(sandbox_id, sandbox, "outside", "true", mounts=[outside])
        assert held_layers() == {}

        container = await runtime.launch(sandbox_id, sandbox, "m", "sh", "-c", look, mounts=[whole, part])
        assert (await runtime.ended(sandbox.metadata.uid, container)).exit_code == 0
        await runtime.kill()
        await runtime.start()
        assert len(held_layers()[container]) == 2

        await runtime.client.remove_container(container)
        assert held_layers() == {}
        await until(lambda: not list(home.glob("root/**/volumes")))

    async def main() -> None:
        await load_image(home)
        owner = home.stat()
        for path in home.rglob("*"):
            os.lchown(path, owner.st_uid, owner.st_gid)
        async with asyncio.timeout(120), running_runtime(home, "--mount-namespaces", **options) as runtime:
            await scenario(runtime)

    asyncio.run(main())


def test_mount_point_can_be_within_a_directory_that_only_root_may_enter(who):
    home, options = who
    (home / "private").mkdir(mode=0o700)  # as /root
    (home / "volume").mkdir()
    (home / "volume/config").touch()

    async def scenario(runtime: RuntimeProcess) -> None:
        sandbox = runtime.sandbox_config("job")
        sandbox_id = await runtime.client.run_sandbox(sandbox)
        path = home / "private/.kube/config"
        mounts = [mount(str(path), home / "volume/config")]
        container = await runtime.launch(sandbox_id, sandbox, "m", "test", "-f", str(path), mounts=mounts)
        assert (await runtime.ended(sandbox.metadata.uid, container)).exit_code == 0

    async def main() -> None:
        async with asyncio.timeout(120), running_runtime(home, "--mount-namespaces", **options) as runtime:
            await scenario(runtime)

    asyncio.run(main())


def test_mounts_are_at_the_pod_paths_and_invisible_to_the_host(who):
    home, options = who

    async def scenario(runtime: RuntimeProcess) -> None:
        sandbox = runtime.sandbox_config("web")
        sandbox.dns_config.servers.append("10.0.0.10")
        sandbox.dns_config.searches.extend(["ns.svc.cluster.local", "cluster.local"])
        sandbox.dns_config.options.append("ndots:5")
        sandbox_id = await runtime.client.run_sandbox(sandbox)
        mounts = volumes(home).values()
        script = f"{LOOK}\nsetsid sleep 1000 & echo $! >/deserter; exec sleep 1000"
        container = await runtime.launch(
            sandbox_id, sandbox, "m", "sh", "-c", script, mounts=mounts, working_dir="/work/dir"
        )
        logged = "".join(f"stdout F {line}\n" for line in SEEN.splitlines())
        await until(lambda: runtime.log_text("web") == logged, lambda: runtime.log_text("web"))
        await runtime.kill()
        await runtime.start()
        # A command beside the program sees the same, also from the runtime's successor.
        assert await runtime.client.exec_sync(container, ["sh", "-c", LOOK + "exit 3"], 10) == (3, SEEN.encode())
        assert [(home / name).read_text() for name in ("volume/key", "token", "log")] == [
            "value\n",
            "token\n",
            "out of order\n",
        ]
        # What it took to mount is nothing for the program, nor for commands.
        asked = ["grep", "-h", "CapEff", "/proc/self/status", "/proc/1/status"]
        assert await runtime.client.exec_sync(container, asked, 10) == (0, b"CapEff:\t00000000a80425fb\n" * 2)
        assert not Path("/etc/config").exists()
        assert str(home) not in Path("/proc/self/mountinfo").read_text()
        wrong = mount("/etc/passwd", home / "volume")
        with pytest.raises(CriError, match=r"mount .*/etc/passwd"):
            await runtime.launch(sandbox_id, sandbox, "wrong", "true", mounts=[wrong])
        place = home / "root/containers" / container
        deserter = host_pid(place, int((await runtime.client.exec_sync(container, ["cat", "/deserter"], 10))[1]))
        assert is_alive(deserter)
        await runtime.client.stop_sandbox(sandbox_id)
        assert not is_alive(deserter)
        await runtime.client.remove_sandbox(sandbox_id)
        assert (home / "volume/key").read_text() == "value\n"
        assert not (home / "root/containers" / container).exists()

    async def main() -> None:
        async with asyncio.timeout(120), running_runtime(home, "--mount-namespaces", **options) as runtime:
            await scenario(runtime)

    asyncio.run(main())


@pytest.mark.skipif(os.geteuid() != 0, reason="mounting a small disk needs root")
def test_recursive_readonly_volume_protects_the_mounts_within_it_but_not_other_volumes(who):
    home, options = who
    for name in ("volume", "volume/inner", "volume/nested", "nested"):
        (home / name).mkdir()
        (home / name).chmod(0o777)
    prefix = ("unshare", "--mount", "sh", "-c", 'mount -t tmpfs tmpfs "$0" && exec "$@"', str(home / "volume/inner"))
    mounts = [
        mount("/v", home / "volume", readonly=True, recursive_read_only=True),
        mount("/v/nested", home / "nested"),
    ]
    script = "for place in /v /v/inner /v/nested; do touch $place/new 2>/dev/null && echo $place; done"

    async def main() -> None:
        async with running_runtime(home, prefix=prefix, **options) as runtime:
            pod = runtime.sandbox_config("web")
            container = await runtime.launch(
                await runtime.client.run_sandbox(pod), pod, "m", "sh", "-c", script, mounts=mounts
            )
            await runtime.ended("uid-web", container)
            assert runtime.log_text("web") == "stdout F /v/nested\n"

    asyncio.run(main())
