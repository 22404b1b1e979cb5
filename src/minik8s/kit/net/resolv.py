"""Parses the DNS client configuration in resolv.conf. Pure."""

from typing import NamedTuple


class ResolvConf(NamedTuple):
    """The settings in resolv.conf. As in glibc, the last `search` and `options` lines apply."""

    nameservers: tuple[str, ...] = ()
    searches: tuple[str, ...] = ()
    options: tuple[str, ...] = ()


def parse(text: str) -> ResolvConf:
    """Parses the text of resolv.conf. Ignores unknown and incomplete lines."""
    nameservers: list[str] = []
    settings: dict[str, tuple[str, ...]] = {"search": (), "options": ()}
    for line in text.splitlines():
        keyword, *values = line.split() or [""]
        if keyword == "nameserver" and values:
            nameservers.append(values[0])
        elif keyword in settings:
            settings[keyword] = tuple(value if value == "." else value.removesuffix(".") for value in values)
    return ResolvConf(tuple(nameservers), settings["search"], settings["options"])


def with_nameserver(text: str, nameserver: str) -> str:
    """Returns the text of a resolv.conf that has one other name server, and the same domains and options."""
    settings = [line for line in text.splitlines() if line.startswith(("search", "domain", "options"))]
    return "".join(f"{line}\n" for line in (f"nameserver {nameserver}", *settings))
