"""The proxies that need a relay, and the URLs at which a program finds them."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing

import pytest

from minik8s.cluster.inside.user_proxies import ClusterHosts, listen_for_proxies
from minik8s.kit.process.listener import ConnectionAcceptor, ConnectionTasks
from tests.helpers.factories import scenario


def on_machine(family: socket.AddressFamily) -> socket.socket:
    raise PermissionError


@pytest.mark.parametrize(
    ("url", "start", "ips"),
    [
        ("127.0.0.2:3128", "http://", ("127.0.0.2",)),
        ("socks5h://ann:p@ss@localhost:3128/", "http://ann:p@ss@", ("127.0.0.1", "::1")),
        ("http://[::1]:3128", "http://", ("::1",)),
        ("http://0.0.0.0:3128", "http://", ("0.0.0.0",)),
    ],
)
def test_proxy_on_loopback_gets_a_listener(url: str, start: str, ips: tuple[str, ...]) -> None:
    (proxy,) = listen_for_proxies({"https_proxy": url}, on_machine)
    with proxy.listener:
        assert proxy.url == f"{start}127.0.0.1:{proxy.listener.getsockname()[1]}"
    assert (proxy.variable, proxy.target) == ("https_proxy", (ips, 3128, on_machine))


@pytest.mark.parametrize("url", ["", "ftp://192.0.2.1:3128", "http://[:3128"])
def test_what_is_no_proxy_is_left_alone(url: str) -> None:
    assert not listen_for_proxies({"https_proxy": url}, on_machine)


@pytest.mark.parametrize(("ip", "host"), [("127.0.1.1", "127.0.1.1"), ("192.0.2.1", "laptop")])
def test_name_of_the_machine_counts_as_its_address(monkeypatch: pytest.MonkeyPatch, ip: str, host: str) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: "Laptop")
    monkeypatch.setattr(socket, "gethostbyname", {"laptop": ip}.get)
    (proxy,) = listen_for_proxies({"http_proxy": "socks5://laptop:3128"}, on_machine)
    proxy.listener.close()
    assert proxy.target.hosts == (host,)


@pytest.mark.parametrize(
    ("url", "port"),
    [
        ("proxy.example:3128", 3128),
        ("HTTP://ann:secret@proxy.example/", 80),
        ("https://proxy.example", 443),
        ("socks://proxy.example", 1080),
    ],
)
def test_proxy_elsewhere_is_reached_from_the_cluster(url: str, port: int) -> None:
    (proxy,) = listen_for_proxies({"http_proxy": url}, on_machine)
    proxy.listener.close()
    assert proxy.target == (("proxy.example",), port, socket.socket)


@asynccontextmanager
async def client_of(scheme: str, server: socket.socket, request: bytes) -> AsyncIterator[None]:
    """Sends a request to the relay of the proxy at `server`. The cluster consists of 127.0.0.1."""
    server.settimeout(20)
    url = f"{scheme}://ann:secret@localhost:{server.getsockname()[1]}"
    (proxy,) = listen_for_proxies({"all_proxy": url}, socket.socket)
    async with ConnectionTasks() as tasks:
        with (
            closing(ConnectionAcceptor(proxy.listener, proxy.handler(ClusterHosts("127.0.0.1", [])), tasks)),
            socket.create_connection(proxy.listener.getsockname()) as client,
        ):
            client.sendall(request)
            yield


def converse(server: socket.socket, *responses: bytes) -> list[bytes]:
    """Accepts a client, and returns its message before each response, and the one after the last."""
    connection, _ = server.accept()
    connection.settimeout(20)
    with connection:
        messages = [connection.recv(4096)]
        for response in responses:
            connection.sendall(response)
            messages.append(connection.recv(4096))
    return messages


@pytest.mark.parametrize("scheme", ["http", "https", "socks5h"])
@scenario
async def test_no_kind_of_proxy_gets_requests_for_the_cluster(scheme: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as proxy, socket.create_server(("127.0.0.1", 0)) as service:
        service.settimeout(20)
        request = b"GET http://127.0.0.1:%d/a HTTP/1.1\r\nHost: h\r\n\r\n" % service.getsockname()[1]
        async with client_of(scheme, proxy, request):
            assert await asyncio.to_thread(converse, service) == [b"GET /a HTTP/1.1\r\nHost: h\r\n\r\n"]


@scenario
async def test_socks_proxy_leads_to_the_outside_and_only_it_gets_its_login() -> None:
    request = b"GET http://shop.example/a HTTP/1.1\r\nHost: h\r\nProxy-Authorization: Basic c2VjcmV0\r\n\r\n"
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        async with client_of("socks5h", proxy, request):
            _, *messages = await asyncio.to_thread(converse, proxy, b"\5\2", b"\1\0", b"\5\0\0\1" + bytes(6))
    assert messages == [b"\1\3ann\6secret", b"\5\1\0\3\x0cshop.example\0P", b"GET /a HTTP/1.1\r\nHost: h\r\n\r\n"]


@scenario
async def test_https_proxy_is_greeted_in_tls_by_its_own_name() -> None:
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        async with client_of("https", proxy, b"GET http://shop.example/ HTTP/1.0\r\n\r\n"):
            (hello,) = await asyncio.to_thread(converse, proxy)
    assert hello.startswith(b"\x16\3")
    assert b"localhost" in hello


def test_proxy_on_loopback_gets_only_sockets_of_the_machine() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        (proxy,) = listen_for_proxies({"http_proxy": f"127.0.0.1:{server.getsockname()[1]}"}, on_machine)
        with proxy.listener, pytest.raises(ConnectionRefusedError):
            asyncio.run(proxy.target.connect())


@pytest.mark.parametrize(
    ("host", "is_in_cluster"),
    [("dev", True), ("dev.shop", True), ("127.0.0.1", True), ("go.dev", False), ("www.dev.shop", False)],
)
def test_name_of_a_service_is_no_domain(monkeypatch: pytest.MonkeyPatch, host: str, is_in_cluster: bool) -> None:
    look_up = socket.getaddrinfo

    def look_up_in_cluster(name: bytes, port: int, *options: int) -> object:
        if name not in (b"dev.shop.svc.cluster.local.", b"127.0.0.1"):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return look_up("127.0.0.1", port, *options)

    monkeypatch.setattr(socket, "getaddrinfo", look_up_in_cluster)
    hosts = ClusterHosts("127.0.0.0/8", ["shop.svc.cluster.local", "svc.cluster.local"])
    with socket.create_server(("127.0.0.1", 0)) as server:
        connection = asyncio.run(hosts.connect(host, server.getsockname()[1]))
    if connection:
        connection.close()
    assert bool(connection) == is_in_cluster
