"""Pages of the first list, the history of a kind and the queue of a watch are limited by their bytes."""

import asyncio

import pytest

from minik8s.control.apiserver.reads import watchers
from minik8s.control.apiserver.reads.kind_cache import KindCache
from minik8s.control.apiserver.reads.watchers import CachedObject, Watcher, WatchSelection
from minik8s.control.apiserver.resources.configmap import CONFIGMAPS
from minik8s.wire.etcd import rpc_pb2 as rpc
from tests.control.apiserver.harness import local_core, local_store, scenario

MIB = 1024 * 1024


def entry(revision, size_bytes, name="a"):
    return CachedObject("default", name, {}, {}, bytes(size_bytes), revision)


def open_watch(kind):
    return Watcher(
        kind.watchers,
        WatchSelection(),
        after=0,
        backlog=iter(()),
        wants_bookmarks=False,
        kind="ConfigMap",
        api_version="v1",
        newest=None,
    )


def test_history_of_a_large_object_is_short():
    kind = KindCache(CONFIGMAPS, 2048)
    for revision in range(1, 101):
        kind.apply_change("default/a", entry(revision, MIB), revision)
    assert [change.revision for change in kind.changes_since(kind.oldest)] == list(range(69, 101))


@scenario
async def test_watch_that_is_not_read_ends_after_few_large_events():
    kind = KindCache(CONFIGMAPS, 2048)
    watcher = open_watch(kind)
    for revision in range(1, 101):
        kind.apply_change("default/a", entry(revision, MIB), revision)
    watcher.end()
    assert [[event.revision for event in batch] async for batch in watcher.batches()] == [[n] for n in range(1, 33)]


@scenario
async def test_full_watch_ends_only_between_revisions():
    kind = KindCache(CONFIGMAPS, 2048)
    watcher = open_watch(kind)
    revisions = [*range(1, watchers.QUEUE_CHANGES + 1), watchers.QUEUE_CHANGES]
    for number, revision in enumerate([*revisions, watchers.QUEUE_CHANGES + 1]):
        kind.apply_change(f"default/{number}", entry(revision, 1, str(number)), revision)
    assert [event.revision async for event in watcher] == revisions


class NarrowLink:
    """A store whose responses do not arrive if they are larger than `bytes_max`."""

    def __init__(self, store, bytes_max):
        self._store = store
        self._bytes_max = bytes_max
        self.lost = 0

    async def range(self, request):
        response = await self._store.range(request)
        if response.ByteSize() > self._bytes_max:
            self.lost += 1
            await asyncio.Event().wait()
        return response

    def __getattr__(self, name):
        return getattr(self._store, name)


async def put_objects(store, plural, count, size_bytes):
    for number in range(count):
        value = b'{"metadata":{"name":"o%d","resourceVersion":"0"},"data":{"x":"%b"}}' % (number, b"x" * size_bytes)
        key = f"/registry/{plural}/default/o{number}".encode()
        await store.txn(rpc.TxnRequest(success=[{"request_put": {"key": key, "value": value}}]))


@scenario
async def test_large_objects_are_loaded_in_small_pages_also_after_many_small_ones():
    async with local_store() as store:
        await put_objects(store, "configmaps", 200, 1)
        await put_objects(store, "secrets", 100, MIB // 8)
        link = NarrowLink(store, 5 * MIB)
        async with asyncio.timeout(30), local_core(store=link) as core:
            counts = core.cache.object_counts()
            assert (counts["configmaps"], counts["secrets"], link.lost) == (200, 100, 0)


@pytest.mark.long
@scenario
async def test_page_that_does_not_arrive_is_read_in_smaller_parts():
    async with local_store() as store:
        await put_objects(store, "secrets", 20, MIB // 8)
        link = NarrowLink(store, 2 * MIB)
        async with asyncio.timeout(30), local_core(store=link) as core:
            assert (core.cache.object_counts()["secrets"], link.lost) == (20, 1)
