"""Where a client connects, and as whom: from its arguments, or from etcdctl's environment variables."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

DEFAULT_ENDPOINT = "127.0.0.1:2379"
File = str | os.PathLike[str]


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The contents of the PEM files for TLS. Without `cacert`, the public authorities are trusted."""

    cacert: bytes | None
    cert: bytes | None
    key: bytes | None = field(repr=False)


@dataclass(frozen=True, slots=True)
class ConnectionSettings:
    """The members of a store as HOST:PORT, and the client's credentials."""

    addresses: tuple[str, ...]
    tls: TlsFiles | None
    user: str
    password: str = field(repr=False)
    has_default_endpoint: bool = False
    """Whether neither an argument nor a variable has named the store."""


@dataclass(frozen=True, slots=True)
class StoreTarget:
    """The store and the credentials as a user names them, in arguments or in flags."""

    endpoints: str | Sequence[str] | None
    cacert: File | None
    cert: File | None
    key: File | None
    user: str
    password: str = field(repr=False)

    def with_defaults(self) -> StoreTarget:
        """Fill in the variables. They count only without `endpoints`, or credentials could reach another store."""
        if self.endpoints is not None:
            return self
        user = self.user
        password = self.password
        if not user:
            user, _, appended_password = os.environ.get("ETCDCTL_USER", "").partition(":")
            password = password or appended_password
        if user:
            password = password or os.environ.get("ETCDCTL_PASSWORD", "")
        return StoreTarget(
            endpoints=endpoints_from_variable() or DEFAULT_ENDPOINT,
            cacert=self.cacert or os.environ.get("ETCDCTL_CACERT"),
            cert=self.cert or os.environ.get("ETCDCTL_CERT"),
            key=self.key or os.environ.get("ETCDCTL_KEY"),
            user=user,
            password=password,
        )


def endpoints_from_variable() -> str:
    return os.environ.get("ETCDCTL_ENDPOINTS", "")


def load_settings(target: StoreTarget) -> ConnectionSettings:
    """Check the arguments of a client, and read its files. Raises ValueError, OSError."""
    has_default_endpoint = target.endpoints is None and not endpoints_from_variable()
    target = target.with_defaults()
    cacert = target.cacert
    cert = target.cert
    key = target.key
    if bool(cert) != bool(key):
        raise ValueError("cert and key must be given together")
    if bool(target.user) != bool(target.password):
        raise ValueError("user and password must be given together")

    urls = target.endpoints.split(",") if isinstance(target.endpoints, str) else target.endpoints
    endpoints = [_parse_endpoint(url.strip()) for url in urls or []]
    if not endpoints:
        raise ValueError("no endpoint is given")

    schemes = {scheme for scheme, _ in endpoints}
    uses_tls = bool("https" in schemes or cacert or cert)
    if uses_tls and "http" in schemes:
        raise ValueError("an http:// endpoint cannot be used together with certificates or https:// endpoints")
    tls = TlsFiles(_read_pem(cacert), _read_pem(cert), _read_pem(key)) if uses_tls else None

    unique_addresses = dict.fromkeys(address for _, address in endpoints)
    return ConnectionSettings(tuple(unique_addresses), tls, target.user, target.password, has_default_endpoint)


def _parse_endpoint(endpoint: str) -> tuple[str, str]:
    """Return the scheme, which may be empty, and HOST:PORT."""
    try:
        url = urlsplit(endpoint if "://" in endpoint else f"//{endpoint}")
        has_address = url.hostname and url.port and url.username is None
        if has_address and url.scheme in ("", "http", "https") and url.path in ("", "/"):
            return url.scheme, url.netloc
    except ValueError:
        pass
    raise ValueError(f"the endpoint {endpoint!r} is neither HOST:PORT nor http(s)://HOST:PORT")


def _read_pem(file: File | None) -> bytes | None:
    if not file:
        return None
    content = Path(file).read_bytes()
    if b"-----BEGIN " not in content:
        raise ValueError(f"{file} is not a PEM file")
    return content
