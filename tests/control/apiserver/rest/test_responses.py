"""Answers over HTTP: their formats, and what they say of deprecated versions."""

import pytest
import yaml

from tests.control.apiserver.harness import scenario
from tests.control.apiserver.serving import MAPS

pytestmark = pytest.mark.slow


@scenario
async def test_responses_can_be_yaml_and_accepting_only_protobuf_returns_406(world):
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        answer = await session.get("/api/v1/namespaces/default", headers={"Accept": "application/yaml"})
        assert answer.headers["Content-Type"] == "application/yaml"
        assert yaml.safe_load(await answer.text())["metadata"]["name"] == "default"
        missing = await session.get("/api/v1/namespaces/x", headers={"Accept": "application/yaml"})
        assert (missing.status, yaml.safe_load(await missing.text())["reason"]) == (404, "NotFound")
        protobuf = "application/vnd.kubernetes.protobuf"
        both = await session.get("/api/v1/namespaces/default", headers={"Accept": f"{protobuf},application/json"})
        assert both.headers["Content-Type"] == "application/json"
        alone = await session.get("/api/v1/namespaces/default", headers={"Accept": protobuf})
        assert (alone.status, (await alone.json())["reason"]) == (406, "NotAcceptable")
        watch = await session.get(MAPS, params={"watch": "1"}, headers={"Accept": "application/yaml"})
        assert watch.status == 406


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
