"""Requests passed on to pods, services and kubelets: who is reached, what is passed, and where nothing may lead."""

import asyncio
import json
import random
import socket
from types import SimpleNamespace

import pytest
from aiohttp import web
from yarl import URL

from minik8s.api.errors import StatusError, not_found
from minik8s.api.request import Request
from minik8s.control.apiserver.rest.proxy_backends import Backend, ProxyBackends, parse_target
from tests.control.apiserver.harness import scenario


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("web", ("http", "web", "")),
        ("web:80", ("http", "web", "80")),
        ("web:http", ("http", "web", "http")),
        ("https:web:", ("https", "web", "")),
        ("https:web:8443", ("https", "web", "8443")),
        (":web:80", ("http", "web", "80")),
    ],
)
def test_proxy_target_is_parsed_into_scheme_name_and_port(text, expected):
    target = parse_target(text, "pod")
    assert (target.scheme, target.name, target.port) == expected


@pytest.mark.parametrize("text", ["", ":80", "ftp:web:80", "a:b:c:d", "file::1"])
def test_invalid_proxy_target_name_returns_400(text):
    with pytest.raises(StatusError, match="invalid pod request") as caught:
        parse_target(text, "pod")
    assert caught.value.code == 400


@pytest.mark.parametrize(
    "address", ["", "localhost", "127.0.0.1", "::1", "169.254.169.254", "fe80::1", "224.0.0.1", "0.0.0.0"]
)
def test_proxy_rejects_loopback_link_local_and_multicast_addresses(address):
    proxies = ProxyBackends(None, allows_loopback=False, rng=None)
    with pytest.raises(StatusError, match="address not allowed"):
        proxies._require_allowed_address(address)
    assert proxies._require_allowed_address("10.1.2.3") == "10.1.2.3"


class Objects:
    """Answers reads of a node, of the pod and the Service `web`, and of an EndpointSlice with one endpoint."""

    def __init__(self, pod_ip: str = "10.1.0.2", address: str = "10.1.0.2", is_ready: bool = True, **reference: str):
        endpoint = {
            "addresses": [address],
            "conditions": {"ready": is_ready},
            "targetRef": {"namespace": "shop", "name": "web"} | reference,
        }
        self._documents = {
            ("nodes", "n"): {"status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.1"}]}},
            ("pods", "web"): {
                "spec": {"containers": [{"ports": [{"containerPort": 8080}]}]},
                "status": {"podIP": pod_ip, "podIPs": [{"ip": pod_ip}]},
            },
            ("services", "web"): {"spec": {"ports": [{"name": "http", "port": 80}]}},
            ("endpointslices", ""): {"items": [{"ports": [{"name": "http", "port": 8080}], "endpoints": [endpoint]}]},
        }

    async def call(self, request: Request) -> SimpleNamespace:
        if (request.resource, request.name) not in self._documents:
            raise not_found(request.resource, "", request.name)
        return SimpleNamespace(body=json.dumps(self._documents[request.resource, request.name]))


def backend_url(objects: Objects, target: str, *, allows_pods: bool = True, allows_loopback: bool = False) -> str:
    """Returns where a request for `RESOURCE/NAME/PATH` would go. Nothing is sent."""
    resource, name, path = target.split("/", 2)
    kubelets = SimpleNamespace(tls_context=lambda: None)
    proxies = ProxyBackends(kubelets, allows_loopback=allows_loopback, rng=random.Random(1), allows_pods=allows_pods)
    request = Request("get", "", "v1", resource, "shop", name)
    return str(asyncio.run(proxies.find_backend(objects, request, f"/{path}", "")).url)


@pytest.mark.parametrize(
    ("target", "url"),
    [
        ("pods/web/a", "http://10.1.0.2:8080/a"),
        ("pods/web:9000/a", "http://10.1.0.2:9000/a"),
        ("services/web:http/a", "http://10.1.0.2:8080/a"),
        ("services/web:80/a", "http://10.1.0.2:8080/a"),
        ("nodes/n/a", "https://10.0.0.1:10250/a"),
    ],
)
def test_proxy_leads_to_the_pod_or_kubelet_that_is_named(target, url):
    assert backend_url(Objects(), target) == url


def test_request_for_a_pod_is_not_sent_to_a_server_of_the_machine_on_all_addresses():
    with socket.create_server(("0.0.0.0", 0)) as server:
        target = f"pods/web:{server.getsockname()[1]}/"
        with pytest.raises(StatusError, match="of this machine"):
            backend_url(Objects(pod_ip="127.78.1.9"), target, allows_loopback=True)
    assert backend_url(Objects(pod_ip="127.78.1.9"), target, allows_loopback=True).startswith("http://127.78.1.9:")


@pytest.mark.parametrize(
    ("objects", "target", "message"),
    [
        pytest.param(Objects(), "pods/web/a/../b", "is not clean", id="a path that leaves its prefix"),
        pytest.param(Objects(), "nodes/n:22/", "only the port of the kubelet", id="another port of a node"),
        pytest.param(Objects(pod_ip="127.0.0.1"), "pods/web/", "not allowed", id="a pod at loopback"),
        pytest.param(Objects("127.0.0.1", "127.0.0.1"), "services/web:80/", "not allowed", id="its Service"),
        pytest.param(Objects(address="10.0.0.1"), "services/web:80/", "no endpoints", id="not the pod's address"),
        pytest.param(Objects(namespace="bank"), "services/web:80/", "no endpoints", id="another namespace"),
        pytest.param(Objects(name="gone"), "services/web:80/", "no endpoints", id="a missing pod"),
        pytest.param(Objects(is_ready=False), "services/web:80/", "no endpoints", id="an unready pod"),
    ],
)
def test_proxy_leads_nowhere_else(objects, target, message):
    with pytest.raises(StatusError, match=message):
        backend_url(objects, target)


@pytest.mark.parametrize("target", ["pods/web/", "services/web:80/"])
def test_proxy_to_pods_can_be_turned_off(target):
    with pytest.raises(StatusError, match="--proxy-to-pods=false"):
        backend_url(Objects(), target, allows_pods=False)


@scenario
async def test_many_long_responses_do_not_block_the_next_request():
    async def begin(request: web.Request) -> web.StreamResponse:
        answer = web.StreamResponse()
        await answer.prepare(request)
        await asyncio.sleep(60)
        return answer

    proxies = ProxyBackends(None, allows_loopback=True, rng=None)
    server = web.Server(begin)
    listener = await asyncio.get_running_loop().create_server(server, "127.0.0.1", 0)
    url = URL.build(scheme="http", host="127.0.0.1", port=listener.sockets[0].getsockname()[1])
    answers = [
        await proxies.send_request(Backend(url, None), method="GET", headers=(), body=None, client="")
        for _ in range(101)
    ]
    for answer in answers:
        answer.close()
    await proxies.close()
    listener.close()
    await server.shutdown(0.1)


@scenario
async def test_proxy_accepts_very_large_response_headers_from_a_pod():
    async def answer(request: web.Request) -> web.Response:
        return web.Response(headers={"Content-Security-Policy": "a" * 100_000})

    proxies = ProxyBackends(None, allows_loopback=True, rng=None)
    listener = await asyncio.get_running_loop().create_server(web.Server(answer), "127.0.0.1", 0)
    url = URL.build(scheme="http", host="127.0.0.1", port=listener.sockets[0].getsockname()[1])
    found = await proxies.send_request(Backend(url, None), method="GET", headers=(), body=None, client="")
    assert len(found.headers["Content-Security-Policy"]) == 100_000
    found.close()
    await proxies.close()
    listener.close()
