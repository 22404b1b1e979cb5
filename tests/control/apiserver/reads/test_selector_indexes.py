"""A list with a selector looks only at the objects that may match, and finds all of them."""

import random

from minik8s.control.apiserver.reads.kind_cache import KindCache
from minik8s.control.apiserver.reads.watchers import CachedObject
from minik8s.control.apiserver.resources.pod import PODS
from tests.control.apiserver.harness import local_api, scenario
from tests.control.apiserver.reads.clients import Client


def test_index_follows_changes_also_after_it_was_dropped():
    rng, pods = random.Random(1), KindCache(PODS, 10)
    for round_number in range(30):
        for _ in range(rng.choice([5, 500]) if round_number else 500):
            name, values = f"p{rng.randrange(200)}", {key: str(rng.randrange(9)) for key in rng.sample("abc", 2)}
            pod = CachedObject("default", name, values, {"a": values.get("b", "")}, b"", 1)
            pods.put(f"default/{name}", pod if rng.random() < 0.8 else None)
        for is_label in (True, False):
            expected = [
                pod for pod in pods.entries.values() if (pod.labels if is_label else pod.fields).get("a") == "1"
            ]
            assert list(pods.select("default", None, [(is_label, "a", "1")])) == expected


@scenario
async def test_list_with_an_index_applies_the_whole_selector():
    async with local_api() as api:
        client = Client(api)
        for number in range(70):
            await client.create(f"c{number:02}", group=str(number % 10), odd=str(number // 10 % 2))

        async def names(**query):
            return [item["metadata"]["name"] for item in (await client.call("list", **query))["items"]]

        assert await names(labelSelector="group=3,odd!=0") == ["c13", "c33", "c53"]
        assert await names(labelSelector="group in (3)", limit="2") == ["c03", "c13"]
        assert await names(labelSelector="group=none") == []


@scenario
async def test_long_list_finds_a_label_with_an_empty_value():
    async with local_api() as api:
        client = Client(api)
        for number in range(70):
            await client.create(f"c{number:02}", role="" if number == 7 else "worker")
        found = await client.call("list", labelSelector="role=")
        assert [item["metadata"]["name"] for item in found["items"]] == ["c07"]
