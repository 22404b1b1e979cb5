"""Probes and hooks by HTTP."""

import asyncio
import socket

import msgspec
import pytest

from minik8s.api.core_v1 import LifecycleHandler, Probe
from minik8s.node.kubelet.probes.handlers import HandlerResult, HandlerRunner, HookError
from minik8s.node.kubelet.runtime.cri import CriClient
from tests.node.kubelet.probing import TARGET, with_http


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/200", HandlerResult("success")),
        ("404", HandlerResult("failure", "HTTP probe failed with statuscode: 404")),
        ("/304", HandlerResult("warning", "Probe terminated redirects, Response body: ")),
        ("/to?/200", HandlerResult("success")),
        ("/to?/503", HandlerResult("failure", "HTTP probe failed with statuscode: 503")),
        (
            "/to?http://elsewhere.example/503",
            HandlerResult("warning", "Probe terminated redirects, Response body: elsewhere"),
        ),
        ("/to?/to?/to?/200", HandlerResult("success")),
        ("/headers?User-Agent=kube-probe/1.36&Accept=*/*&Connection=close", HandlerResult("success")),
    ],
)
def test_http_probe_follows_redirects_only_to_the_same_host(path, expected):
    async def use(handlers: HandlerRunner, port: int) -> None:
        probe = msgspec.convert({"httpGet": {"port": port, "path": path}, "timeoutSeconds": 60}, Probe)
        assert await handlers.run_probe(probe, TARGET) == expected

    with_http(use)


def test_http_probe_fails_on_timeout_or_after_ten_redirects():
    async def use(handlers: HandlerRunner, port: int) -> None:
        for path, time_s, why in (("/slow", 1, "context deadline exceeded"), ("/round", 60, "after 10 redirects")):
            probe = msgspec.convert({"httpGet": {"port": port, "path": path}, "timeoutSeconds": time_s}, Probe)
            answer = await handlers.run_probe(probe, TARGET)
            assert answer.result == "failure"
            assert why in answer.text

    with_http(use)


@pytest.mark.parametrize("headers", ["X: {}\r\n".format("a" * 100_000), "X: a\r\n" * 1_000], ids=["large", "many"])
def test_http_probe_accepts_very_large_or_many_response_headers(headers):
    async def main() -> None:
        async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"\r\n\r\n")
            writer.write(f"HTTP/1.1 200 OK\r\n{headers}Content-Length: 2\r\n\r\nok".encode())
            await writer.drain()
            writer.close()

        handlers = HandlerRunner(CriClient("unix:///nonesuch"))
        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            port = server.sockets[0].getsockname()[1]
            probe = msgspec.convert({"httpGet": {"port": port}, "timeoutSeconds": 60}, Probe)
            assert await handlers.run_probe(probe, TARGET) == HandlerResult("success")
            await handlers.close()

    asyncio.run(main())


@pytest.mark.parametrize("scheme", ["HTTP", "HTTPS"])
def test_http_hook_succeeds_with_any_response_status(scheme):
    async def use(handlers: HandlerRunner, port: int) -> None:
        hook = msgspec.convert({"httpGet": {"port": port, "path": "/500", "scheme": scheme}}, LifecycleHandler)
        await handlers.run_hook(hook, TARGET)
        with socket.socket() as silent:
            silent.bind(("127.0.0.1", 0))  # Nobody else gets the port, and nobody listens there.
            get = {"port": silent.getsockname()[1], "path": "/200"}
            with pytest.raises(HookError, match="connection refused"):
                await handlers.run_hook(msgspec.convert({"httpGet": get}, LifecycleHandler), TARGET)

    with_http(use)
