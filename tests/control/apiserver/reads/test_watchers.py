"""What each watcher selects, and what becomes of a slow one."""

import asyncio
import json
from functools import partial

from msgspec.structs import replace

from minik8s.control.apiserver.reads import watchers
from tests.control.apiserver.harness import local_api, scenario
from tests.control.apiserver.reads.clients import Client, take
from tests.helpers.waiting import until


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


@scenario
async def test_events_are_sent_directly_only_while_the_reader_has_none_to_send():
    async with local_api() as api:
        client = Client(api)
        watches = [await client.watch(resourceVersion=await client.revision()) for _ in range(70)]
        direct, may_continue = [[] for _ in watches], asyncio.Event()
        indirect = []

        def send(sent, events):
            names = [json.loads(event.object)["metadata"]["name"] for event in events]
            if "refused" in names:
                return False
            sent += names
            return True

        async def read(watch, sent):
            async for events in watch.batches():
                names = [json.loads(event.object)["metadata"]["name"] for event in events]
                indirect.extend(names)
                await may_continue.wait()
                sent += names

        for watch, sent in zip(watches, direct, strict=True):
            watch.send_directly(partial(send, sent))
        readers = [asyncio.create_task(read(*pair)) for pair in zip(watches, direct, strict=True)]
        await client.create("first")
        await until(lambda: all(direct))
        await client.create("refused")
        await until(lambda: len(indirect) == len(watches))
        await client.create("behind")
        await client.revision()
        may_continue.set()
        await until(lambda: all(len(sent) == 3 for sent in direct))
        for watch in watches:
            watch.end()
        await asyncio.gather(*readers)
        assert direct == [["first", "refused", "behind"]] * len(watches)
        assert set(indirect) == {"refused", "behind"}
