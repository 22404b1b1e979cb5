"""Answers over HTTP: their formats, and what they say of deprecated versions."""

import asyncio
import json

import pytest
import yaml

from minik8s.control.apiserver.bodies.protobuf import MAGIC, PROTOBUF, to_json
from tests.control.apiserver.extensions.samples import definition
from tests.control.apiserver.harness import scenario
from tests.control.apiserver.protobuf_encoder import field
from tests.control.apiserver.serving import MAPS

pytestmark = pytest.mark.long


@scenario
async def test_responses_can_be_yaml_and_clients_that_prefer_protobuf_get_json(world):
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        answer = await session.get("/api/v1/namespaces/default", headers={"Accept": "application/yaml"})
        assert answer.headers["Content-Type"] == "application/yaml"
        assert yaml.safe_load(await answer.text())["metadata"]["name"] == "default"
        missing = await session.get("/api/v1/namespaces/x", headers={"Accept": "application/yaml"})
        assert (missing.status, yaml.safe_load(await missing.text())["reason"]) == (404, "NotFound")
        protobuf = "application/vnd.kubernetes.protobuf"
        both = await session.get("/api/v1/namespaces/default", headers={"Accept": f"{protobuf},application/json"})
        assert both.headers["Content-Type"] == "application/json"
        watch = await session.get(MAPS, params={"watch": "1"}, headers={"Accept": "application/yaml"})
        assert watch.status == 406


@scenario
async def test_clients_that_accept_only_protobuf_get_objects_lists_errors_and_watches_in_it(world):
    only = {"Accept": PROTOBUF}
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        query = {"watch": "1", "fieldSelector": "metadata.name=a"}
        async with (
            session.get(MAPS, params=query, headers=only) as watch,
            session.ws_connect(MAPS, params=query, headers=only) as socket,
        ):
            data = {"long": "x" * 100_000}
            created = await session.post(MAPS, json={"metadata": {"name": "a"}, "data": data}, headers=only)
            body = await created.read()
            assert (created.status, created.content_type, json.loads(to_json(body))["data"]) == (201, PROTOBUF, data)
            event = field(1, b"ADDED") + field(2, field(1, body))
            assert watch.headers["Content-Type"] == f"{PROTOBUF};stream=watch"
            assert await watch.content.readexactly(4 + len(event)) == len(event).to_bytes(4) + event
            assert await socket.receive_bytes() == event
        for path, form, status, kind in (
            (MAPS, "", 200, b"ConfigMapList"),
            (MAPS, ";as=PartialObjectMetadataList;g=meta.k8s.io;v=v1", 200, b"PartialObjectMetadataList"),
            (f"{MAPS}/none", "", 404, b"Status"),
        ):
            response = await session.get(path, headers={"Accept": PROTOBUF + form})
            body = await response.read()
            assert (response.status, body[:4]) == (status, MAGIC)
            assert field(2, kind) in body[:60]


@scenario
async def test_of_custom_resources_only_the_metadata_comes_in_protobuf(world):
    gadgets = "/apis/example.com/v1/gadgets"
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        await session.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json=definition())
        async with asyncio.timeout(120):
            while True:
                if (await session.get(gadgets)).ok:
                    break
                await asyncio.sleep(0.02)
        for form, status in (("", 406), (";as=PartialObjectMetadataList;g=meta.k8s.io;v=v1", 200)):
            response = await session.get(gadgets, headers={"Accept": PROTOBUF + form})
            assert (response.status, response.content_type) == (status, PROTOBUF)


@scenario
async def test_json_ends_with_a_newline_and_table_requests_for_kinds_without_columns_get_406(world):
    reviews = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"
    review = {"spec": {"resourceAttributes": {"verb": "get", "resource": "pods"}}}
    table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        for path in (MAPS, f"{MAPS}/none", "/api/v1", "/apis"):
            assert (await (await session.get(path)).text()).endswith("}\n"), path
        assert (await (await session.get(MAPS, headers=table)).json())["kind"] == "Table"
        assert (await session.post(reviews, json=review, headers=table)).status == 406


@scenario
async def test_deprecated_api_adds_a_warning_to_every_response(world):
    path = "/api/v1/namespaces/default/endpoints"
    expected = '299 - "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"'
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        for answer in (
            await session.post(path, json={"metadata": {"name": "a"}}),
            await session.get(f"{path}/a"),
            await session.get(path),
            await session.get(path, params={"watch": "1", "timeoutSeconds": "1"}),
        ):
            assert (answer.ok, answer.headers.getall("Warning")) == (True, [expected])
        assert "Warning" not in (await session.get("/api/v1/namespaces/default/services")).headers


@pytest.mark.long
@scenario
async def test_discovery_is_yaml_for_a_client_that_asks_for_it(world):
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        response = await session.get("/apis/apps/v1", headers={"Accept": "application/yaml"})
        assert response.content_type == "application/yaml"
        assert "kind: APIResourceList" in await response.text()
