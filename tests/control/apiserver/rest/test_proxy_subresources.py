"""Pods, Services and kubelets answer through the server."""

import contextlib
import json

import aiohttp
import pytest
from aiohttp import web
from msgspec.structs import replace

from minik8s.control.apiserver.admission.enabled_plugins import AdmissionConfig
from minik8s.control.apiserver.core import CoreConfig
from minik8s.kit.crypto.tls import CertificateAuthority
from tests.control.apiserver.harness import scenario
from tests.control.apiserver.serving import World, kubelet

PODS = "/api/v1/namespaces/default/pods"
MERGE = {"Content-Type": "application/merge-patch+json"}


@pytest.fixture
def world(tmp_path):
    """An apiserver whose pods may have addresses of this machine."""
    world = World(tmp_path)
    admission = AdmissionConfig(allow_loopback_endpoints=True)
    world.config = replace(world.config, core=CoreConfig(admission=admission))
    return world


async def made(session, path, document):
    answer = await session.post(path, json=document)
    assert answer.status == 201, await answer.text()


@contextlib.asynccontextmanager
async def backend():
    """(port, what it was asked) of a program in the cluster."""
    asked = []

    async def answer(request: web.Request) -> web.StreamResponse:
        asked.append((request.method, request.path_qs, dict(request.headers), await request.text()))
        if request.path == "/talk":
            socket = web.WebSocketResponse(protocols=["chat"])
            await socket.prepare(request)
            async for message in socket:
                await socket.send_str(message.data.upper())
            return socket
        if request.path == "/half":
            half = web.StreamResponse()
            half.content_length = 1000
            await half.prepare(request)
            await half.write(b"half")
            request.transport.close()
            return half
        if request.path == "/away":
            return web.Response(status=302, headers={"Location": "http://127.0.0.1:1/"})
        if request.path == "/page":
            return web.Response(text='<a href="/page">', content_type="text/html")
        if request.path == "/home":
            return web.Response(status=302, headers={"Location": "/page"})
        return web.Response(text=f"hello {request.path}", status=201, headers={"X-Mine": "yes"})

    app = web.Application()
    app.router.add_route("*", "/{path:.*}", answer)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0).start()
    try:
        yield runner.addresses[0][1], asked
    finally:
        await runner.cleanup()


@pytest.mark.long
@scenario
async def test_pod_and_service_proxy_subresources_forward_authorized_requests(world):
    async with backend() as (port, asked), world.serving_api() as server:
        async with world.session(server, world.admin) as session:
            await made(session, "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
            container = {"name": "c", "image": "i", "ports": [{"containerPort": port}]}
            await made(session, PODS, {"metadata": {"name": "p"}, "spec": {"containers": [container]}})
            no_address = await session.get(f"{PODS}/p/proxy/")
            assert (no_address.status, (await no_address.json())["message"]) == (400, "address not allowed")
            status = {"status": {"podIP": "127.0.0.1", "podIPs": [{"ip": "127.0.0.1"}]}}
            await session.patch(f"{PODS}/p/status", data=json.dumps(status), headers=MERGE)
            for name in ("p", f"p:{port}", f"http:p:{port}"):
                answer = await session.get(f"{PODS}/{name}/proxy/a/b%20c?x=1&y=%2F")
                assert (answer.status, await answer.text()) == (201, "hello /a/b c")
                assert answer.headers["X-Mine"] == "yes"
            assert asked[-1][:2] == ("GET", "/a/b%20c?x=1&y=/")
            await session.get(f"{PODS}/p/proxy/query?q=up%7Bjob%3D%22a%22%7D%26%2B")
            assert asked[-1][1] == "/query?q=up%7Bjob%3D%22a%22%7D%26%2B"
            await session.post(f"{PODS}/p/proxy", data="body", headers={"X-Remote-User": "eve"})
            method, path, headers, body = asked[-1]
            assert (method, path, body) == ("POST", "/", "body")
            assert headers["X-Forwarded-For"] == "127.0.0.1"
            assert not {"Authorization", "X-Remote-User"} & set(headers)
            away = await session.get(f"{PODS}/p/proxy/away", allow_redirects=False)
            assert away.status == 302
            home = await session.get(f"{PODS}/p/proxy/home", allow_redirects=False)
            assert home.headers["Location"] == f"{PODS}/p/proxy/page"
            page = await session.get(f"{PODS}/p/proxy/page")
            assert await page.text() == f'<a href="{PODS}/p/proxy/page">'
            bare = await session.get(f"{PODS}/p/proxy?x=1", allow_redirects=False)
            assert (bare.status, bare.headers["Location"]) == (301, f"{PODS}/p/proxy/?x=1")
            await session.options(f"{PODS}/p/proxy/x", skip_auto_headers=["Content-Type"], data=b"x")
            assert asked[-1][0] == "OPTIONS"
            assert "Content-Type" not in asked[-1][2]
            with pytest.raises(aiohttp.ClientPayloadError):
                await (await session.get(f"{PODS}/p/proxy/half")).read()
            token = "base64url.bearer.authorization.k8s.io.c2VjcmV0"
            async with session.ws_connect(f"{PODS}/p/proxy/talk?to=me", protocols=["chat", token]) as socket:
                await socket.send_str("hello" * 50_000)
                assert (socket.protocol, await socket.receive_str()) == ("chat", "HELLO" * 50_000)
            _, path, headers, _ = asked[-1]
            assert (path, headers["Sec-WebSocket-Protocol"]) == ("/talk?to=me", "chat")
            with pytest.raises(aiohttp.WSServerHandshakeError) as caught:
                await session.ws_connect(f"{PODS}/p/proxy/no")
            assert caught.value.status == 201  # As the program answers who does not speak its language.

            await made(
                session,
                "/api/v1/namespaces/default/services",
                {"metadata": {"name": "s"}, "spec": {"ports": [{"name": "http", "port": 80, "targetPort": port}]}},
            )
            path = "/api/v1/namespaces/default/services/{}/proxy/x"
            nobody = await session.get(path.format("s"))
            assert (nobody.status, (await nobody.json())["message"]) == (503, 'no endpoints available for service "s"')
            slice_ = {
                "metadata": {"name": "s-1", "labels": {"kubernetes.io/service-name": "s"}},
                "addressType": "IPv4",
                "endpoints": [{"addresses": ["127.0.0.1"], "conditions": {"ready": True}}],
                "ports": [{"name": "http", "port": port}],
            }
            slices = "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices"
            await made(session, slices, slice_)
            await made(session, PODS, {"metadata": {"name": "elsewhere"}, "spec": {"containers": [container]}})
            for namespace, pod in (("default", "elsewhere"), ("default", "gone"), ("other", "p"), ("default", "p")):
                assert (await session.get(path.format("s"))).status == 503
                reference = {"kind": "Pod", "namespace": namespace, "name": pod}
                patch = {"endpoints": [{"addresses": ["127.0.0.1"], "targetRef": reference}]}
                assert (await session.patch(f"{slices}/s-1", data=json.dumps(patch), headers=MERGE)).status == 200
            for name in ("s", "s:80", "s:http"):
                assert await (await session.get(path.format(name))).text() == "hello /x"
            assert (await session.get(path.format("s:81"))).status == 503
        async with world.session(server, world.bob) as session:
            before = len(asked)
            assert (await session.get(f"{PODS}/p/proxy/a")).status == 403
            assert len(asked) == before


@pytest.mark.long
@scenario
async def test_node_proxy_forwards_only_to_the_kubelet_port(world):
    async def logs(request: web.Request) -> web.Response:
        return web.Response(text=request.get_extra_info("peercert")["subject"][0][0][1])

    async with (
        world.serving_api() as server,
        world.session(server, world.admin) as session,
        kubelet(world, logs) as port,
    ):
        await made(session, "/api/v1/nodes", {"metadata": {"name": "n1"}})
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
        }
        await session.patch("/api/v1/nodes/n1/status", data=json.dumps({"status": status}), headers=MERGE)
        answer = await session.get("/api/v1/nodes/n1/proxy/containerLogs/a/b/c")
        assert (answer.status, await answer.text()) == (200, "kubernetes-admin")
        assert (await session.get(f"/api/v1/nodes/n1:{port}/proxy/containerLogs/a/b/c")).status == 200
        assert (await session.get("/api/v1/nodes/n1:22/proxy/")).status == 400


@pytest.mark.long
@scenario
async def test_node_proxy_refuses_a_node_that_reports_the_address_of_an_api_server(world, tmp_path):
    CertificateAuthority(tmp_path).issue(
        "serving", user="kube-apiserver", hosts=["127.0.0.1", "kubernetes.default.svc"]
    )
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        status = {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": (await session.get("/livez")).url.port}},
        }
        await made(session, "/api/v1/nodes", {"metadata": {"name": "n1"}, "status": status})
        for headers in ({}, {"Connection": "Upgrade", "Upgrade": "websocket"}):
            answer = await session.get("/api/v1/nodes/n1/proxy/api/v1/nodes", headers=headers)
            assert answer.status == 503
            assert "address not allowed" in (await answer.json())["message"]


@pytest.mark.long
@scenario
async def test_warnings_of_admission_are_sent_with_an_error_and_with_an_upgrade(world):
    group = "/apis/admissionregistration.k8s.io/v1"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods/*"], "operations": ["CONNECT"]}
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": "false", "message": "hm"}]}
    binding = {"policyName": "p", "validationActions": ["Warn"]}
    async with world.serving_api() as server, world.session(server, world.admin) as session:
        await made(session, f"{group}/validatingadmissionpolicies", {"metadata": {"name": "p"}, "spec": policy})
        await made(session, f"{group}/validatingadmissionpolicybindings", {"metadata": {"name": "b"}, "spec": binding})
        await session.get(f"{group}/validatingadmissionpolicybindings")  # waits for the watch cache
        for subresource in ("proxy/", "exec?command=ls&stdout=true"):
            response = await session.get(f"{PODS}/missing/{subresource}")
            assert response.status == 404
            assert response.headers["Warning"].endswith(': hm"')
        async with backend() as (port, _):
            await made(session, "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
            await made(
                session, PODS, {"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}
            )
            await session.patch(f"{PODS}/p/status", json={"status": {"podIP": "127.0.0.1"}}, headers=MERGE)
            upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13"}
            upgrade["Sec-WebSocket-Key"] = "A" * 22 + "=="
            async with session.get(f"{PODS}/p:{port}/proxy/talk", headers=upgrade) as response:
                assert response.status == 101
                assert response.headers["Warning"].endswith(': hm"')
