"""nginx gives the same answers as the built-in proxy, for generated Ingresses and requests."""

import asyncio
import contextlib
import json
import random
import re
import ssl
from collections.abc import AsyncIterator
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import pytest

from minik8s.api.networking_v1 import Ingress
from minik8s.kit.crypto.tls import CertificateAuthority, server_context, unverified_context
from minik8s.node.ingress.ingresses.nginx_configuration import IngressPorts, render_ingresses, unsupported_features
from minik8s.node.ingress.ingresses.proxy import ReverseProxy
from minik8s.node.ingress.ingresses.routing_table import RoutingTable, build_routing_table
from minik8s.node.ingress.reverse_proxy.certificates import HostCertificates
from minik8s.node.ingress.reverse_proxy.nginx.process import NginxProcess
from minik8s.node.ingress.reverse_proxy.server import listen_on_ports
from minik8s.node.ingress.reverse_proxy.upstream import UpstreamClient
from tests.helpers.ports import free_port
from tests.helpers.scenario import scenario
from tests.helpers.thorough import seeds
from tests.node.ingress import peers
from tests.node.ingress.factories import NGINX as PREFIX
from tests.node.ingress.factories import backend, backends, ingress, services_with
from tests.node.ingress.nginx_program import NGINX, with_nginx
from tests.node.ingress.programs import IP, program, serve_on_ports

RULE_HOSTS = ["", "h", "web.example", "*.example", "*.b.example", "default"]
PATHS = ["/", "/", "/a", "/a/", "/a/b", "/A", "/a.b", '/a b"\\;{$', "/é"]
PATTERNS = ["/a(/|$)(.*)", "/(.*)", "/a/([^/]+)/?$", r"/v[0-9]+\.(x|y)", "/a|/b", "/", "/(?:a)?(b)"]
ANNOTATIONS = [
    *({"rewrite-target": target} for target in ("/", "/$1", "/new/$2/$9")),
    {"use-regex": "true"},
    {"ssl-redirect": "false"},
    {"force-ssl-redirect": "true"},
    {"proxy-body-size": "1k"},
    {"proxy-body-size": "999999999999999g", "proxy-read-timeout": "999999"},
    {"backend-protocol": "HTTPS"},
    {"allowlist-source-range": "127.0.0.0/8, fd00::/8"},
    {"whitelist-source-range": "192.0.2.0/24"},
    {"denylist-source-range": "0.0.0.0/0", "allowlist-source-range": "127.0.0.1"},
    {"denylist-source-range": "invalid"},
    {"permanent-redirect": 'https://b/";{$request_urix'},
    {"temporal-redirect": "https://c", "temporal-redirect-code": "307"},
    {"app-root": "/app"},
    {"upstream-vhost": "inner:82", "x-forwarded-prefix": "/shop;"},
    {"enable-cors": "true"},
    {"enable-cors": "true", "cors-allow-origin": "https://A, https://*.example,", "cors-expose-headers": "X-B"},
]
HOSTS = ["h", "H:81", "h.", "web.example", "a.example", "a.b.example", "b.example", "a.c.example", "default", "other"]
TARGETS = [
    *("/", "/?q", "/a", "/a/", "/ab", "/A", "/a/b", "/a/b/c?x=%2F&y", "/a.b", "/axb", "/b", "/V1.x/z", "//a", "/%61"),
    *("/x/../a/b", "/a%0A", "/a/caf%E9%20%3F%25+[x]", "/a%20b%22%5C;%7B$/c", "/%C3%A9", "/../a", "/a%00", "/a%2Fb"),
]
BODIES = [
    ("Content-Length: 3", b"abc"),
    ("Content-Length: 100000", bytes(100_000)),
    ("Transfer-Encoding: chunked", b"1\r\na\r\n2\r\nbc\r\n0\r\n\r\n"),
]
HEADERS = [
    *("Origin: https://a", "Origin: https://x.example", "Origin: https://x.y.example"),
    *("X-Forwarded-For: 192.0.2.1", "X_Real_IP: 192.0.2.1", "X_Under: 1", "Proxy: x", "X-Forwarded-Prefix: /other"),
]
COMPARED = re.compile(r"(?im)^(?:location|set-cookie|access-control-.*?): .*(?=\r)")


def generated_ingress(rng: random.Random, number: int) -> Ingress:
    annotations: dict[str, str] = {}
    for some in rng.sample(ANNOTATIONS, rng.randrange(3)):
        annotations |= some
    is_regex = annotations.keys() & {"rewrite-target", "use-regex"}
    services = ["tls"] if "backend-protocol" in annotations else ["v1", "v2", "v3", "v1", "v2", "missing"]
    paths = PATTERNS if is_regex else PATHS
    rules = [(rng.choice(RULE_HOSTS), rng.choice(paths), rng.choice(services)) for _ in range(2)]
    spec: dict[str, Any] = {}
    if rng.random() < 0.1:
        spec["defaultBackend"] = backend(rng.choice(services))
    if rng.random() < 0.1:
        spec["tls"] = [{"hosts": [rng.choice(RULE_HOSTS[1:])]}]
    named = {PREFIX + name: value for name, value in annotations.items()}
    path_type = rng.choice(["Prefix", "Prefix", "ImplementationSpecific", "Exact"])
    return ingress(*rules, name=f"i{number}", annotations=named, path_type=path_type, **spec)


def generated_request(rng: random.Random) -> bytes:
    method = rng.choice(["GET", "GET", "OPTIONS", "POST"])
    framing, body = rng.choice(BODIES) if method == "POST" else ("Accept: */*", b"")
    lines = [f"{method} {rng.choice(TARGETS)} HTTP/1.1", f"Host: {rng.choice(HOSTS)}", rng.choice(HEADERS), framing]
    return "\r\n".join([*lines, "Connection: close", "", ""]).encode() + body


@contextlib.asynccontextmanager
async def both_proxies(table: RoutingTable, **secrets: bytes) -> AsyncIterator[tuple[IngressPorts, IngressPorts]]:
    """The ports of nginx, and those of the built-in proxy."""
    by_nginx, built_in = (IngressPorts(IP, free_port(IP), free_port(IP)) for _ in range(2))
    certificates = HostCertificates(table.tls_secret_for)
    pems = {f"default/{name}": pem for name, pem in secrets.items()} | {"": certificates.fake}
    with listen_on_ports(IP, (by_nginx.http, by_nginx.https)) as sockets:
        async with contextlib.aclosing(NginxProcess(NGINX or "")) as nginx, contextlib.aclosing(UpstreamClient()) as up:
            await nginx.serve(render_ingresses(table, by_nginx, pems), sockets)
            proxy = ReverseProxy(lambda: table, up, https_port=built_in.https)
            async with serve_on_ports(proxy.serve, IP, {built_in.http: None, built_in.https: certificates.context}):
                yield by_nginx, built_in


async def answer(ports: IngressPorts, request: bytes, *, has_tls: bool = False) -> dict[str, Any]:
    """The status and headers of a response, and what the backend says about the request."""
    context = unverified_context() if has_tls else None
    reader, writer = await asyncio.open_connection(IP, ports.https if has_tls else ports.http, ssl=context)
    try:
        writer.write(request)
        head = (await peers.head(reader)).decode()
        body = await reader.readexactly(int(re.search(r"Length: (\d+)", head)[1])) if head[9:12] == "200" else b"{}"
    finally:
        writer.transport.abort()
    echoed = json.loads(body.decode().replace(f'"{ports.http}"', '"HTTP"').replace(f'"{ports.https}"', '"HTTPS"'))
    echoed["headers"] = sorted(echoed.get("headers", ()))
    return {"status": head[9:12], "response": sorted(COMPARED.findall(head.replace(f":{ports.https}/", "/"))), **echoed}


@pytest.mark.parametrize("seed", seeds(2))
@scenario
@with_nginx
async def test_nginx_answers_as_the_built_in_proxy(seed: int, tmp_path: Path):
    rng = random.Random(seed)
    tls = server_context(CertificateAuthority(tmp_path, "ca").issue("tls", user="tls", hosts=["h"]))
    statuses = set()
    async with program("v1") as v1, program("v2") as v2, program("v3") as v3, program("tls", tls=tls) as secure:
        for _ in range(3):
            ingresses = [generated_ingress(rng, number) for number in range(8)]
            table = build_routing_table(ingresses, services_with(v1=[v1], v2=[v2], v3=[v3], tls=[secure]))
            assert unsupported_features(table) == {}
            async with both_proxies(table) as (by_nginx, built_in):
                for _ in range(70):
                    request = generated_request(rng)
                    has_tls = rng.random() < 0.15 and len(request) < 1000
                    expected = await answer(built_in, request, has_tls=has_tls)
                    assert await answer(by_nginx, request, has_tls=has_tls) == expected, request[:200]
                    statuses.add(expected["status"])
    assert "200" in statuses and len(statuses) > 3


@scenario
@with_nginx
async def test_both_proxies_buffer_a_large_body_and_send_it_again():
    async def hang_up(reader: asyncio.StreamReader, _: asyncio.StreamWriter) -> None:
        await peers.head(reader)

    chunks = b"186a0\r\n%b\r\n" % bytes(100_000) * 3 + b"0\r\n\r\n"
    async with peers.backend(hang_up) as bad, program("good") as good:
        table = build_routing_table([ingress(("h", "/", "web"))], services_with(web=[bad, good]))
        async with both_proxies(table) as proxies:
            for ports in proxies * 2:
                found = await answer(ports, peers.request("PUT", "/", "Transfer-Encoding: chunked") + chunks)
                assert (found["status"], dict(found["headers"]).get("content-length")) == ("200", "300000")


@scenario
@with_nginx
async def test_nginx_shows_the_certificate_of_a_host_only_for_that_host(tmp_path: Path):
    authority = CertificateAuthority(tmp_path, "ca")
    pair = authority.issue("web", user="web", hosts=["a.web.example", "a.b.web.example"])
    pem = pair.cert_file.read_bytes() + pair.key_file.read_bytes()
    trusting = ssl.create_default_context(cafile=str(authority.cert_file))
    made = ingress(("h", "/", "web"), tls=[{"hosts": ["*.web.example"], "secretName": "web"}])
    async with both_proxies(build_routing_table([made], backends()), web=pem) as (ports, _):
        _, writer = await asyncio.open_connection(IP, ports.https, ssl=trusting, server_hostname="a.web.example")
        writer.transport.abort()
        with pytest.raises(ssl.SSLCertVerificationError):
            await asyncio.open_connection(IP, ports.https, ssl=trusting, server_hostname="a.b.web.example")


@pytest.mark.parametrize(
    ("path", "annotations", "feature"),
    [
        ("/", {"backend-protocol": "GRPC"}, "gRPC"),
        ("/(a+)+$", {"use-regex": "true"}, "the regular expression"),
        ("/.*a.*b.*c", {"use-regex": "true"}, "the regular expression"),
        ('/"; return 200', {"use-regex": "true"}, "the regular expression"),
        ("/a", {"rewrite-target": "/$host"}, "a rewrite-target"),
        ("/a", {"rewrite-target": '/"; return 200'}, "a rewrite-target"),
        ("/a", {"rewrite-target": "https://b"}, "a rewrite-target"),
        ("/", {"permanent-redirect": "https://b", "permanent-redirect-code": "300"}, "redirects with the status 300"),
        ("/" + "." * 1000, {}, "very long"),
        ("/", {"x-forwarded-prefix": "/" * 5000}, "very long"),
    ],
    ids=range(10),
)
def test_what_nginx_cannot_do_is_reported_for_its_ingress(path: str, annotations: dict[str, str], feature: str):
    named = {PREFIX + name: value for name, value in annotations.items()}
    ingresses = [ingress(("h", path, "web"), name="odd", annotations=named), ingress(("i", "/", "web"))]
    features = unsupported_features(build_routing_table(ingresses, backends("web")))
    assert list(features) == ["default/odd"]
    assert features["default/odd"].startswith(feature)


def test_zone_of_a_source_range_does_not_get_into_the_configuration():
    made = ingress(("h", "/", "web"), annotations={PREFIX + "denylist-source-range": "fe80::%eth0; }/64"})
    configuration = render_ingresses(
        build_routing_table([made], backends("web")), IngressPorts(IP, 80, 443), {"": b"-"}
    )
    assert "{ fe80::/64 1; }" in configuration.text


@scenario
@with_nginx
async def test_both_proxies_accept_and_refuse_the_same_unusual_requests():
    expected = {
        b"GET / HTTP/1.0\r\n\r\n": "200",
        b"GET / HTTP/1.2\r\nHost: h\r\n\r\n": "200",
        b"GET / HTTP/1.1\r\nHost: h:\r\n\r\n": "200",
        peers.request("PUT", "/", "Transfer-Encoding: chunked") + b"1 ;a\r\nx\r\n0\r\n\r\n": "200",
        peers.request("GET", "/" + "a" * 9000): "414",
        peers.request("GET", "/100%"): "400",
        peers.request("GET", "/%zz"): "400",
        peers.request("GET", "/?100%"): "200",
    }
    async with program("web") as web:
        table = build_routing_table([ingress(("", "/", "web"))], services_with(web=[web]))
        async with both_proxies(table) as proxies:
            for ports in proxies:
                assert [(await answer(ports, request))["status"] for request in expected] == list(expected.values())


@pytest.mark.parametrize(("pods", "is_used"), [("127.79.0.0/16", True), ("10.4.0.0/16", False)])
@scenario
@with_nginx
async def test_both_proxies_use_their_source_address_only_for_pods(pods: str, is_used: bool):
    clients = []

    async def note_client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await peers.head(reader)
        clients.append(writer.get_extra_info("peername")[0])
        writer.write(peers.OK)

    async with peers.backend(note_client) as web:
        services = services_with({ip_network(pods): "127.79.0.253"}, web=[web])
        async with both_proxies(build_routing_table([ingress(("h", "/", "web"))], services)) as proxies:
            for ports in proxies:
                await peers.exchange(ports.http, peers.request())
    assert [client == "127.79.0.253" for client in clients] == [is_used] * 2
