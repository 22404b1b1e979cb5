"""Converts IPv6 addresses to their canonical form, and joins and splits hosts and ports.

The API keeps addresses as users write them: `FD00:0::1` and `fd00::1` are the same address. Code that compares
addresses, or uses them as keys, converts them first.
"""

from ipaddress import ip_address
from urllib.parse import urlsplit


def canonical_address(text: str) -> str:
    """Returns an IPv6 address in canonical form, and any other text unchanged. IPv4 has only one form in the API."""
    if ":" not in text:
        return text
    try:
        return str(ip_address(text))
    except ValueError:
        return text


def join_host_port(host: str, port: int | str) -> str:
    """Returns host and port as in a URL, with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def split_host_port(text: str) -> tuple[str, int]:
    """Returns the host in lower case and without brackets, and the port. Raises ValueError unless both are there."""
    parts = urlsplit(f"//{text}")
    if parts.netloc != text or "@" in text or not parts.hostname or not parts.port:
        raise ValueError(f"{text!r} is not HOST:PORT")
    return parts.hostname, parts.port
