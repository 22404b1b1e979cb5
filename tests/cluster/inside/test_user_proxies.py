"""The proxies that need a relay, and the URLs at which a program finds them."""

import asyncio
import socket

import pytest

from minik8s.cluster.inside.user_proxies import ClusterHosts, listen_for_proxies


def on_machine(family: socket.AddressFamily) -> socket.socket:
    raise PermissionError


@pytest.mark.parametrize(
    ("url", "start", "ips"),
    [
        ("127.0.0.2:3128", "", ("127.0.0.2",)),
        ("socks5h://ann:p@ss@localhost:3128/", "socks5h://ann:p@ss@", ("127.0.0.1", "::1")),
        ("http://[::1]:3128", "http://", ("::1",)),
        ("http://0.0.0.0:3128", "http://", ("0.0.0.0",)),
    ],
)
def test_proxy_on_loopback_gets_a_listener(url: str, start: str, ips: tuple[str, ...]) -> None:
    (proxy,) = listen_for_proxies({"https_proxy": url}, on_machine)
    with proxy.listener:
        assert proxy.url == f"{start}127.0.0.1:{proxy.listener.getsockname()[1]}"
    assert (proxy.variable, proxy.target) == ("https_proxy", (ips, 3128, on_machine))


@pytest.mark.parametrize("url", ["", "socks5://192.0.2.1:3128", "https://localhost.example:3128", "http://[:3128"])
def test_other_proxy_is_left_alone(url: str) -> None:
    assert not listen_for_proxies({"https_proxy": url}, on_machine)


@pytest.mark.parametrize(("ip", "relayed"), [("127.0.1.1", [("127.0.1.1",)]), ("192.0.2.1", [])])
def test_name_of_the_machine_counts_as_its_address(
    monkeypatch: pytest.MonkeyPatch, ip: str, relayed: list[tuple[str]]
) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: "Laptop")
    monkeypatch.setattr(socket, "gethostbyname", {"laptop": ip}.get)
    proxies = listen_for_proxies({"http_proxy": "socks5://laptop:3128"}, on_machine)
    for proxy in proxies:
        proxy.listener.close()
    assert [proxy.target.hosts for proxy in proxies] == relayed


@pytest.mark.parametrize(("url", "port"), [("proxy.example:3128", 3128), ("HTTP://ann:secret@proxy.example/", 80)])
def test_http_proxy_elsewhere_is_reached_from_the_cluster(url: str, port: int) -> None:
    (proxy,) = listen_for_proxies({"http_proxy": url}, on_machine)
    proxy.listener.close()
    assert (proxy.is_http, proxy.target) == (True, (("proxy.example",), port, socket.socket))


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
