"""Requests passed on to pods, services and kubelets: who is reached, what is passed, and where nothing may lead."""

import asyncio

import pytest
from aiohttp import web
from yarl import URL

from minik8s.api.errors import StatusError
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
