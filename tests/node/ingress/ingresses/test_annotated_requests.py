"""The effect of annotations on requests: source ranges, redirects, CORS, and the headers that backends get."""

import json

import pytest
from multidict import CIMultiDict

from minik8s.node.ingress.http.exchange import ClientConnection, ClientRequest, ProxyResponse
from minik8s.node.ingress.ingresses.proxy import ReverseProxy
from minik8s.node.ingress.ingresses.routing_table import build_routing_table
from minik8s.node.ingress.reverse_proxy.upstream import UpstreamClient
from tests.control.apiserver.harness import scenario
from tests.node.ingress.factories import NGINX, backends, ingress
from tests.node.ingress.programs import program, proxying, say

NO_ENDPOINTS = 503
"""The status of a request that `respond` would have forwarded."""


async def respond(
    annotations: dict[str, str], target: str = "/app", method: str = "GET", **headers: str
) -> ProxyResponse:
    """The response to a client at 10.1.2.3, for an Ingress with the path /app and a Service that does not exist."""
    named = {NGINX + name: value for name, value in annotations.items()}
    table = build_routing_table([ingress(("h", "/app", "web"), annotations=named)], backends())
    proxy = ReverseProxy(lambda: table, UpstreamClient(), https_port=443)
    connection = ClientConnection("10.1.2.3", 81)
    return await proxy.serve(ClientRequest(method, target, CIMultiDict(Host="h:81", **headers), connection))


@pytest.mark.parametrize(
    ("annotations", "status"),
    [
        ({"allowlist-source-range": "192.0.2.0/24, 10.1.0.1/16"}, NO_ENDPOINTS),
        ({"allowlist-source-range": "10.1.2.4,fd00::/8"}, 403),
        ({"whitelist-source-range": "10.2.0.0/16"}, 403),
        ({"allowlist-source-range": "10.1.2.3", "whitelist-source-range": "10.2.0.0/16"}, NO_ENDPOINTS),
        ({"denylist-source-range": "10.2.0.0/16"}, NO_ENDPOINTS),
        ({"denylist-source-range": "10.1.2.3", "allowlist-source-range": "10.0.0.0/8"}, 403),
    ],
)
@scenario
async def test_source_range_annotations_reject_disallowed_clients_with_403(annotations: dict[str, str], status: int):
    assert (await respond(annotations, **{"X-Forwarded-For": "10.2.0.1"})).status == status


@pytest.mark.parametrize(
    ("annotations", "target", "expected"),
    [
        ({"permanent-redirect": "https://b/c"}, "/app/x", (301, "https://b/c")),
        (
            {"permanent-redirect": "https://b$request_uri", "permanent-redirect-code": "308"},
            "/app?q",
            (308, "https://b/app?q"),
        ),
        ({"permanent-redirect": "https://b", "temporal-redirect": "https://c"}, "/app", (302, "https://c")),
        ({"temporal-redirect": "https://c", "temporal-redirect-code": "307"}, "/app", (307, "https://c")),
        ({"permanent-redirect": "https://b"}, "/other", (404, None)),
        ({"rewrite-target": "https://b/c"}, "/app?q", (302, "https://b/c?q")),
        ({"app-root": "/app"}, "/", (302, "http://h:81/app")),
        ({"app-root": "/app"}, "/app", (NO_ENDPOINTS, None)),
    ],
)
@scenario
async def test_redirect_annotations_set_the_status_and_location(
    annotations: dict[str, str], target: str, expected: tuple[int, str | None]
):
    response = await respond(annotations, target)
    assert (response.status, response.headers.get("Location")) == expected


@pytest.mark.parametrize(
    ("allowed", "origin", "expected"),
    [
        ("*", "https://a", "*"),
        ("https://a, https://B:8443", "https://b:8443", "https://b:8443"),
        ("https://a", "https://a.example", None),
        ("https://*.example", "https://a.example", "https://a.example"),
        ("https://*.example", "https://a.b.example", None),
        ("https://*.example", "http://a.example", None),
        ("no origin,", "", None),
    ],
)
@scenario
async def test_cors_allows_the_listed_origins(allowed: str, origin: str, expected: str | None):
    annotations = {"enable-cors": "true", "cors-allow-origin": allowed}
    for method, status in (("GET", NO_ENDPOINTS), ("OPTIONS", 204 if expected else NO_ENDPOINTS)):
        response = await respond(annotations, method=method, Origin=origin)
        assert (response.status, response.headers.get("Access-Control-Allow-Origin")) == (status, expected)


@scenario
async def test_cors_headers_have_the_values_of_the_annotations():
    annotations = {
        "cors-allow-methods": "GET, PUT",
        "cors-allow-headers": "X-A",
        "cors-expose-headers": "X-B",
        "cors-allow-credentials": "false",
        "cors-max-age": "5",
    }
    assert (await respond(annotations, method="OPTIONS")).status == NO_ENDPOINTS
    assert dict((await respond(annotations | {"enable-cors": "true"}, method="OPTIONS")).headers) == {
        "Access-Control-Allow-Origin": "*",
        "Access-Control-Allow-Methods": "GET, PUT",
        "Access-Control-Allow-Headers": "X-A",
        "Access-Control-Expose-Headers": "X-B",
        "Access-Control-Max-Age": "5",
    }


@scenario
async def test_upstream_vhost_and_prefix_reach_the_backend_and_a_bad_source_range_gives_503():
    annotations = {NGINX + "upstream-vhost": "inner:82", NGINX + "x-forwarded-prefix": "/shop"}
    ingresses = (
        ingress(("h", "/", "web"), annotations=annotations | {NGINX + "allowlist-source-range": "127.0.0.0/8"}),
        ingress(("h", "/closed", "web"), name="closed", annotations={NGINX + "denylist-source-range": "10.0.0.0/33"}),
    )
    request = b"GET %s HTTP/1.1\r\nHost: h\r\nX-Forwarded-Prefix: /other\r\nConnection: close\r\n\r\n"
    async with program("a") as a, proxying(*ingresses, web=[a]) as port:
        headers = dict(json.loads((await say(port, request % b"/"))[1])["headers"])
        assert (await say(port, request % b"/closed"))[0] == 503
    assert (headers["host"], headers["x-forwarded-host"], headers["x-forwarded-prefix"]) == ("inner:82", "h", "/shop")
