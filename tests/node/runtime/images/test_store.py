"""A store that pulls from a registry on loopback, loads archives, shares, holds and deletes."""

import asyncio
import contextlib
import gzip
import json
import os
import subprocess

import pytest
from aiohttp import web

from minik8s.node.runtime.errors import CriCallError
from minik8s.node.runtime.images.logins import ANONYMOUS, RegistryCredentials
from minik8s.node.runtime.images.registry_hosts import RegistriesConfig
from minik8s.node.runtime.images.store import ImageStore
from tests.helpers.root import needs_sys_admin
from tests.helpers.waiting import until
from tests.node.runtime.images.serving import FakeRegistry, fake_registry, send_half
from tests.node.runtime.images.tars import MANIFEST, described, digest, entry, image, oci_archive, tar

BASE, TOP, OTHER = tar(entry("a", b"base")), tar(entry("b", b"top")), tar(entry("c", b"other" * 50_000))


def run(scenario) -> None:
    """`scenario(registry)` beside a registry of its own."""

    async def main() -> None:
        async with asyncio.timeout(120), fake_registry() as registry:
            await scenario(registry)

    asyncio.run(main())


def left_over(store: ImageStore) -> list[str]:
    """Names of all files and layers in the store, but for its lock."""
    return [path.name for path in store.root.glob("*/*")]


def test_a_pulled_image_has_its_layers_names_and_configuration(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        manifest, blobs = image([BASE, TOP], packed=[gzip.compress(BASE), TOP], Cmd=["sh"], User="7")
        registry.put("1", manifest, blobs)
        store = ImageStore(tmp_path)
        pulled = await store.pull(f"{registry.host}/a:1")
        assert pulled.repo_tags == (f"{registry.host}/a:1",)
        assert pulled.repo_digests == (f"{registry.host}/a@{digest(manifest)}",)
        assert pulled.config.cmd == ("sh",)
        assert pulled.size_bytes == sum(map(len, blobs.values()))
        assert [[path.name for path in layer.iterdir()] for layer in pulled.layers] == [["a"], ["b"]]
        short = pulled.id[:20], pulled.id[7:20]
        for name in (*short, pulled.id, pulled.id.removeprefix("sha256:"), *pulled.repo_tags, *pulled.repo_digests):
            assert ImageStore(tmp_path).find(name) == pulled
        used_bytes, inodes = await store.disk_usage()
        assert used_bytes >= len("basetop")
        assert inodes == 4

    run(scenario)


def test_concurrent_pulls_download_a_shared_layer_once(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        for tag, upper in (("1", TOP), ("2", OTHER)):
            registry.put(tag, *image([BASE, upper]))
        store = ImageStore(tmp_path)
        async with asyncio.TaskGroup() as group:
            for tag in "12121":
                group.create_task(store.pull(f"{registry.host}/a:{tag}"))
        assert [registry.requests[digest(layer)] for layer in (BASE, TOP, OTHER)] == [1, 1, 1]
        first, second = store.list()
        assert first.layers[0] == second.layers[0]

    run(scenario)


def test_layers_are_deleted_with_the_last_image_or_container_that_needs_them(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        store = ImageStore(tmp_path)
        for tag, upper in (("1", TOP), ("2", OTHER)):
            registry.put(tag, *image([BASE, upper]))
            await store.pull(f"{registry.host}/a:{tag}")
        held = store.hold_image(f"{registry.host}/a:1", "container")
        other = store.find(f"{registry.host}/a:2")
        assert other
        await store.remove(held.id)
        assert store.find(held.id) is None
        assert all(layer.exists() for layer in held.layers)
        assert ImageStore(tmp_path).holders() == {"container"}
        store.release_image("container")
        await store.collect_garbage()
        assert [layer.exists() for layer in held.layers] == [True, False]
        await store.remove(f"{registry.host}/a:2")
        await store.remove(f"{registry.host}/a:2")
        assert left_over(store) == []
        with pytest.raises(CriCallError, match="not found"):
            store.hold_image(held.id, "container")

    run(scenario)


def test_pulling_a_moved_tag_untags_the_old_image(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        store = ImageStore(tmp_path)
        registry.put("1", *image([BASE]))
        old = await store.pull(f"{registry.host}/a:1")
        registry.put("1", *image([TOP]))
        new = await store.pull(f"{registry.host}/a:1")
        kept = store.find(old.id)
        assert kept
        assert (kept.repo_tags, new.repo_tags) == ((), old.repo_tags)

    run(scenario)


def test_interrupted_layer_download_resumes_with_a_range_request(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        asked = []

        async def misbehave(request: web.Request, data: bytes) -> web.StreamResponse | None:
            if data != OTHER:
                return None
            asked.append(request.headers.get("Range", ""))
            if len(asked) == 1:
                return await send_half(request, data)
            # Some do not know ranges, and send all of it again.
            return web.Response(body=data) if len(asked) == 2 else None

        registry.misbehave = misbehave
        registry.put("1", *image([OTHER]))
        pulled = await ImageStore(tmp_path).pull(f"{registry.host}/a:1")
        assert (pulled.layers[0] / "c").stat().st_size == 250_000
        assert asked == ["", f"bytes={(len(OTHER) + 1) // 2}-"]

    run(scenario)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (lambda data: web.Response(body=b"x" * len(data)), "unexpected commit digest sha256:"),
        (lambda data: web.Response(body=data + b"x"), "sent more than"),
        (lambda data: web.Response(status=403), "unexpected status from GET request to http://.*: 403 Forbidden"),
        (lambda data: web.Response(status=404), "not found"),
        (lambda data: web.Response(status=418), "unexpected status from GET request to http://.*: 418 I'm a Teapot"),
    ],
    ids=["damaged", "too long", "forbidden", "missing", "odd"],
)
def test_content_with_a_wrong_digest_is_rejected_and_not_kept(tmp_path, answer, reason):
    async def scenario(registry: FakeRegistry) -> None:
        async def misbehave(request: web.Request, data: bytes) -> web.StreamResponse | None:
            return answer(data) if data == TOP else None

        registry.misbehave = misbehave
        registry.put("1", *image([BASE, TOP]))
        store = ImageStore(tmp_path)
        with pytest.raises(CriCallError, match=f'failed to pull and unpack image "{registry.host}/a:1": .*{reason}'):
            await store.pull(f"{registry.host}/a:1")
        assert not store.list() and not [*tmp_path.glob("layers/*/b"), *tmp_path.glob("work/*")]
        await store.prune([])
        assert left_over(store) == []

    run(scenario)


@pytest.mark.parametrize(("age_h", "downloads"), [(23, 1), (25, 2)])
def test_failed_pull_keeps_its_finished_layers_for_a_day(tmp_path, age_h, downloads):
    async def scenario(registry: FakeRegistry) -> None:
        async def refuse_top_layer(request: web.Request, data: bytes) -> web.StreamResponse | None:
            if data != TOP:
                return None
            await until(lambda: any(tmp_path.glob("layers/*/a")))
            return web.Response(status=403)

        registry.misbehave = refuse_top_layer
        registry.put("1", *image([BASE, TOP]))
        store = ImageStore(tmp_path)
        with pytest.raises(CriCallError, match="403 Forbidden"):
            await store.pull(f"{registry.host}/a:1")
        for record in tmp_path.glob("pulling/*"):
            os.utime(record, (0, record.stat().st_mtime - age_h * 3600))
        await store.collect_garbage()

        registry.misbehave = None
        await store.remove((await store.pull(f"{registry.host}/a:1")).id)
        assert (registry.requests[digest(BASE)], left_over(store)) == (downloads, [])

    run(scenario)


def test_signed_redirect_url_is_followed_without_re_encoding(tmp_path):
    """Object stores sign the URL, so that another spelling of the same is refused."""
    signed = "?path=a%2Fb%3ac&by=x+y%7e&Signature=%2B~/="

    async def redirect(request: web.Request, data: bytes) -> web.StreamResponse | None:
        place = f"/v2/%61/blobs/{request.match_info['key']}{signed}"
        if "?" not in request.raw_path:
            return web.Response(status=307, headers={"Location": place})
        return None if request.raw_path == place else web.Response(status=403)

    async def scenario(registry: FakeRegistry) -> None:
        registry.misbehave = redirect
        registry.put("1", *image([BASE]))
        assert (await ImageStore(tmp_path).pull(f"{registry.host}/a:1")).layers

    run(scenario)


def test_a_cancelled_pull_leaves_no_partial_layer_and_the_next_one_succeeds(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        reached = asyncio.Event()

        async def misbehave(request: web.Request, data: bytes) -> web.StreamResponse | None:
            if data == TOP:
                reached.set()
                await asyncio.Event().wait()
            return None

        registry.misbehave = misbehave
        registry.put("1", *image([BASE, TOP]))
        store = ImageStore(tmp_path)
        pull = asyncio.create_task(store.pull(f"{registry.host}/a:1"))
        await reached.wait()
        pull.cancel()
        with pytest.raises(asyncio.CancelledError):
            await pull
        assert not store.list() and not [*tmp_path.glob("layers/*/b"), *tmp_path.glob("work/*")]
        registry.misbehave = None
        assert await store.pull(f"{registry.host}/a:1")

    run(scenario)


def test_second_pull_of_an_image_completes_when_the_first_is_cancelled(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        waiting = []

        async def misbehave(request: web.Request, data: bytes) -> web.StreamResponse | None:
            if data == TOP and not waiting:
                waiting.append(data)
                await asyncio.Event().wait()
            return None

        async def is_waiting() -> bool:
            return bool(waiting)

        registry.misbehave = misbehave
        registry.put("1", *image([BASE, TOP]))
        store = ImageStore(tmp_path)
        first = asyncio.create_task(store.pull(f"{registry.host}/a:1"))
        await until(is_waiting)
        second = asyncio.create_task(store.pull(f"{registry.host}/a:1"))
        first.cancel()
        assert [layer.exists() for layer in (await second).layers] == [True, True]

    run(scenario)


@pytest.mark.parametrize(
    ("credentials", "refusal"),
    [
        (RegistryCredentials("name", "password"), ""),
        (RegistryCredentials(identity_token="identity"), ""),
        (RegistryCredentials(registry_token="secret"), ""),
        (
            RegistryCredentials("name", "wrong"),
            "fetch oauth token: unexpected status from GET request to .*/token: 401 Unauth",
        ),
        (ANONYMOUS, "failed to authorize: failed to fetch anonymous token: unexpected status from GET .* 401 Unauthor"),
        (
            RegistryCredentials(registry_token="stale"),
            "pull access denied, repository does not exist or may require authoriz",
        ),
    ],
    ids=["password", "identity token", "registry token", "wrong password", "nobody", "stale token"],
)
def test_registry_bearer_token_is_fetched_with_the_pull_credentials(tmp_path, credentials, refusal):
    async def scenario(registry: FakeRegistry) -> None:
        registry.token = "secret"
        registry.put("1", *image([BASE]))
        pull = ImageStore(tmp_path).pull(f"{registry.host}/a:1", credentials)
        if not refusal:
            assert await pull
            assert registry.requests["token"] <= 1
        else:
            with pytest.raises(CriCallError, match=refusal):
                await pull

    run(scenario)


def test_mirrors_are_asked_first_without_credentials(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        registry.put("1", *image([BASE]))
        async with fake_registry() as own:
            mirrors = {own.host: ["http://127.0.0.1:1", f"http://{registry.host}/"]}
            store = ImageStore(tmp_path, RegistriesConfig(mirrors))
            pulled = await store.pull(f"{own.host}/a:1", RegistryCredentials(registry_token="secret"))
            assert pulled.repo_tags == (f"{own.host}/a:1",)
            assert not own.requests
            own.put("2", *image([TOP]))
            await store.pull(f"{own.host}/a:2")
            assert (registry.requests["HEAD"], own.requests["HEAD"]) == (2, 1)

    run(scenario)


def test_repo_digest_of_an_image_index_is_the_index_digest(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        manifest, blobs = image([BASE])
        registry.put("plain", manifest, blobs)
        index = json.dumps({"manifests": [{"digest": digest(manifest), "size": len(manifest)}]}).encode()
        registry.put("1", index, {})
        pulled = await ImageStore(tmp_path).pull(f"{registry.host}/a:1")
        assert pulled.repo_digests == (f"{registry.host}/a@{digest(index)}",)
        for number in range(2, 6):
            index = json.dumps({"manifests": [{"digest": digest(index), "size": len(index)}]}).encode()
            registry.put(str(number), index, {})
        assert (await ImageStore(tmp_path).pull(f"{registry.host}/a:4")).id == pulled.id
        with pytest.raises(CriCallError, match="more than 4 nested indexes"):
            await ImageStore(tmp_path).pull(f"{registry.host}/a:5")

    run(scenario)


def test_platform_is_checked_only_for_a_manifest_reached_through_an_index(tmp_path):
    async def scenario(registry: FakeRegistry) -> None:
        manifest, blobs = image([BASE], architecture="s390x")
        registry.put("1", manifest, blobs)
        registry.put("2", json.dumps({"manifests": [described(MANIFEST, manifest)]}).encode(), {})
        assert await ImageStore(tmp_path).pull(f"{registry.host}/a:1")
        with pytest.raises(CriCallError, match="no match for platform in manifest: linux/"):
            await ImageStore(tmp_path).pull(f"{registry.host}/a:2")

    run(scenario)


def test_garbage_collection_deletes_partial_downloads_and_orphan_layers(tmp_path):
    store = ImageStore(tmp_path)
    archive = oci_archive(tmp_path / "a.tar", *image([BASE]))
    asyncio.run(store.load(archive))
    (tmp_path / "work/torn").mkdir()
    (tmp_path / "layers/orphan").mkdir()
    asyncio.run(store.collect_garbage())
    assert not (tmp_path / "work/torn").exists()
    assert not (tmp_path / "layers/orphan").exists()
    assert store.find("test.local/a:1")


@needs_sys_admin
def test_full_disk_is_reported_and_the_space_is_freed(tmp_path):
    (tmp_path / "disk").mkdir()
    archive = oci_archive(tmp_path / "a.tar", *image([BASE, tar(entry("big", bytes(3_000_000)))]))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", tmp_path / "disk"], check=True)
    try:
        store = ImageStore(tmp_path / "disk/store")
        with pytest.raises(OSError, match="No space left on device"):
            asyncio.run(store.load(archive))
        assert left_over(store) == []
    finally:
        subprocess.run(["umount", tmp_path / "disk"], check=True)


@needs_sys_admin
def test_image_is_removed_from_a_disk_that_has_no_room_for_a_directory(tmp_path):
    (tmp_path / "disk").mkdir()
    archive = oci_archive(tmp_path / "a.tar", *image([BASE, TOP]))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m,nr_inodes=60", "tmpfs", tmp_path / "disk"], check=True)
    try:
        store = ImageStore(tmp_path / "disk/store")
        (loaded,) = asyncio.run(store.load(archive))
        store.hold_image(loaded.id, "container")
        asyncio.run(store.remove(loaded.id))
        (store.root / "holds/container").unlink()
        with contextlib.suppress(OSError):
            for number in range(60):
                (tmp_path / "disk" / str(number)).touch()
        asyncio.run(store.collect_garbage())
        assert left_over(store) == []
    finally:
        subprocess.run(["umount", tmp_path / "disk"], check=True)
