"""A container sees the same on containerd and on each engine, as root and without. views.py has the table."""

import asyncio
import contextlib
import itertools
import os
import shutil
import signal
import tempfile
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path

import pytest

from minik8s.kit.linux.file_trees import delete_tree_or_raise
from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.wire.cri import api_pb2 as cri
from tests.conformance.containerd import views
from tests.conformance.containerd.daemon import needs_containerd, remove_pods, running_containerd, write_network
from tests.conformance.containerd.views import Row, Setting
from tests.e2e.harness import AS_NOBODY, NOBODY, granting_ids, interpreter_of_anyone
from tests.helpers.waiting import until
from tests.node.runtime.images.serving import FakeRegistry, fake_registry
from tests.node.runtime.images.tars import entry, image, link, tar
from tests.node.runtime.process import MINIK8S, Runtime, RuntimeProcess
from tests.node.runtime.streaming.client import dial, forwarding, read_all

pytestmark = [pytest.mark.long, needs_containerd]

OURS = (views.OCI, views.PROCESS, views.ROOTLESS_OCI, views.ROOTLESS_PROCESS)
_MARK = "## "


class Node:
    """Runs the settings of the table on one runtime."""

    def __init__(self, runtime: Runtime, registry: FakeRegistry) -> None:
        self.runtime = runtime
        self.client = runtime.client
        self._registry = registry
        self.neighbour = ""  # the last one that has started
        self._plain_pod: tuple[str, cri.PodSandboxConfig] | None = None
        self._numbers = itertools.count()
        self._pods: dict[str, tuple[cri.PodSandboxConfig, str]] = {}  # the pod and the name of each container

    async def create(self, setting: Setting, script: str = "") -> str:
        """Returns a new container. Those without a neighbour are all in one pod. Raises CriError."""
        if not setting.neighbour:
            self._plain_pod = self._plain_pod or await self._run_pod(setting)
            return await self._create_in(*self._plain_pod, setting, script)
        sandbox, pod = await self._run_pod(setting)
        neighbour = await self._create_in(sandbox, pod, Setting(security=setting.pod_security), setting.neighbour)
        await self.client.start_container(neighbour)
        await until(lambda: self.log(neighbour))
        self.neighbour = neighbour
        return await self._create_in(sandbox, pod, setting, script)

    async def observe(self, rows: Sequence[Row]) -> dict[str, str]:
        """Returns what the rows of one setting show."""
        if not rows[0].script and not rows[0].exec:
            return {rows[0].name: await self._observe_end(rows[0])}
        scripts = [row for row in rows if row.script]
        parts = [f"echo '{_MARK}'; ({row.script}); echo" for row in scripts]
        try:
            container = await self.create(rows[0].setting, f"exec 2>&1; {'; '.join(parts)}; echo END; exec sleep 1000")
            await self.client.start_container(container)
        except CriError as error:
            return dict.fromkeys((row.name for row in rows), str(error))
        await until(lambda: self.log(container)[-1:] == ["stdout F END"])
        output = "\n".join(line.removeprefix("stdout F ") for line in self.log(container)[:-1])
        seen = {row.name: text.strip() for row, text in zip(scripts, output.split(_MARK)[1:], strict=True)}
        return seen | {row.name: await self._observe_exec(container, row) for row in rows if row.exec}

    def log(self, container: str) -> list[str]:
        """Returns the lines without their times."""
        pod, name = self._pods[container]
        path = Path(pod.log_directory, f"{name}.log")
        lines = path.read_bytes().decode().split("\n")[:-1] if path.exists() else []
        return [line.partition(" ")[2].rstrip("\r") for line in lines]

    async def _run_pod(self, setting: Setting) -> tuple[str, cri.PodSandboxConfig]:
        pod = self.runtime.sandbox_config(f"p{next(self._numbers)}")
        pod.hostname = "pod"
        pod.dns_config.MergeFrom(cri.DNSConfig(servers=["127.0.0.53"], searches=["test.invalid"]))
        if setting.pod_security:
            pod.linux.security_context.CopyFrom(cri.LinuxSandboxSecurityContext(**setting.pod_security))
        return await self.client.run_sandbox(pod), pod

    async def _observe_exec(self, container: str, row: Row) -> str:
        try:
            code, output = await self.client.exec_sync(container, row.exec, 60)
        except CriError:
            return "error"
        return f"{code}: {output.decode().strip()}"

    async def _observe_end(self, row: Row) -> str:
        try:
            container = await self.create(row.setting)
        except CriError:
            return "not created"
        with contextlib.suppress(CriError):
            await self.client.start_container(container)
        if row.is_stopped:
            await until(lambda: self.log(container))
            await self.client.stop_container(container, 1 if "137" in row.expected else 60)
        end = await self.runtime.ended(self._pods[container][0].metadata.uid, container)
        lines = [] if end.reason == "StartError" else self.log(container)  # runc also prints why it cannot start.
        return "\n".join([f"{end.reason} {end.exit_code}", *sorted(lines, key=lambda line: line.split()[0])])

    async def _create_in(self, sandbox: str, pod: cri.PodSandboxConfig, setting: Setting, script: str) -> str:
        name = f"c{next(self._numbers)}"
        self._registry.put(
            name, *image([views.busybox_layer(), *setting.layers], **{"Env": ["PATH=/bin"], **setting.image})
        )
        reference = f"{self._registry.host}/a:{name}"
        await self.client.pull_image(reference, pod)
        config = cri.ContainerConfig(
            metadata={"name": name}, image={"image": reference}, labels=pod.labels, log_path=f"{name}.log"
        )
        config.MergeFrom(cri.ContainerConfig(**setting.container))
        config.command.extend([views.SHELL, "-c", script] if script else [])
        security = cri.LinuxContainerSecurityContext(**{"namespace_options": {"pid": "CONTAINER"}, **setting.security})
        user = setting.image.get("User", "0").partition(":")[0]
        if not security.HasField("run_as_user"):  # As a kubelet does, name the image's user without its group.
            security.MergeFrom(_security_for_user(user))
        if security.namespace_options.pid == cri.NamespaceMode.TARGET:
            security.namespace_options.target_id = self.neighbour
        config.linux.security_context.CopyFrom(security)
        for mount in config.mounts:
            mount.host_path = str(self.runtime.home / mount.host_path)
        container = await self.client.create_container(sandbox, config, pod)
        self._pods[container] = pod, name
        return container


def _security_for_user(user: str) -> cri.LinuxContainerSecurityContext:
    if user.isdecimal():
        return cri.LinuxContainerSecurityContext(run_as_user={"value": int(user)})
    return cri.LinuxContainerSecurityContext(run_as_username=user)


@pytest.fixture
def home() -> Iterator[Path]:
    directory = Path(tempfile.mkdtemp(prefix="m8s-"))  # Unix sockets are below it, so its path is short.
    directory.chmod(0o755)
    for name in (views.VOLUME, f"{views.VOLUME}/inner"):
        (directory / name).mkdir()
        (directory / name).chmod(0o777)
    (directory / views.VOLUME / "key").write_text("value\n")
    yield directory
    delete_tree_or_raise(directory)


@contextlib.asynccontextmanager
async def running(engine: str, home: Path) -> AsyncIterator[Node]:
    """Starts a runtime in a mount namespace of its own, with a strict umask."""
    prepare = 'mount -t tmpfs tmpfs "$0" && umask 077 && exec "$@"'
    prefix = ["unshare", "--mount", "sh", "-c", prepare, str(home / views.VOLUME / "inner")]
    async with asyncio.timeout(300), fake_registry() as registry:
        registry.sent_digest = ""
        if engine == views.CONTAINERD:
            async with running_containerd(
                home, prefix=[*prefix[:4], prepare.replace("077", "022"), prefix[5]]
            ) as stock:
                yield Node(stock, registry)
            return
        runtime = _runtime_process(engine, home, prefix)
        try:
            await runtime.start()
            yield Node(runtime, registry)
            await remove_pods(runtime.client)
        finally:
            await runtime.kill(signal.SIGTERM)
            await runtime.client.close()


def _runtime_process(engine: str, home: Path, prefix: list[str]) -> RuntimeProcess:
    write_network(home)
    line, environment = list(MINIK8S), None
    if engine in views.ROOTLESS:
        if not shutil.which("newuidmap") or not (interpreter := interpreter_of_anyone()):
            pytest.skip("needs newuidmap (Debian: uidmap), and packages that another user can read")
        os.chown(home, NOBODY, NOBODY)
        as_root = ["unshare", "--map-auto", "--map-root-user", "--mount"] if engine == views.ROOTLESS_OCI else []
        line = [*granting_ids(home), *AS_NOBODY, *as_root, *interpreter[0][len(AS_NOBODY) :]]
        environment = interpreter[1] | {"PATH": "/usr/bin:/bin:/usr/sbin:/sbin"}
    flags = ["--engine", engine.split()[0], "--image-dir", str(home / "images")]
    flags += ["--cni-bin-dir", str(home / "cni"), "--cni-conf-dir", str(home / "net.d")]
    return RuntimeProcess(home, *flags, prefix=prefix, line=line, env=environment)


@pytest.mark.parametrize("engine", [views.CONTAINERD, *OURS])
def test_container_environment_matches_the_expected_values_on_containerd_and_each_engine(
    engine: str, home: Path
) -> None:
    rows = views.rows()

    async def observe_all() -> dict[str, str]:
        seen: dict[str, str] = {}
        async with running(engine, home) as node:
            for setting in dict.fromkeys(row.setting for row in rows):
                seen |= await node.observe([row for row in rows if row.setting is setting])
        return seen

    seen = asyncio.run(observe_all())
    assert {row.name: seen[row.name] for row in rows if seen[row.name] != row.expected_on(engine)} == {}


def test_each_difference_is_in_the_manual() -> None:
    manual = (Path(__file__).parents[3] / "docs/reference/status.md").read_text()
    assert [row.name for row in views.rows() if row.difference and row.difference.documented_as not in manual] == []


@pytest.mark.parametrize("engine", OURS)
def test_container_stays_within_its_image_and_its_pod(engine: str, home: Path) -> None:
    """containerd 1.6 with runc 1.1 is no reference for these."""
    mine = home / "mine"
    mine.mkdir()
    mine.chmod(0o777)
    (mine / "ptmx").write_text("precious")
    linked = Setting([tar(link("dev", str(mine)))])
    recursive = {"container_path": "/v", "host_path": views.VOLUME, "readonly": True, "recursive_read_only": True}
    nested = {"container_path": "/v/nested", "host_path": "nested"}
    (home / views.VOLUME / "nested").mkdir()
    protected = Setting(container={"mounts": [recursive, nested]})

    async def scenario() -> None:
        async with running(engine, home) as node:
            assert await node.observe([Row("dev", linked, "stat -c %F /dev", "")]) == {"dev": "directory"}
            assert [path.name for path in mine.iterdir()] == ["ptmx"]
            assert (mine / "ptmx").read_text() == "precious"
            with pytest.raises(CriError, match="leads to the container's root"):
                await node.create(Setting([tar(link("data", "/"), entry("a"))], {"Volumes": {"/data": {}}}), "true")

            seen = await node.observe([Row("touch", protected, "touch /v/inner/new /v/nested/new", "")])
            assert seen == {"touch": "touch: /v/inner/new: Read-only file system"}

            debugger = await node.create(views.DEBUGGING, "ps")
            await node.client.stop_container(node.neighbour, 0)
            with pytest.raises(CriError, match="is not running"):
                await node.client.start_container(debugger)

    asyncio.run(scenario())


@pytest.mark.parametrize("engine", [views.OCI, views.PROCESS])
def test_port_forward_reaches_servers_on_both_loopback_addresses(engine: str, home: Path) -> None:
    servers = "echo hello >/tmp/index.html; httpd -h /tmp -p 127.0.0.1:4; httpd -h /tmp -p [::1]:6"

    async def scenario() -> None:
        async with running(engine, home) as node:
            assert await node.observe([Row("servers", Setting(), servers, "")]) == {"servers": ""}
            async with forwarding(node.runtime) as (connection, _):
                for port in (4, 6):
                    data, error = await dial(connection, port, port)
                    await data.write(b"GET / HTTP/1.0\r\n\r\n")
                    assert (await read_all(data)).endswith(b"hello\n"), await read_all(error)

    asyncio.run(scenario())
