"""Parses `--initial-cluster`, and computes the numeric ids of members and cluster that etcd's clients use. Pure."""

import hashlib
from collections.abc import Iterable, Mapping
from urllib.parse import urlsplit

import msgspec

NAME_LENGTH_MAX = 253
"""Of hosts, as in DNS, and of the members that are added."""


class InitialCluster(msgspec.Struct, frozen=True):
    """The members by name, with their peer URLs. `token` distinguishes the ids of clusters with the same URLs."""

    token: str
    peer_urls: Mapping[str, tuple[str, ...]]

    def member_id(self, name: str) -> int:
        return member_id(self.peer_urls[name], self.token)

    @property
    def id(self) -> int:
        return _numeric_id(*(f"{self.member_id(name):x}" for name in sorted(self.peer_urls)))


def member_id(peer_urls: Iterable[str], token: str) -> int:
    """Compute a member's id from URLs and token only, as etcd does, so that all members compute the same id."""
    return _numeric_id(*sorted(peer_urls), token)


def parse_cluster(text: str, token: str) -> InitialCluster:
    """Parse the value of --initial-cluster: `n1=https://127.0.0.1:2380,n2=…`. Raises ValueError."""
    peer_urls: dict[str, tuple[str, ...]] = {}
    for part in text.split(","):
        name, equals, url = part.strip().partition("=")
        if not (name and equals):
            raise ValueError(f"{part!r} is not NAME=URL")
        parse_url(url)
        peer_urls[name] = (*peer_urls.get(name, ()), url)
    return InitialCluster(token, peer_urls)


def parse_url(url: str) -> tuple[str, int, bool]:
    """Parse an http or https URL to (host, port, whether it uses TLS). Raises ValueError."""
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError as error:
        raise ValueError(f"{url!r} is not http(s)://HOST:PORT: {error}") from error
    if parts.scheme not in ("http", "https") or not parts.hostname or port is None or parts.path not in ("", "/"):
        raise ValueError(f"{url!r} is not http(s)://HOST:PORT")
    if not _is_host(parts.hostname):
        raise ValueError(f"{url!r} has no valid host name or IP address")
    return parts.hostname, port, parts.scheme == "https"


def parse_urls(text: str) -> tuple[str, ...]:
    """Parse a comma-separated list of URLs. Raises ValueError."""
    urls = tuple(url.strip() for url in text.split(",") if url.strip())
    for url in urls:
        parse_url(url)
    return urls


def _is_host(text: str) -> bool:
    try:
        text.encode("idna")  # as the resolver does
    except UnicodeError:
        return False
    return len(text) <= NAME_LENGTH_MAX and text.isprintable() and " " not in text and "," not in text


def _numeric_id(*texts: str) -> int:
    return int.from_bytes(_sha256_digest(texts)[:8], "big")


def _sha256_digest(texts: Iterable[str]) -> bytes:
    return hashlib.sha256("\0".join(texts).encode()).digest()
