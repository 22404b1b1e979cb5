"""The proxies that need a relay, and the URLs at which a program finds them."""

import socket

import pytest

from minik8s.cluster.inside.user_proxies import listen_for_proxies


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
    (proxy,) = listen_for_proxies({"https_proxy": url})
    with proxy.listener:
        assert proxy.url == f"{start}127.0.0.1:{proxy.listener.getsockname()[1]}"
    assert (proxy.variable, proxy.ips, proxy.port) == ("https_proxy", ips, 3128)


@pytest.mark.parametrize("url", ["", "http://192.0.2.1:3128", "http://localhost.example:3128", "http://[:3128"])
def test_other_proxy_is_left_alone(url: str) -> None:
    assert not listen_for_proxies({"https_proxy": url})


@pytest.mark.parametrize(("ip", "relayed"), [("127.0.1.1", [("127.0.1.1",)]), ("192.0.2.1", [])])
def test_name_of_the_machine_counts_as_its_address(
    monkeypatch: pytest.MonkeyPatch, ip: str, relayed: list[tuple[str]]
) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: "Laptop")
    monkeypatch.setattr(socket, "gethostbyname", {"laptop": ip}.get)
    proxies = listen_for_proxies({"http_proxy": "http://laptop:3128"})
    for proxy in proxies:
        proxy.listener.close()
    assert [proxy.ips for proxy in proxies] == relayed
