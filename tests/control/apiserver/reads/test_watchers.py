"""What each watcher selects, and what becomes of a slow one."""

import json

from msgspec.structs import replace

from minik8s.control.apiserver.reads import watchers
from tests.control.apiserver.harness import local_api, scenario
from tests.control.apiserver.reads.clients import Client, take


@scenario
async def test_watch_sends_added_or_deleted_when_an_object_starts_or_stops_matching_its_selector():
    async with local_api() as api:
        client = Client(api)
        stream = await client.watch(resourceVersion=await client.revision(), labelSelector="x=1")
        await client.create("a")
        await client.label("a", x="1")
        await client.label("a", y="2")
        await client.label("a", x="2")
        await client.call("delete", "a")
        await client.create("b", x="1")
        seen = await take(stream, 4)
        assert [event[:2] for event in seen] == [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a"), ("ADDED", "b")]


@scenario
async def test_a_watcher_that_is_too_slow_is_ended_and_can_resume(monkeypatch):
    monkeypatch.setattr(watchers, "QUEUE_CHANGES", 3)
    async with local_api() as api:
        client = Client(api)
        stream = await client.watch(resourceVersion=await client.revision())
        for number in range(6):
            await client.create(f"c{number}")
        await client.revision()
        seen = [json.loads(event.object)["metadata"]["name"] async for event in stream]
        assert seen == ["c0", "c1", "c2"]
        last = (await client.call("get", "c2"))["metadata"]["resourceVersion"]
        resumed = await client.watch(resourceVersion=last)
        assert [event[1] for event in await take(resumed, 3)] == ["c3", "c4", "c5"]


@scenario
async def test_watchers_are_indexed_by_name_and_namespace():
    async with local_api() as api:
        client = Client(api)
        revision = await client.revision()
        named = await client.watch(resourceVersion=revision, fieldSelector="metadata.name=b")
        elsewhere = await client.handler.watch(
            replace(client.request("watch", resourceVersion=revision), namespace="kube-system")
        )
        everywhere = await client.handler.watch(
            replace(client.request("watch", resourceVersion=revision), namespace="")
        )
        await client.create("a")
        await client.create("b")
        assert [event[1] for event in await take(named, 1)] == ["b"]
        assert [event[1] for event in await take(everywhere, 2)] == ["a", "b"]
        await elsewhere.request_progress()
        assert [event[0] for event in await take(elsewhere, 1)] == ["BOOKMARK"]
