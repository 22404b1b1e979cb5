"""The members of a store of release 0.10.0 are replaced one by one, and work with those of this one meanwhile."""

import asyncio
import signal
from functools import partial
from pathlib import Path

import pytest

from minik8s.store.backups.restore_member_data import LEAP
from minik8s.store.client import AsyncStoreClient
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.helpers.factories import scenario
from tests.helpers.waiting import until
from tests.released.releases import RELEASE_OF_VERSION
from tests.store.replicas import Replicas

pytestmark = pytest.mark.long


def environment_of(version: str, folder: Path) -> dict[str, str]:
    """Return the variables with which a member runs the source of a release."""
    (folder / version).mkdir()
    RELEASE_OF_VERSION[version].unpack(folder / version, "src")
    return {"PYTHONPATH": str(folder / version / "src")}


async def outrun_kept_log(client: AsyncStoreClient, logs: list[Path]) -> None:
    """Write more than members keep of their log. They drop it after a snapshot that has begun after these writes."""
    for _ in range(45):
        await client.put("large", bytes(1_000_000))
    counts = {log: log.read_text().count("took a snapshot") for log in logs}
    await until(lambda: all(log.read_text().count("took a snapshot") >= counts[log] + 2 for log in logs))


def test_rolling_upgrade_loses_and_doubles_no_write_and_can_be_undone(tmp_path: Path) -> None:
    asyncio.run(asyncio.wait_for(upgrade_and_go_back(tmp_path), 600))


async def upgrade_and_go_back(tmp_path: Path) -> None:
    old_release = environment_of("0.10.0", tmp_path)
    store = Replicas(tmp_path)
    store.environment = old_release
    store.flags = {"snapshot-count": 100}
    revisions: dict[bytes, int] = {}
    is_upgraded = False

    async def write(client: AsyncStoreClient, writer: int) -> None:
        while not is_upgraded:
            key = f"key/{writer}/{len(revisions)}".encode()
            revisions[key] = await client.put(key, "")

    async def wait_for_writes() -> None:
        count = len(revisions)
        await until(lambda: len(revisions) > count + 20)

    async def has_applied(name: str, revision: int) -> bool:
        status = await store.status(name)
        return bool(status) and status.header.revision >= revision

    identity = store.client_identity
    files = {"cacert": identity.ca_file, "cert": identity.cert_file, "key": identity.key_file}
    async with store, AsyncStoreClient(list(store.address.values()), **files, timeout_s=90) as client:
        watch = await client.watch(prefix="key/")
        async with asyncio.TaskGroup() as group:
            for writer in range(3):
                group.create_task(write(client, writer))
            for name, environment in (("s0", {}), ("s1", {}), ("s2", {}), ("s1", old_release)):
                await wait_for_writes()
                await store.end(name, signal.SIGKILL)
                await wait_for_writes()
                if name == "s0" or environment:  # It must catch up by a snapshot of the other release.
                    await outrun_kept_log(client, [tmp_path / f"{each}.log" for each in store.names if each != name])
                store.environment = environment
                await store.start(name)
                await until(partial(has_applied, name, max(revisions.values())))
            await wait_for_writes()
            is_upgraded = True
        stored = await client.range(prefix="key/")
        assert {kv.key: kv.mod_revision for kv in stored} == revisions
        assert {kv.version for kv in stored} == {1}
        assert [(await anext(watch)).kv.mod_revision for _ in revisions] == sorted(revisions.values())
        assert all("installing a snapshot" in (tmp_path / f"{name}.log").read_text() for name in ("s0", "s1"))
        await store.settled()
        hashes = [
            await store.call(name, "Maintenance/HashKV", rpc.HashKVRequest(), rpc.HashKVResponse)
            for name in store.names
        ]
        assert len({response.hash for response in hashes}) == 1


@scenario
async def test_store_that_an_earlier_release_has_forced_opens_whole(tmp_path: Path) -> None:
    store = Replicas(tmp_path, count=1)
    store.environment = environment_of("0.9.0", tmp_path)
    starts = ((store.environment, True), ({}, False), ({}, True), (environment_of("0.10.0", tmp_path), False))
    revisions = {}
    async with store:
        for environment, is_forced in starts:
            key = f"key-{len(revisions)}".encode()
            await until(lambda: store.status("s0"))
            revisions[key] = (
                await store.call("s0", "KV/Put", rpc.PutRequest(key=key), rpc.PutResponse)
            ).header.revision
            store.environment = environment
            store.flags = {"force-new-cluster": is_forced}
            await store.restart("s0")
            response = await store.call("s0", "KV/Range", rpc.RangeRequest(key=b"k", range_end=b"l"), rpc.RangeResponse)
            assert {kv.key: kv.mod_revision for kv in response.kvs} == revisions
    assert response.header.revision > 2 * LEAP
