"""Logs stream from the pod's kubelet."""

import asyncio

import pytest
from aiohttp import web
from msgspec.structs import replace

from minik8s.api.errors import StatusError
from minik8s.api.query import QueryOptions, RequestQuery
from minik8s.control.apiserver.rest.logs import validate_log_options
from tests.control.apiserver.harness import scenario
from tests.control.apiserver.serving import kubelet, pod_on_node

pytestmark = pytest.mark.long


@scenario
async def test_logs_stream_from_the_pods_kubelet(world):
    asked = []

    async def logs(request: web.Request) -> web.StreamResponse:
        asked.append((request.path_qs, request.get_extra_info("peercert")["subject"][0][0][1]))
        answer = web.StreamResponse()
        await answer.prepare(request)
        await answer.write(b"one\n")
        await asyncio.sleep(0.05)
        await answer.write(b"two\n")
        return answer

    async with world.serving_api() as server, world.session(server, world.admin) as session:
        async with kubelet(world, logs) as port:
            await pod_on_node(session, port)
            query = {"follow": "true", "tailLines": "5", "ignored": "x"}
            answer = await session.get("/api/v1/namespaces/default/pods/p/log", params=query)
            assert (answer.status, answer.headers["Content-Type"]) == (200, "text/plain")
            assert await answer.text() == "one\ntwo\n"
            assert asked == [("/containerLogs/default/p/c?follow=true&tailLines=5", "kubernetes-admin")]
            wrong = await session.get("/api/v1/namespaces/default/pods/p/log", params={"container": "x"})
            assert (await wrong.json())["message"] == "container x is not valid for pod p"
        gone = await session.get("/api/v1/namespaces/default/pods/p/log")
        assert (gone.status, 'Get "https://127.0.0.1' in (await gone.json())["message"]) == (500, True)


@scenario
async def test_reader_of_a_log_can_do_without_the_verification_of_the_kubelet(world):
    async def logs(request: web.Request) -> web.Response:
        return web.Response(text="one")

    world.kubelet = replace(world.foreign, ca_file=world.admin.ca_file)
    async with (
        world.serving_api() as server,
        world.session(server, world.admin) as session,
        kubelet(world, logs) as port,
    ):
        await pod_on_node(session, port)
        path = "/api/v1/namespaces/default/pods/p/log"
        assert await (await session.get(path, params={"insecureSkipTLSVerifyBackend": "true"})).text() == "one"
        assert "x509: certificate signed by unknown authority" in await (await session.get(path)).text()


def test_smallest_valid_log_options_are_accepted():
    validate_log_options("a", QueryOptions(tailLines=0, limitBytes=1, sinceSeconds=1))


@pytest.mark.parametrize(
    ("query", "code", "text"),
    [
        ({"tailLines": "x"}, 400, 'strconv.ParseInt: parsing "x": invalid syntax'),
        ({"tailLines": "-1"}, 422, "tailLines: Invalid value: -1: must be greater than or equal to 0"),
        ({"limitBytes": "0"}, 422, "limitBytes: Invalid value: 0: must be greater than 0"),
        (
            {"sinceSeconds": "1", "sinceTime": "2020-01-02T03:04:05Z"},
            422,
            "at most one of `sinceTime` or `sinceSeconds`",
        ),
    ],
)
def test_invalid_log_options_are_rejected(query, code, text):
    with pytest.raises(StatusError) as refused:
        validate_log_options("a", RequestQuery(query.items()).options)
    assert refused.value.code == code
    assert text in refused.value.message
