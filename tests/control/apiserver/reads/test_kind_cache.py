"""Watches and lists over the cache: what is seen, in which order, and what happens when history or queues end."""

import json

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.core import CoreConfig
from minik8s.control.apiserver.reads.kind_cache import KindCache
from minik8s.control.apiserver.reads.watch_cache import WatchCacheConfig
from minik8s.control.apiserver.reads.watchers import CachedObject
from minik8s.control.apiserver.resources.pod import PODS
from tests.control.apiserver.harness import local_api, scenario
from tests.control.apiserver.reads.clients import Client, take


def cached_pod(name, node, namespace="default"):
    return CachedObject(namespace, name, {}, {"spec.nodeName": node}, b"", 1)


def test_watch_cache_selects_pods_by_node_name_and_name():
    pods = KindCache(PODS, 10)
    for revision, (name, node) in enumerate([("b", ""), ("b", "n1"), ("a", "n1"), ("c", "n2"), ("d", "n1")], 1):
        pods.apply_change(f"default/{name}", cached_pod(name, node), revision)
    pods.apply_change("default/d", None, 6)
    pods.put("other/a", cached_pod("a", "n2", "other"))
    assert [pod.name for pod in pods.select("", ("spec.nodeName", "n1"))] == ["a", "b"]
    assert [pod.namespace for pod in pods.select("", ("spec.nodeName", "n2"))] == ["default", "other"]
    assert [pod.namespace for pod in pods.select("other", ("metadata.name", "a"))] == ["other"]
    assert [pods.count(namespace) for namespace in ("", "default", "other", "none")] == [4, 3, 1, 0]


def test_history_for_one_name_has_all_changes_of_that_object():
    pods = KindCache(PODS, 10)
    for revision, name in enumerate("abab", 1):
        pods.apply_change(f"default/{name}", cached_pod(name, ""), revision)
    pods.apply_change("default/a", None, 5)
    assert [change.revision for change in pods.changes_since(0, ("metadata.name", "a"))] == [1, 3, 5]


def test_watch_cache_history_grows_and_shrinks_with_the_number_of_objects():
    pods = KindCache(PODS, 10)
    for revision in range(1, 101):
        pods.apply_change(f"default/{revision}", cached_pod(str(revision), ""), revision)
    assert (len(pods.changes_since(75)), pods.oldest) == (25, 75)
    for revision in range(101, 201):
        pods.apply_change(f"default/{revision - 100}", None, revision)
    assert len(pods.history) == 10


@scenario
async def test_a_watch_sees_every_change_once_and_in_order():
    async with local_api() as api:
        client = Client(api)
        start = await client.revision()
        live = await client.watch(resourceVersion=start)
        await client.create("a")
        await client.label("a", x="1")
        await client.call("delete", "a")
        expected = [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a")]
        seen = await take(live, 3)
        assert [event[:2] for event in seen] == expected
        assert [event[2] for event in seen] == [int(start) + 1, int(start) + 2, int(start) + 3]
        resumed = await take(await client.watch(resourceVersion=str(seen[0][2])), 2)
        assert resumed == seen[1:]


@scenario
async def test_deleted_event_has_the_last_object_state_and_the_resource_version_of_the_delete():
    async with local_api() as api:
        client = Client(api)
        created = await client.create("a", x="1")
        stream = await client.watch(resourceVersion=created["metadata"]["resourceVersion"])
        await client.call("delete", "a")
        async for event in stream:
            document = json.loads(event.object)
            break
        assert document["metadata"]["labels"] == {"x": "1"}
        assert document["metadata"]["resourceVersion"] == str(event.revision)
        assert event.revision > int(created["metadata"]["resourceVersion"])


@pytest.mark.parametrize("query", [{}, {"resourceVersion": "0"}], ids=["no revision", "any revision"])
@scenario
async def test_watch_without_a_revision_starts_with_existing_objects(query):
    async with local_api() as api:
        client = Client(api)
        await client.create("b")
        await client.create("a")
        await client.revision()
        stream = await client.watch(**query)
        await client.create("c")
        assert [event[:2] for event in await take(stream, 3)] == [("ADDED", "a"), ("ADDED", "b"), ("ADDED", "c")]


@scenario
async def test_watch_list_ends_its_initial_events_with_an_annotated_bookmark():
    async with local_api() as api:
        client = Client(api)
        await client.create("a")
        stream = await client.watch(
            sendInitialEvents="true", allowWatchBookmarks="true", resourceVersionMatch="NotOlderThan"
        )
        events = []
        async for event in stream:
            events.append((event.type, json.loads(event.object)["metadata"].get("annotations")))
            if event.type == "BOOKMARK":
                break
        assert events == [("ADDED", None), ("BOOKMARK", {"k8s.io/initial-events-end": "true"})]


@pytest.mark.parametrize(
    "query",
    [
        {"sendInitialEvents": "true"},
        {"sendInitialEvents": "false"},
        {"sendInitialEvents": "true", "resourceVersionMatch": "Exact"},
        {"resourceVersionMatch": "NotOlderThan"},
    ],
    ids=["without match", "without match, declined", "wrong match", "match alone"],
)
@scenario
async def test_watch_list_with_incomplete_options_is_rejected(query):
    async with local_api() as api:
        with pytest.raises(StatusError) as caught:
            await Client(api).watch(**query)
        assert caught.value.code == 422


@scenario
async def test_progress_request_sends_a_bookmark_with_the_newest_resource_version_of_any_kind():
    async with local_api() as api:
        client = Client(api)
        stream = await client.watch(resourceVersion=await client.revision())
        other = Request("create", "", "v1", "namespaces", body=b'{"metadata":{"name":"n"}}')
        newest = (await client.handler.call(other)).revision
        await stream.request_progress()
        assert await take(stream, 1) == [("BOOKMARK", None, newest)]


@scenario
async def test_a_watch_ends_after_its_timeout_with_a_bookmark():
    async with local_api() as api:
        client = Client(api)
        stream = await client.watch(resourceVersion=await client.revision(), allowWatchBookmarks="true")
        stream.end_after_timeout(0.01)
        assert [event.type async for event in stream] == ["BOOKMARK"]


@scenario
async def test_watch_accepts_a_huge_timeout_seconds():
    async with local_api() as api:
        stream = await Client(api).watch(timeoutSeconds="999999999999999999")
        await stream.close()


@scenario
async def test_periodic_bookmarks_are_sent_on_request():
    config = CoreConfig(watch_cache=WatchCacheConfig(bookmark_interval_s=0.02))
    async with local_api(config=config) as api:
        client = Client(api)
        revision = await client.revision()
        wants = await client.watch(resourceVersion=revision, allowWatchBookmarks="true")
        does_not = await client.watch(resourceVersion=revision)
        assert (await take(wants, 1))[0][0] == "BOOKMARK"
        await client.create("a")
        assert (await take(does_not, 1))[0][0] == "ADDED"
