"""The reverse proxy, by real connections: what reaches a program, what comes back, and what does not get through."""

import asyncio
import gzip

import aiohttp
import pytest

from minik8s.node.endpoints.slices import ServiceEndpoint
from tests.control.apiserver.harness import scenario
from tests.node.ingress.factories import NGINX, ingress
from tests.node.ingress.programs import EVERYTHING, GET, IP, ask, program, proxying, say, saying


@scenario
async def test_backend_receives_the_request_and_the_client_address():
    async with program("a") as a, proxying(EVERYTHING, web=[a]) as port, aiohttp.ClientSession() as client:
        sent = {"Host": "H:81", "X-Forwarded-For": "1.2.3.4", "X_Forwarded_For": "5.6.7.8", "Proxy": "evil", "X-A": "1"}
        async with client.put(f"http://{IP}:{port}/a%2Fb/../c?q=%20", data=b"xyz", headers=sent) as answer:
            echoed = await answer.json()
            cookies = answer.headers.getall("Set-Cookie")
    heard = dict(echoed["headers"])
    assert (echoed["method"], echoed["body"], cookies) == ("PUT", 3, ["a=1", "b=2"])
    expected = {
        "host": "H:81",
        "x-a": "1",
        "x-forwarded-for": "127.0.0.1",
        "x-original-forwarded-for": "1.2.3.4",
        "x-real-ip": "127.0.0.1",
        "x-forwarded-host": "H:81",
        "x-forwarded-port": str(port),
        "x-forwarded-proto": "http",
        "content-length": "3",
    }
    assert {name: heard.get(name) for name in expected} == expected
    assert not {"x_forwarded_for", "proxy"} & heard.keys()


@scenario
async def test_request_path_and_query_reach_the_backend_unmodified():
    async with program("a") as a, proxying(EVERYTHING, web=[a]) as port:
        for target in ("/a%2Fb//c/./d?q=%20&r=a+b", "/x/../y", "/%C3%A4;v=1", "//a/b"):
            assert (await ask(port, target))["target"] == target
        status, _ = await say(port, b"GET http://h/x HTTP/1.1\r\nHost: other\r\nConnection: close\r\n\r\n")
        assert status == 200


@scenario
async def test_rewrite_target_changes_the_path_and_keeps_the_query():
    annotations = {NGINX + "rewrite-target": "/$2"}
    made = ingress(("h", "/app(/|$)(.*)", "web"), annotations=annotations, path_type="ImplementationSpecific")
    async with program("a") as a, proxying(made, web=[a]) as port:
        assert (await ask(port, "/app/x/y?q=1"))["target"] == "/x/y?q=1"
        assert (await ask(port, "/app"))["target"] == "/"


@scenario
async def test_bodies_stream_both_ways_and_stay_compressed():
    size = 8 * 1024**2
    made = ingress(("h", "/", "web"), annotations={NGINX + "proxy-body-size": "0"})

    async def chunks():
        for _ in range(size // 65536):
            yield bytes(65536)

    async with program("a") as a, proxying(made, web=[a]) as port, aiohttp.ClientSession() as client:
        async with client.post(f"http://{IP}:{port}/", data=chunks(), headers={"Host": "h"}) as answer:
            assert (await answer.json())["body"] == size
        packed = gzip.compress(b"hello")
        headers = {"Host": "h", "Content-Encoding": "gzip"}
        async with client.post(f"http://{IP}:{port}/", data=packed, headers=headers) as answer:
            assert dict((await answer.json())["headers"])["content-length"] == str(len(packed))


HEADERS = b"Date: today\r\nX-A: 1\r\nX-A: 2\r\nKeep-Alive: x\r\nConnection: X-B\r\nX-B: 1\r\n"
PASSED = [b"X-A: 1", b"X-A: 2", b"Date: today", b"Server: minik8s", b"Connection: close"]


@pytest.mark.parametrize(
    ("method", "said", "head", "body"),
    [
        (
            b"GET",
            b"HTTP/1.0 299 Fine\r\n" + HEADERS + b"\r\nhello",
            [b"HTTP/1.1 299 Fine", b"Transfer-Encoding: chunked", *PASSED],
            b"5\r\nhello\r\n0\r\n\r\n",
        ),
        (
            b"HEAD",
            b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n" + HEADERS + b"\r\n",
            [b"HTTP/1.1 200 OK", b"Content-Length: 5", *PASSED],
            b"",
        ),
        (
            b"GET",
            b"HTTP/1.1 304 Not Modified\r\nEtag: x\r\n" + HEADERS + b"\r\n",
            [b"HTTP/1.1 304 Not Modified", b"Etag: x", *PASSED],
            b"",
        ),
    ],
    ids=["http/1.0", "head", "not modified"],
)
@scenario
async def test_response_is_forwarded_unchanged(method: bytes, said: bytes, head: list[bytes], body: bytes):
    async with saying(said) as endpoint, proxying(EVERYTHING, web=[endpoint]) as port:
        reader, writer = await asyncio.open_connection(IP, port)
        writer.write(method + GET[3:] + b"\r\n")
        found, _, rest = (await reader.read()).partition(b"\r\n\r\n")
        writer.close()
    assert (sorted(found.split(b"\r\n")), rest) == (sorted(head), body)


@pytest.mark.parametrize(
    "said",
    [b"Content-Length: 9\r\n\r\nhalf", b"Transfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"],
    ids=["length", "chunks"],
)
@scenario
async def test_truncated_response_does_not_look_complete(said: bytes):
    half = saying(b"HTTP/1.1 200 OK\r\n" + said)
    async with half as endpoint, proxying(EVERYTHING, web=[endpoint]) as port, aiohttp.ClientSession() as client:
        answer = await client.get(f"http://{IP}:{port}/", headers={"Host": "h"})
        with pytest.raises(aiohttp.ClientPayloadError):
            await answer.read()


@scenario
async def test_headers_that_are_not_utf8_pass_as_they_are():
    """Of both ways, in Latin-1, as older programs send them."""
    heard = []

    async def serve(reader, writer):
        heard.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nContent-Disposition: gr\xfc\xdfe.txt\r\n\r\n")
        await writer.drain()
        writer.close()

    async with await asyncio.start_server(serve, "127.79.1.7", 0) as server:
        program = ServiceEndpoint(*server.sockets[0].getsockname())
        async with proxying(EVERYTHING, web=[program]) as port:
            reader, writer = await asyncio.open_connection(IP, port)
            writer.write(GET + b"Cookie: name=J\xfcrgen\r\n\r\n")
            answer = await reader.read()
            writer.close()
    assert b"Cookie: name=J\xfcrgen\r\n" in heard[0]
    assert b"Content-Disposition: gr\xfc\xdfe.txt\r\n" in answer


@scenario
async def test_websockets_are_proxied():
    async with program("a") as a, proxying(EVERYTHING, web=[a]) as port, aiohttp.ClientSession() as client:
        url = f"ws://{IP}:{port}/ws"
        # Clients in Go say that there is no body, as `kubectl exec`.
        headers = {"Host": "h", "Content-Length": "0"}
        async with client.ws_connect(url, headers=headers, protocols=("chat",)) as socket:
            assert socket.protocol == "chat"
            await socket.send_str("hello")
            assert await socket.receive_str() == "a: hello"
        with pytest.raises(aiohttp.WSServerHandshakeError) as refused:
            await client.ws_connect(f"ws://{IP}:{port}/no", headers={"Host": "h"})
        assert refused.value.status == 200


@scenario
async def test_requests_are_balanced_round_robin_over_endpoints():
    async with program("a") as a, program("b") as b, proxying(EVERYTHING, web=[a, b]) as port:
        assert sorted([(await ask(port))["name"] for _ in range(4)]) == ["a", "a", "b", "b"]


@pytest.mark.parametrize(
    ("request_", "status", "text"),
    [
        (b"GET / HTTP/1.1\r\nHost: other\r\n", 404, "default backend - 404"),
        (b"GET /none HTTP/1.1\r\nHost: h\r\n", 503, "503 Service Unavailable\n"),
        (b"GET /dead HTTP/1.1\r\nHost: h\r\n", 502, "502 Bad Gateway\n"),
        (b"GET /break-off HTTP/1.1\r\nHost: h\r\n", 502, "502 Bad Gateway\n"),
        (b"GET /mute HTTP/1.1\r\nHost: h\r\n", 504, "504 Gateway Timeout\n"),
        (b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 2000000\r\n", 413, "413 Request Entity Too Large\n"),
    ],
)
@scenario
async def test_backend_failures_get_error_responses(request_: bytes, status: int, text: str):
    async def stay_silent(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read()
        writer.close()

    mute = await asyncio.start_server(stay_silent, "127.79.1.8", 0)
    silent = ServiceEndpoint(*mute.sockets[0].getsockname())
    rules = ingress(("h", "/", "web"), ("h", "/none", "none"), ("h", "/dead", "dead"))
    hasty = ingress(("h", "/mute", "mute"), annotations={NGINX + "proxy-read-timeout": "1"})
    services = {"none": [], "dead": [ServiceEndpoint("127.79.1.9", 9)], "mute": [silent]}
    async with mute, program("a") as a, proxying(rules, hasty, web=[a], **services) as port:
        body = bytes(2_000_000 if status == 413 else 0)
        assert await say(port, request_ + b"Connection: close\r\n\r\n" + body) == (status, text)


@scenario
async def test_chunked_body_over_the_size_limit_gets_413():
    async with program("a") as a, proxying(EVERYTHING, web=[a]) as port:
        chunk = b"10000\r\n" + bytes(65536) + b"\r\n"
        status, _ = await say(
            port, b"POST" + GET[3:] + b"Transfer-Encoding: chunked\r\n\r\n" + 17 * chunk + b"0\r\n\r\n"
        )
        assert status == 413


@pytest.mark.parametrize("path", [b"/%ff", b"/%ed%b2%80", b"/\xe4", b"/%", b"/%zz", b"/[", b"/a?%ff=\xff", b"/;:@"])
@scenario
async def test_invalid_bytes_in_the_path_or_headers_cause_no_server_error(path: bytes):
    annotations = {NGINX + "rewrite-target": "/x$1"}
    for made in (EVERYTHING, ingress(("h", "/(.*)", "web"), annotations=annotations)):
        async with program("a") as a, proxying(made, web=[a]) as port:
            status, _ = await say(
                port, b"GET " + path + b" HTTP/1.1\r\nHost: h\r\nConnection: close\r\nX: \xff\r\n\r\n"
            )
            assert status in (200, 400)


# Each of these some program understands otherwise than its neighbour.
@pytest.mark.parametrize(
    "request_",
    [
        b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /x",
        b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\nContent-Length: 5\r\n\r\nabcde",
        b"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: +4\r\n\r\nabcd",
        b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n",
        b"POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding : chunked\r\n\r\n0\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: h\r\nX: a\r\n b\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: h\r\nHost: i\r\n\r\n",
        b"GET / HTTP/1.1\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: h/../i\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: h@i\r\n\r\n",
        b"GET /../ HTTP/1.1\r\nHost: h\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: h\r\nX: " + b"a" * 100_000 + b"\r\n\r\n",
        b"GET / HTTP/1.1\r\nHost: h\r\n" + b"X: a\r\n" * 1000 + b"\r\n",
        b"GET /" + b"a" * 100_000 + b" HTTP/1.1\r\nHost: h\r\n\r\n",
    ],
    ids=lambda request_: repr(request_[:70]),
)
@scenario
async def test_ambiguous_or_oversized_request_is_rejected(request_: bytes):
    async with program("a") as a, proxying(EVERYTHING, web=[a]) as port:
        head, _, rest = request_.partition(b"\r\n\r\n")
        status, _ = await say(port, head + b"\r\nConnection: close\r\n\r\n" + rest)
        assert status == (414 if request_.startswith(b"GET /aaaa") else 400)
        assert (await ask(port))["name"] == "a"


@pytest.mark.parametrize(
    ("path", "rewrite", "sent", "expected"),
    [
        ("/a(/|$)(.*)", "/$2", "/a/caf%E9%C3%A9.txt", "/caf%E9%C3%A9.txt"),
        ("/", "/", "/deep/path?q", "/deep/path?q"),
        ("/(.*)", "/$1?", "/a?q", "/a"),
        ("/(.*)", "/?p=$1", "/a%26admin=1?q", "/?p=a%26admin=1&q"),
    ],
    ids=["bytes", "the same path", "without the query", "a group in the query"],
)
@scenario
async def test_rewrite_target_follows_ingress_nginx(path: str, rewrite: str, sent: str, expected: str):
    annotations = {NGINX + "rewrite-target": rewrite}
    made = ingress(("h", path, "web"), annotations=annotations, path_type="ImplementationSpecific")
    async with program("a") as a, proxying(made, web=[a]) as port:
        assert (await ask(port, sent))["target"] == expected
