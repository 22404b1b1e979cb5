"""Our images against stock tools: containerd loads what we build, and we load, pull and unpack what it does, alike."""

import asyncio
import base64
import contextlib
import json
import os
import shutil
import stat
import subprocess
import tarfile
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from minik8s.api.core_v1 import SECRETS, Node
from minik8s.api.meta_v1 import ObjectMeta
from minik8s.client.events import EventRecorder
from minik8s.kit.time.clock import SystemClock
from minik8s.node.kubelet.images.image_gc import ImageGarbageCollector, ImageGcPolicy
from minik8s.node.runtime.image_builder.builder import build_archive
from minik8s.node.runtime.image_builder.recipe import ImageRecipe, parse_host_path_argument
from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.logins import RegistryCredentials
from minik8s.node.runtime.images.store import ImageStore
from tests.conformance.containerd.daemon import Containerd, needs_containerd, running_containerd
from tests.control.apiserver.harness import local_api
from tests.helpers.ports import free_port
from tests.helpers.waiting import until
from tests.node.kubelet.world import World, is_ready
from tests.node.runtime.images.tars import directory, entry, hard_link, image, link, oci_archive, tar

pytestmark = [pytest.mark.long, needs_containerd]

NAME = "test.local/layers:1"
NODE = Node(apiVersion="v1", kind="Node", metadata=ObjectMeta(name="n1"))
LOGIN = RegistryCredentials("name", "password")
LAYERS = [
    tar(
        directory(".", 0o711),
        directory("tmp", 0o1777),
        directory("etc", 0o750, uid=3, gid=4),
        entry("etc/a", b"a", mode=0o4755, uid=5, gid=6, mtime=1000),
        hard_link("etc/b", "etc/a", mode=0o4755, uid=5, gid=6, mtime=1000),  # as tar writes them
        link("etc/c", "/etc/a"),
        link("lib", "usr/lib"),
        entry("lib/libc", b"c", pax_headers={"SCHILY.xattr.user.note": "1"}),
        directory("gone"),
        entry("gone/x", b"x"),
        directory("again"),
        entry("again/old", b"old"),
        directory("opaque"),
        entry("opaque/old", b"old"),
        entry("kind", b"a file"),
        entry("../above/../up", b"in the root"),
        hard_link("also-up", "../etc/../up"),
        entry("odd", b"1", mode=0o7777, uid=2**31 + 5, gid=2**32 - 2, mtime=2**40),
        entry("fifo", kind=tarfile.FIFOTYPE),
        entry("null", kind=tarfile.CHRTYPE, devmajor=1, devminor=3),
    ),
    tar(
        directory("etc", 0o750, uid=3, gid=4),
        entry("etc/.wh.b"),
        entry(".wh.gone"),
        directory("again"),
        entry("again/.wh..wh..opq"),
        entry("again/new", b"new"),
        directory("opaque"),
        entry("opaque/.wh..wh..opq"),
        directory("kind"),
        entry("kind/x", b"a directory"),
    ),
    tar(entry("tmp/made", b"1"), entry("usr/lib/more", b"2"), entry("etc/b", b"back")),
]


async def ctr(containerd: Containerd, *words: str) -> None:
    process = await asyncio.create_subprocess_exec("ctr", "-a", str(containerd.socket), "-n", "k8s.io", *words)
    assert await process.wait() == 0


async def push(containerd: Containerd, name: str, to: str) -> None:
    user = f"{LOGIN.username}:{LOGIN.password}"
    await ctr(containerd, "images", "push", "--plain-http", "--user", user, to, name)


def run(scenario) -> None:
    """`scenario(home, containerd)` in a directory with a short path, as unix sockets need it."""
    home = Path(tempfile.mkdtemp(prefix="m8s-"))

    async def main() -> None:
        async with asyncio.timeout(120), running_containerd(home) as containerd:
            await scenario(home, containerd)

    try:
        asyncio.run(main())
    finally:
        shutil.rmtree(home, ignore_errors=True)


def looks(root: Path) -> dict[str, tuple[object, ...]]:
    """All that a container could see of each file."""
    found: dict[str, tuple[object, ...]] = {}
    for path in (root, *root.rglob("*")):
        at = path.lstat()
        content: object = path.readlink() if path.is_symlink() else path.read_bytes() if path.is_file() else None
        notes = os.listxattr(path, follow_symlinks=False)
        found[str(path.relative_to(root))] = (stat.filemode(at.st_mode), at.st_uid, at.st_gid, content, notes)
    return found


@contextlib.contextmanager
def mounted(made: Image, target: Path):
    """The image's layers over each other, as an engine mounts them."""
    target.mkdir()
    layers = ":".join(map(str, reversed(made.layers)))
    subprocess.run(["mount", "-t", "overlay", "-o", f"ro,lowerdir={layers}", "overlay", target], check=True)
    try:
        yield target
    finally:
        subprocess.run(["umount", target], check=True)


def test_unpacked_image_layers_equal_the_files_unpacked_by_containerd():
    async def scenario(home: Path, containerd: Containerd) -> None:
        archive = oci_archive(home / "layers.tar", *image(LAYERS), name=NAME)
        await ctr(containerd, "images", "import", "--snapshotter", "native", str(archive))
        (home / "theirs").mkdir()
        await ctr(containerd, "images", "mount", "--snapshotter", "native", NAME, str(home / "theirs"))
        try:
            (ours,) = await ImageStore(home / "store").load(archive)
            with mounted(ours, home / "ours") as root:
                assert looks(root) == looks(home / "theirs")
        finally:
            subprocess.run(["umount", home / "theirs"], check=True)

    run(scenario)


def test_built_image_survives_import_and_export_by_containerd_and_is_removed_by_the_kubelet():
    async def scenario(home: Path, containerd: Containerd) -> None:
        name = "test.local/built:1"
        await build_archive(home / "built.tar", ImageRecipe(name=name, items=[parse_host_path_argument("busybox")]))
        await ctr(containerd, "images", "import", "--snapshotter", "native", str(home / "built.tar"))

        async def has_image() -> bool:
            return bool((await containerd.client.image_status(name)).id)

        await until(has_image)  # Its CRI learns of imports by events.
        await ctr(containerd, "images", "export", str(home / "exported.tar"), name)
        store = ImageStore(home / "store")
        (direct,) = await store.load(home / "built.tar")
        (exported,) = await store.load(home / "exported.tar")
        assert direct == exported

        clock = SystemClock()
        events = EventRecorder(None, "kubelet", clock=clock)
        everything = ImageGcPolicy(high_percent=0, low_percent=0, age_s_min=0)
        collector = ImageGarbageCollector(containerd.client, everything, events=events, node=NODE, clock=clock)

        async def is_removed() -> bool:
            await collector.collect()
            return not await has_image()

        await until(is_removed)

    run(scenario)


@contextlib.asynccontextmanager
async def docker_registry(home: Path) -> AsyncIterator[str]:
    """Debian's, on loopback, for `name` with the password `password`; its host and port."""
    host = f"127.0.0.1:{free_port()}"
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": f"{home}/registry"}},
        "http": {"addr": host},
        "auth": {"htpasswd": {"realm": "here", "path": f"{home}/htpasswd"}},
    }
    (home / "registry.yml").write_text(json.dumps(settings))
    (home / "htpasswd").write_text("name:$2b$04$sS6qJZdg7M5qbG5Nnw6YS.zaKjqTXsL13nFPPB1HlM2kyil2yjQW2\n")
    with (home / "registry.log").open("wb") as log:
        process = await asyncio.create_subprocess_exec(
            "docker-registry", "serve", str(home / "registry.yml"), stdout=log, stderr=log
        )

    async def answers() -> bool:
        with contextlib.suppress(OSError):
            _, writer = await asyncio.open_connection(*host.split(":"))
            writer.close()
            return True
        return False

    try:
        await until(answers)
        yield host
    finally:
        process.terminate()
        await process.wait()


needs_registry = pytest.mark.skipif(not shutil.which("docker-registry"), reason="needs Debian's docker-registry")


@needs_registry
def test_image_pushed_by_containerd_can_be_pulled():
    async def scenario(home: Path, containerd: Containerd) -> None:
        archive = oci_archive(home / "layers.tar", *image(LAYERS), name=NAME)
        await ctr(containerd, "images", "import", "--snapshotter", "native", str(archive))
        async with docker_registry(home) as host:
            await push(containerd, NAME, f"{host}/a/b:1")
            store = ImageStore(home / "store")
            pulled = await store.pull(f"{host}/a/b:1", LOGIN)
            (loaded,) = await store.load(archive)
            assert (pulled.id, pulled.layers) == (loaded.id, loaded.layers)
            by_digest = await ImageStore(home / "other").pull(pulled.repo_digests[0], LOGIN)
            assert by_digest.id == pulled.id

    run(scenario)


@needs_registry
def test_private_image_is_pulled_only_with_image_pull_secrets():
    async def scenario(home: Path, containerd: Containerd) -> None:
        recipe = ImageRecipe(name="test.local/built:1", items=[parse_host_path_argument("busybox")])
        await build_archive(home / "built.tar", recipe)
        await ctr(containerd, "images", "import", "--snapshotter", "native", str(home / "built.tar"))
        async with docker_registry(home) as host, local_api() as api:
            await push(containerd, "test.local/built:1", f"{host}/a:1")
            w = World(home, api, containerd)
            auths = {"auths": {host: {"username": "name", "password": "password"}}}
            data = {".dockerconfigjson": base64.b64encode(json.dumps(auths).encode()).decode()}
            secret = {"metadata": {"name": "login"}, "type": "kubernetes.io/dockerconfigjson", "data": data}
            await w.client.create(SECRETS, secret, namespace="default")
            image = {"image": f"{host}/a:1", "imagePullPolicy": "Always"}
            await w.create("stranger", "sleep", "1000", container=image)
            await w.create("known", "sleep", "1000", container=image, imagePullSecrets=[{"name": "login"}])
            async with w.running_kubelet():
                await w.wait("known", is_ready)
                await w.wait("stranger", is_refused)

    run(scenario)


def is_refused(pod) -> bool:
    statuses = pod.status.containerStatuses or () if pod.status else ()
    return any(each.state.waiting and each.state.waiting.reason == "ImagePullBackOff" for each in statuses)
