"""Watches and logs over WebSockets."""

import json

import pytest
from aiohttp import web

from tests.control.apiserver.harness import scenario
from tests.control.apiserver.serving import kubelet, pod_on_node

pytestmark = pytest.mark.long


@scenario
async def test_watches_and_logs_come_over_websockets_too(world):
    async def log(request: web.Request) -> web.Response:
        return web.Response(text="hello")

    async with (
        world.serving_api() as server,
        world.session(server, world.admin) as session,
        kubelet(world, log) as port,
    ):
        path = "/api/v1/namespaces/default/configmaps"
        async with session.ws_connect(f"{path}?watch=1") as socket:
            await session.post(path, json={"metadata": {"name": "a"}})
            event = json.loads(await socket.receive_str())
        assert (event["type"], event["object"]["metadata"]["name"]) == ("ADDED", "a")
        await pod_on_node(session, port)
        log_path = "/api/v1/namespaces/default/pods/p/log"
        async with session.ws_connect(log_path, protocols=["binary.k8s.io"]) as socket:
            assert (socket.protocol, await socket.receive_bytes()) == ("binary.k8s.io", b"hello")
        refused = await session.get(log_path, params={"tailLines": "-1", "limitBytes": "0"})
        assert (refused.status, len((await refused.json())["details"]["causes"])) == (422, 2)
