"""Encodes the expressions of which the kernel's rules consist. Pure.

The numbers of attributes and their values are those of linux/netfilter/nf_tables.h. An expression works on REGISTER,
unless it takes another one.
"""

import re
from collections.abc import Mapping
from functools import cache

from minik8s.kit.netlink.messages import AttributeValue, encode

REGISTER = 8  # the first of those with four bytes; a longer value continues in the next ones
FAMILIES = frozendict(inet=1, ip=2, ip6=10)
COMPARISONS = frozendict({"==": 0, "!=": 1, "<": 2})
NAME = re.compile(r"[A-Za-z][\w./-]*", re.ASCII)  # of a table, chain or set

_VERDICT_REGISTER = 0
_VERDICTS = frozendict(drop=0, accept=1, jump=-3, goto=-4)
_FULLY_RANDOM = 16
_PORT_UNREACHABLE = frozendict(ip=b"\3", ip6=b"\4")


@cache
def load_payload(register: int, *, header: int, offset: int, size_bytes: int) -> bytes:
    """Loads a field of the network header (1) or of the transport header (2)."""
    return _expression("payload", {1: register, 2: header, 3: offset, 4: size_bytes})


@cache
def load_meta(register: int, *, key: int) -> bytes:
    """Loads what the kernel knows about a packet."""
    return _expression("meta", {1: register, 2: key})


@cache
def load_flow(register: int, *, key: int, is_original: bool = False) -> bytes:
    """Loads what connection tracking knows about a packet, or about the first one of its flow."""
    return _expression("ct", {1: register, 2: key, 3: b"\0" if is_original else None})


def load_constant(register: int, value: bytes) -> bytes:
    """Loads a value."""
    return _expression("immediate", {1: register, 2: {1: value}})


def store_meta(key: int) -> bytes:
    """Changes what `load_meta` loads."""
    return _expression("meta", {2: key, 3: REGISTER})


def compare(operator: str, value: bytes, register: int = REGISTER) -> bytes:
    """Ends the rule unless a comparison of bytes holds."""
    return _expression("cmp", {1: register, 2: COMPARISONS[operator], 3: {1: value}})


def compare_range(operator: str, first: bytes, last: bytes) -> bytes:
    """Ends the rule unless the value is within a range (`==`), or outside of it (`!=`)."""
    return _expression("range", {1: REGISTER, 2: COMPARISONS[operator], 3: {1: first}, 4: {1: last}})


def mask_and_flip(mask: bytes, flipped: bytes) -> bytes:
    """Computes `value & mask ^ flipped`."""
    return _expression("bitwise", {1: REGISTER, 2: REGISTER, 3: len(mask), 4: {1: mask}, 5: {1: flipped}})


def to_network_order(size_bytes: int) -> bytes:
    """Converts a number from the machine's byte order."""
    return _expression("byteorder", {1: REGISTER, 2: REGISTER, 3: 1, 4: size_bytes, 5: size_bytes})


def look_up(name: str, number: int | None, *, is_inverted: bool = False) -> bytes:
    """Ends the rule unless a set has the value. An anonymous set also needs its number in the transaction."""
    return _expression("lookup", {1: name, 2: REGISTER, 4: number, 5: int(is_inverted)})


def look_up_value(name: str, number: int | None) -> bytes:
    """Replaces a key by its value in a map."""
    return _expression("lookup", {1: name, 2: REGISTER, 3: REGISTER, 4: number})


def look_up_verdict(name: str) -> bytes:
    """Follows the verdict that a map has for a key."""
    return _expression("lookup", {1: name, 2: REGISTER, 3: _VERDICT_REGISTER})


def update_set(name: str) -> bytes:
    """Adds the value to a set, or renews its timeout."""
    return _expression("dynset", {1: name, 3: 1, 4: REGISTER})


def decide(text: str) -> bytes:
    """Follows a verdict. Raises ValueError."""
    return _expression("immediate", {1: _VERDICT_REGISTER, 2: verdict(text)})


def verdict(text: str) -> AttributeValue:
    """Returns the data for `accept`, `drop`, `jump CHAIN` or `goto CHAIN`. Raises ValueError."""
    match text.split(" "):
        case ["accept" | "drop" as word]:
            return {2: {1: _VERDICTS[word]}}
        case ["jump" | "goto" as word, chain] if NAME.fullmatch(chain):
            return {2: {1: _VERDICTS[word], 2: chain}}
    raise ValueError(f"{text!r} is no verdict")


def change_destination(family: str, port_register: int | None) -> bytes:
    """Sends a flow to the address in REGISTER."""
    return _expression("nat", {1: 1, 2: FAMILIES[family], 3: REGISTER, 5: port_register})


def masquerade(*, is_fully_random: bool) -> bytes:
    """Gives a flow the address of the link by which it leaves."""
    return _expression("masq", {1: _FULLY_RANDOM if is_fully_random else None})


def redirect() -> bytes:
    """Sends a flow to the local port in REGISTER."""
    return _expression("redir", {1: REGISTER})


def deliver_unchanged(family: str, port_register: int) -> bytes:
    """Hands a packet to the transparent socket at the address in REGISTER and the port in `port_register`."""
    return _expression("tproxy", {1: FAMILIES[family], 2: REGISTER, 3: port_register})


def reject(family: str) -> bytes:
    """Responds with ICMP's "port unreachable"."""
    return _expression("reject", {1: 0, 2: _PORT_UNREACHABLE[family]})


def reset() -> bytes:
    """Responds with a reset of TCP."""
    return _expression("reject", {1: 1, 2: b"\0"})


def _expression(name: str, attributes: Mapping[int, AttributeValue]) -> bytes:
    return encode({1: name, 2: attributes})
