"""Which revision answers a list, in which pages."""

import base64
import sys

import pytest

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from minik8s.control.apiserver.resources import STORED
from tests.control.apiserver.harness import local_api, local_core, scenario
from tests.control.apiserver.reads.clients import LIST_NAMES, Client


@scenario
async def test_all_pages_of_a_paginated_list_have_the_same_resource_version():
    async with local_api() as api:
        client = Client(api)
        for name in LIST_NAMES:
            await client.create(name, odd=str(LIST_NAMES.index(name) % 2))
        page = await client.call("list", limit="2")
        revision, seen, remaining = page["metadata"]["resourceVersion"], [], []
        await client.create("c2")
        while True:
            seen += [item["metadata"]["name"] for item in page["items"]]
            remaining.append(page["metadata"].get("remainingItemCount"))
            assert page["metadata"]["resourceVersion"] == revision
            if not (token := page["metadata"].get("continue")):
                break
            page = await client.call("list", limit="2", **{"continue": token})
        assert (seen, remaining) == (LIST_NAMES, [3, 1, None])


@scenario
async def test_paginated_list_with_a_label_selector_returns_only_matching_objects():
    async with local_api() as api:
        client = Client(api)
        for name in LIST_NAMES:
            await client.create(name, odd=str(LIST_NAMES.index(name) % 2))
        first = await client.call("list", limit="2", labelSelector="odd=0")
        token = first["metadata"]["continue"]
        second = await client.call("list", limit="2", labelSelector="odd=0", **{"continue": token})
        names = [item["metadata"]["name"] for item in first["items"] + second["items"]]
        assert names == ["a", "c", "e"]
        assert "remainingItemCount" not in first["metadata"]
        assert "continue" not in second["metadata"]


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ({"continue": "%%%"}, 400),
        ({"continue": base64.urlsafe_b64encode(b"{}").decode()}, 400),
        ({"resourceVersion": "x"}, 400),
        ({"limit": "many"}, 400),
        ({"labelSelector": "a in"}, 400),
        ({"fieldSelector": "spec.nope=1"}, 400),
        ({"resourceVersionMatch": "Exact"}, 422),
        ({"resourceVersionMatch": "Roughly", "resourceVersion": "1"}, 422),
    ],
)
@scenario
async def test_invalid_list_request_is_rejected(query, code):
    async with local_api() as api:
        with pytest.raises(StatusError) as caught:
            await Client(api).call("list", **query)
        assert caught.value.code == code


@scenario
async def test_clients_that_list_at_the_same_revision_share_one_response():
    async with local_core() as core:
        reader, request = core.api.reader, Request("list", "", "v1", "configmaps", "a", query={"resourceVersion": "0"})
        resource = next(each for each in STORED if each.plural == "configmaps")
        first = await reader.list(resource, request)
        assert (await reader.list(resource, request)).body is first.body
        await Client(core.api).create("a")
        await core.cache.wait_for_revision(await core.registry.current_revision(), 5)
        assert (await reader.list(resource, request)).revision > first.revision


@scenario
async def test_a_shared_list_is_freed_when_the_next_one_replaces_it():
    async with local_core() as core:
        reader, request = core.api.reader, Request("list", "", "v1", "configmaps", "a", query={"resourceVersion": "0"})
        resource = next(each for each in STORED if each.plural == "configmaps")
        body = (await reader.list(resource, request)).body
        is_held = sys.getrefcount(body)
        await Client(core.api).create("a")
        await core.cache.wait_for_revision(await core.registry.current_revision(), 5)
        await reader.list(resource, request)
        assert sys.getrefcount(body) == is_held - 1
