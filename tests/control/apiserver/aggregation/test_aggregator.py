"""API aggregation over real TLS: an extension server behind a Service answers a group and version of its own."""

import json

import aiohttp
import pytest
from yarl import URL

from minik8s.api.errors import StatusError
from minik8s.api.request import Request
from tests.control.apiserver.aggregation.scene import Scene, condition_of
from tests.control.apiserver.extensions.samples import call
from tests.control.apiserver.harness import ADMIN, scenario


@scenario
async def test_apiservice_requests_are_proxied_to_the_extension_server(tmp_path):
    scene = Scene(tmp_path)
    async with scene.playing() as server, scene.session(server) as session:
        async with session.get("/apis/fruit.example.org/v1/fruits") as answer:
            assert (answer.status, await answer.text()) == (404, "404 page not found\n")
        await scene.register(server)
        assert (await condition_of(server, "v1.fruit.example.org", "True"))["reason"] == "Passed"
        headers = {"X-Remote-User": "root", "X-Remote-Group": "system:masters", "Authorization": "", "X-Mine": "1"}
        del headers["Authorization"]
        path = "/apis/fruit.example.org/v1/namespaces/a/fruits/apple?pretty=1&a=b"
        async with session.post(path, headers=headers, data=b'{"a":1}') as answer:
            assert (answer.status, answer.headers["X-Fruit"]) == (200, "yes")
            assert (await answer.json())["metadata"]["name"] == "apple"
        method, target, seen, names, body = scene.extension.passed_on[-1]
        assert (method, target, body) == ("POST", path, b'{"a":1}')
        assert names == ["front-proxy-client"], "it knows us by the front proxy's certificate"
        assert (seen["X-Remote-User"], seen["X-Mine"], seen["Host"]) == ("kubernetes-admin", "1", "fruit.shop.svc")
        async with session.post(path, data=b"{}", skip_auto_headers=["Content-Type"]) as answer:
            assert "Content-Type" not in scene.extension.passed_on[-1][2], "what the client leaves open stays open"
        asked = len(scene.extension.passed_on)
        # Clients of the gRPC face and in process can read it, too.
        place = ("fruit.example.org", "v1", "fruits")
        # What they may is decided by verb, namespace and name: nothing else must be asked for.
        for verb, name in (
            ("get", ""),
            ("list", "apple"),
            ("get", "../../b/fruits/apple"),
            ("get", ".."),
            ("delete", ""),
        ):
            with pytest.raises(StatusError, match="fruits named"):
                await call(server.api.as_user(ADMIN), verb, place, namespace="a", name=name)
        for ambiguous in (
            Request("list", *place, query={"watch": "true"}),
            Request("list", *place, subresource="apple"),
            Request("get", *place[:2], "watch", name="fruits"),
            Request("get", *place[:2], "namespaces", name="a", subresource="fruits"),
        ):
            with pytest.raises(StatusError, match="named"):
                await server.api.as_user(ADMIN).call(ambiguous)
        assert len(scene.extension.passed_on) == asked
        read = await call(server.api.as_user(ADMIN), "get", place, namespace="a", name="apple", query={"a": "b c"})
        assert read["metadata"]["name"] == "apple"
        _, target, seen, _, _ = scene.extension.passed_on[-1]
        assert target == "/apis/fruit.example.org/v1/namespaces/a/fruits/apple?a=b+c"
        assert seen["X-Remote-User"] == ADMIN.name
        await call(server.api.as_user(ADMIN), "delete", place, namespace="a", name="apple", document={"a": 1})
        method, _, seen, _, body = scene.extension.passed_on[-1]
        assert (method, seen["Content-Type"], json.loads(body)) == ("DELETE", "application/json", {"a": 1})
        fruits = "/apis/fruit.example.org/v1/fruits"
        # Go ignores a parameter with a semicolon. The list of one object would then be that of all.
        async with session.get(URL(f"{fruits}?fieldSelector=metadata.name=apple,a!=;%zz", encoded=True)):
            target = scene.extension.passed_on[-1][1]
        assert target == f"{fruits}?fieldSelector=metadata.name%3Dapple%2Ca%21%3D%3B%25zz"
        asked += 3
        sly = URL("/apis/fruit.example.org/v1/%2e%2e/secret", encoded=True)
        async with session.get(sly) as answer:
            assert (answer.status, len(scene.extension.passed_on)) == (400, asked)
        async with session.get("/apis/fruit.example.org/v1/moved", allow_redirects=False) as answer:
            assert answer.status == 502
            assert "attempted to redirect" in await answer.text()
        async with session.get("/apis") as answer:
            assert "fruit.example.org" in [group["name"] for group in (await answer.json())["groups"]]
        accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
        async with session.get("/apis", headers={"Accept": accept}) as answer:
            groups = {item["metadata"]["name"]: item for item in (await answer.json())["items"]}
        (version,) = groups["fruit.example.org"]["versions"]
        assert (version["freshness"], version["resources"][0]["resource"]) == ("Current", "fruits")
        assert version["resources"][0]["subresources"][0]["subresource"] == "status"


@scenario
async def test_a_websocket_reaches_the_server_behind_the_service(tmp_path):
    scene = Scene(tmp_path)
    async with scene.playing() as server, scene.session(server) as session:
        await scene.register(server)
        await condition_of(server, "v1.fruit.example.org", "True")
        path = "/apis/fruit.example.org/v1/fruits"
        async with session.ws_connect(f"{path}/watched?a=b", protocols=["chat"]) as socket:
            await socket.send_str("hello")
            assert (socket.protocol, await socket.receive_str()) == ("chat", "HELLO")
            assert (server._lifecycle.long_running, server._lifecycle.in_flight.total_in_flight) == (1, 0)
        _, target, seen, names, _ = scene.extension.passed_on[-1]
        assert (target, names) == (f"{path}/watched?a=b", ["front-proxy-client"])
        assert (seen["X-Remote-User"], seen["Host"]) == ("kubernetes-admin", "fruit.shop.svc")
        with pytest.raises(aiohttp.WSServerHandshakeError) as caught:
            await session.ws_connect(f"{path}/moved")
        assert caught.value.status == 502
