"""A small registry that can be told to misbehave."""

import asyncio
import contextlib
import json
import ssl
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable

from aiohttp import web

from tests.node.runtime.images.tars import MANIFEST, digest

Misbehave = Callable[[web.Request, bytes], Awaitable[web.StreamResponse | None]]


class FakeRegistry:
    """Serves what is put into it, on loopback. `requests` counts HEADs, and what was read by the end of its path."""

    def __init__(self) -> None:
        self.documents: dict[str, bytes] = {}  # manifests by tag and digest
        self.blobs: dict[str, bytes] = {}
        self.requests: Counter[str] = Counter()
        self.misbehave: Misbehave | None = None  # its answer for a blob; None: the right one
        self.token = ""  # that is asked for
        self.challenge = 'Bearer realm="{}",service="here",scope="repository:a:pull"'  # with the URL of tokens
        self.token_answer: dict[str, str | None] = {}  # for everybody, in place of the usual one
        self.expired_login = ""  # an Authorization header for which there is no token
        self.first: list[web.Response] = []  # answers before all others
        self.tokens_at = ""  # another URL, to which who wants one is redirected
        self.sent_digest: str | None = None  # for tags, in place of the right one
        self.host = ""

    def put(self, tag: str, manifest: bytes, blobs: dict[str, bytes]) -> None:
        self.documents[tag] = self.documents[digest(manifest)] = manifest
        self.blobs |= blobs

    async def _answer(self, request: web.Request) -> web.StreamResponse:
        kind, key = request.match_info["kind"], request.match_info["key"]
        if self.first:
            return self.first.pop(0)
        if self.token and request.headers.get("Authorization") != f"Bearer {self.token}":
            challenge = self.challenge.format(f"http://{self.host}/token")
            return web.Response(status=401, headers={"WWW-Authenticate": challenge})
        self.requests["HEAD" if request.method == "HEAD" else key] += 1
        data = (self.documents if kind == "manifests" else self.blobs).get(key)
        if data is None:
            return web.Response(status=404)
        if request.method == "HEAD":
            sent_digest = digest(data) if self.sent_digest is None else self.sent_digest
            return web.Response(headers={"Docker-Content-Digest": sent_digest} if sent_digest else {})
        if kind == "blobs" and self.misbehave and (answer := await self.misbehave(request, data)):
            return answer
        start = request.http_range.start or 0
        kind_of = MANIFEST if kind == "manifests" else "application/octet-stream"
        return web.Response(status=206 if start else 200, body=data[start:], content_type=kind_of)

    async def _give_token(self, request: web.Request) -> web.StreamResponse:
        self.requests["token"] += 1
        if self.expired_login and request.headers.get("Authorization") == self.expired_login:
            return web.Response(status=403)
        if self.token_answer:
            return web.json_response(self.token_answer)
        if self.tokens_at:
            return web.Response(status=307, headers={"Location": self.tokens_at})
        asked = dict(request.query) if request.method == "GET" else dict(await request.post())
        is_known = (
            request.headers.get("Authorization") == "Basic bmFtZTpwYXNzd29yZA=="
            or asked.get("refresh_token") == "identity"
        )
        if not is_known or asked["scope"] != "repository:a:pull" or asked["service"] != "here":
            return web.Response(status=401)
        return await send_in_pieces(request, json.dumps({"token": self.token}).encode())


@contextlib.asynccontextmanager
async def fake_registry(
    tls: ssl.SSLContext | None = None, address: tuple[str, int] = ("127.0.0.1", 0)
) -> AsyncIterator[FakeRegistry]:
    registry = FakeRegistry()
    app = web.Application()
    app.router.add_get("/v2/{name:.+}/{kind:manifests|blobs}/{key}", registry._answer)
    app.router.add_route("*", "/token", registry._give_token)
    runner = web.AppRunner(app, shutdown_timeout=0.01)
    await runner.setup()
    try:
        site = web.TCPSite(runner, *address, ssl_context=tls)
        await site.start()
        registry.host = "{}:{}".format(*runner.addresses[0])
        yield registry
    finally:
        await runner.cleanup()


async def send_in_pieces(request: web.Request, data: bytes) -> web.StreamResponse:
    """All of it, in two packets that arrive one after the other."""
    response = web.StreamResponse(headers={"Content-Length": str(len(data))})
    await response.prepare(request)
    await response.write(data[:10])
    await asyncio.sleep(0.01)
    await response.write(data[10:])
    return response


async def send_half(request: web.Request, data: bytes) -> web.StreamResponse:
    """The first half of what is wanted, and no more."""
    start = request.http_range.start or 0
    response = web.StreamResponse(status=206 if start else 200, headers={"Content-Length": str(len(data) - start)})
    await response.prepare(request)
    await response.write(data[start : start + (len(data) - start + 1) // 2])
    assert request.transport
    await asyncio.sleep(0)
    request.transport.close()
    return response
