"""Proxies as Go's clients choose them."""

import pytest

from minik8s.kit.net.proxies import ProxySettings, matches_no_proxy, settings_from_environment


@pytest.mark.parametrize(
    ("host", "rules", "expected"),
    [
        ("a.example.com", "example.com", True),
        ("example.com", "example.com", True),
        ("example.com", ".example.com", False),
        ("example.com", "*.example.com", False),
        ("a.example.com", "*.example.com", True),
        ("a.example.com", " .Example.com ,b", True),
        ("notexample.com", "example.com", False),
        ("example.com", "example.com:443", True),
        ("example.com", "example.com:80", False),
        ("10.1.2.3", "10.0.0.0/8", True),
        ("10.1.2.3", "10.1.2.3", True),
        ("10.1.2.3", "10.1.2.3:80", False),
        ("11.1.2.3", "10.0.0.0/8,nonsense/x", False),
        ("fd00::1", "fd00:0::1", True),
        ("fd00::1", "[fd00::1]:443", True),
        ("fd00::1", "[fd00::1]:80", False),
        ("fd00::1", "fd00::/8", True),
        ("anything", "*", True),
        ("anything", "", False),
        ("anything", ",:443,", False),
    ],
)
def test_no_proxy_setting_excludes_hosts(host: str, rules: str, expected: bool) -> None:
    assert matches_no_proxy(host, 443, rules) is expected


@pytest.mark.parametrize(
    ("scheme", "host", "proxy"),
    [
        ("https", "registry.example", "http://proxy.example:3128"),
        ("http", "registry.example", "https://other.example"),
        ("https", "here.example", None),
        ("https", "localhost", None),
        ("https", "127.0.0.2", None),
        ("https", "::1", None),
    ],
)
def test_proxy_is_chosen_from_the_http_proxy_https_proxy_and_no_proxy_variables(
    scheme: str, host: str, proxy: str | None
) -> None:
    environment = {
        "HTTPS_PROXY": "proxy.example:3128",
        "http_proxy": "https://other.example",
        "NO_PROXY": "here.example",
        "no_proxy": "*",  # the name in capitals counts
    }
    found = settings_from_environment(environment).find_proxy(scheme, host, 443)
    assert (found and found.geturl()) == proxy


@pytest.mark.parametrize("text", ["ftp://a", "http://", "http://a:port"])
def test_invalid_proxy_address_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="invalid proxy address"):
        ProxySettings(https=text).find_proxy("https", "registry.example", 443)


def test_url_with_an_unknown_scheme_uses_the_http_proxy() -> None:
    """Registries send redirects, and kubeconfigs servers, of any kind."""
    found = ProxySettings(http="proxy.example:3128").find_proxy("ftp", "registry.example")
    assert found is not None
    assert found.hostname == "proxy.example"


@pytest.mark.parametrize("text", ["ftp://me:s3cret@a", "me:s3cret@a:port", "http://me:s3cret/x@a", "http://me:s3cret@"])
def test_error_for_an_invalid_proxy_does_not_show_its_password(text: str) -> None:
    with pytest.raises(ValueError, match="xxxxx@") as caught:
        ProxySettings(https=text).find_proxy("https", "registry.example", 443)
    assert "s3cret" not in str(caught.value)
