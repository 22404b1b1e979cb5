"""Tells whether the certificate with which a TLS connection began has been renewed since.

A server checks the validity of that certificate at each request, so a client must not keep such a connection.
"""

from pathlib import Path

_ATTRIBUTE = "presented_certificate"


def record_certificate(connection: object, file: Path, certificate: bytes) -> None:
    """Records which content of its certificate's file an SSLObject or SSLSocket presents."""
    setattr(connection, _ATTRIBUTE, (file, certificate))


def has_outdated_certificate(connection: object) -> bool:
    """Returns whether the file has another content by now. False if nothing was recorded, or it cannot be read."""
    presented: tuple[Path, bytes] | None = getattr(connection, _ATTRIBUTE, None)
    if presented is None:
        return False
    file, certificate = presented
    try:
        return file.read_bytes() != certificate
    except OSError:
        return False
