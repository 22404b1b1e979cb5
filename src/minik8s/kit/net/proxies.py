"""Selects the proxy for an HTTP server by Go's rules for HTTP_PROXY, HTTPS_PROXY and NO_PROXY. Pure.

The caller reads the environment and passes the settings.
"""

import ipaddress
import re
from collections.abc import Mapping
from contextlib import suppress
from urllib.parse import SplitResult, urlsplit

import msgspec

from minik8s.kit.net.own_address import MACHINE_HOST

PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}  # default ports by URL scheme
_Address = ipaddress.IPv4Address | ipaddress.IPv6Address
_WITH_PORT = re.compile(r"\[(.+)\]:(.*)|([^:]+):([^:]*)")  # [fd00::1]:443 or example.com:443


class ProxySettings(msgspec.Struct, frozen=True):
    """The proxies for http and https servers, and the servers that are reached without a proxy."""

    http: str = ""
    https: str = ""
    exceptions: str = ""  # in the format of NO_PROXY

    def find_proxy(self, scheme: str, host: str, port: int | None = None) -> SplitResult | None:
        """Returns the proxy for a server, or None. Raises ValueError if the setting is not a valid proxy URL."""
        text = self.https if scheme == "https" else self.http
        if not text or _is_this_machine(host) or matches_no_proxy(host, port or PORTS.get(scheme, 0), self.exceptions):
            return None
        try:
            return parse_proxy_url(text if "://" in text else f"http://{text}")
        except ValueError as error:
            raise ValueError(f'invalid proxy address "{without_login(text)}": {error}') from None


NO_PROXIES = ProxySettings()


def settings_from_environment(environment: Mapping[str, str]) -> ProxySettings:
    """Returns the proxy settings from environment variables."""

    def read(name: str) -> str:
        return environment.get(name) or environment.get(name.lower(), "")

    return ProxySettings(http=read("HTTP_PROXY"), https=read("HTTPS_PROXY"), exceptions=read("NO_PROXY"))


def parse_proxy_url(text: str) -> SplitResult:
    """Parses the URL of a proxy. Raises ValueError."""
    with suppress(ValueError):  # The parser's own message may quote a part of the password.
        proxy = urlsplit(text)
        if proxy.scheme in PORTS and proxy.hostname and proxy.port != 0:
            return proxy
    raise ValueError(f"must be a URL with a host, a valid port, and one of the schemes {', '.join(sorted(PORTS))}")


def without_login(url: str) -> str:
    """Returns the address of a proxy for messages. It need not be a valid URL."""
    return re.sub(r"^([a-zA-Z0-9]+://)?.*@", r"\1xxxxx@", url, flags=re.DOTALL)


def matches_no_proxy(host: str, port: int, rules: str) -> bool:
    """Returns whether NO_PROXY contains a server: by `*`, a network, an address or a parent domain.

    Addresses and domains may have a port.
    """
    address = _parse_ip_address(host)
    entries = [entry.strip() for entry in rules.lower().split(",")]
    return any(_matches_rule(host.lower(), port, address, rule) for rule in entries if rule)


def _matches_rule(host: str, port: int, address: _Address | None, rule: str) -> bool:
    if rule == "*":
        return True
    if "/" in rule:
        try:
            return address is not None and address in ipaddress.ip_network(rule, strict=False)
        except ValueError:
            return False  # ignore invalid networks

    name, rule_port = _split_port(rule)
    if rule_port and rule_port != str(port):
        return False
    rule_address = _parse_ip_address(name)
    if rule_address is not None:
        return address == rule_address

    # `example.com` matches itself and its subdomains; `.example.com` and `*.example.com` match only the subdomains.
    domain = name.removeprefix("*") if name.startswith("*.") else name
    suffix = domain if domain.startswith(".") else f".{domain}"
    return host == domain or host.endswith(suffix)


def _split_port(rule: str) -> tuple[str, str]:
    """Returns the host of a rule, and its port, which may be empty."""
    match = _WITH_PORT.fullmatch(rule)
    if not match:
        return rule, ""
    ipv6_address, ipv6_port, name, port = match.groups()
    return (ipv6_address, ipv6_port) if ipv6_address else (name, port)


def _is_this_machine(host: str) -> bool:
    address = _parse_ip_address(host)
    return host in ("localhost", MACHINE_HOST) or (address is not None and address.is_loopback)


def _parse_ip_address(text: str) -> _Address | None:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
