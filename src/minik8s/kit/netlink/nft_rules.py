"""Translates a rule in the language of `nft` into the kernel's expressions. Pure.

The expressions fib and numgen are missing on purpose: small kernels lack them.
"""

import re
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from ipaddress import ip_network
from typing import NamedTuple

from minik8s.kit.netlink import nft_expressions as expressions
from minik8s.kit.netlink import nft_types as types
from minik8s.kit.netlink.nft_expressions import NAME, REGISTER, load_flow, load_meta, load_payload
from minik8s.kit.netlink.nft_sets import SetShape, anonymous_shape, split_elements
from minik8s.kit.netlink.nft_types import NftType

type AddAnonymousSet = Callable[[SetShape, Sequence[str]], tuple[str, int]]
"""Adds a set with these elements to the transaction. Returns its name and its number."""

_WORDS = re.compile(r"\{[^{}]*\}|\S+")
_DESTINATION = re.compile(r"(?:\[(?P<ipv6>.+)\]|(?P<ipv4>[^:]+)):(?P<port>\d+)")
_ADDRESS_TYPES = frozendict(ip=types.IPV4_ADDRESS, ip6=types.IPV6_ADDRESS)
_META_MARK = 3
_META_PROTOCOL = 16


class _Field(NamedTuple):
    type: NftType
    load: Callable[[int], bytes]  # into a register
    family: str = ""  # of the only tables in which it means something
    protocol: str = ""  # that a packet must have


def _header_field(type_: NftType, header: int, offset: int, *, family: str = "", protocol: str = "") -> _Field:
    load = partial(load_payload, header=header, offset=offset, size_bytes=type_.size_bytes)
    return _Field(type_, load, family, protocol)


def _original_field(type_: NftType, key: int, *, family: str = "") -> _Field:
    return _Field(type_, partial(load_flow, key=key, is_original=True), family)


_FIELDS = frozendict(
    {
        "ip saddr": _header_field(types.IPV4_ADDRESS, 1, 12, family="ip"),
        "ip daddr": _header_field(types.IPV4_ADDRESS, 1, 16, family="ip"),
        "ip6 saddr": _header_field(types.IPV6_ADDRESS, 1, 8, family="ip6"),
        "ip6 daddr": _header_field(types.IPV6_ADDRESS, 1, 24, family="ip6"),
        "th dport": _header_field(types.PORT, 2, 2),
        "tcp dport": _header_field(types.PORT, 2, 2, protocol="tcp"),
        "tcp flags": _header_field(types.TCP_FLAGS, 2, 13, protocol="tcp"),
        "udp dport": _header_field(types.PORT, 2, 2, protocol="udp"),
        "icmpv6 type": _header_field(types.ICMPV6_TYPE, 2, 0, family="ip6", protocol="icmpv6"),
        "meta mark": _Field(types.MARK, partial(load_meta, key=_META_MARK)),
        "meta l4proto": _Field(types.PROTOCOL, partial(load_meta, key=_META_PROTOCOL)),
        "meta random": _Field(types.INTEGER, partial(load_meta, key=24)),
        "iif": _Field(types.LINK_INDEX, partial(load_meta, key=4)),
        "iifname": _Field(types.LINK_NAME, partial(load_meta, key=6)),
        "oifname": _Field(types.LINK_NAME, partial(load_meta, key=7)),
        "iifgroup": _Field(types.LINK_GROUP, partial(load_meta, key=21)),
        "oifgroup": _Field(types.LINK_GROUP, partial(load_meta, key=22)),
        "ct state": _Field(types.FLOW_STATE, partial(load_flow, key=0)),
        "ct status": _Field(types.FLOW_STATUS, partial(load_flow, key=2)),
        "ct original protocol": _original_field(types.PROTOCOL, 10),
        "ct original proto-dst": _original_field(types.PORT, 12),
        "ct original ip saddr": _original_field(types.IPV4_ADDRESS, 19, family="ip"),
        "ct original ip daddr": _original_field(types.IPV4_ADDRESS, 20, family="ip"),
        "ct original ip6 daddr": _original_field(types.IPV6_ADDRESS, 22, family="ip6"),
    }
)
_FIELD_WORDS_MAX = 4


def translate_rule(family: str, text: str, add_set: AddAnonymousSet) -> list[bytes]:
    """Returns the expressions of a rule in a table of that family. Raises ValueError for all that it does not know."""
    return _RuleTranslator(family, text, add_set).translate()


class _RuleTranslator:
    """Consumes the words of one rule from the left."""

    def __init__(self, family: str, text: str, add_set: AddAnonymousSet) -> None:
        self._family = family
        self._words = deque[str](_WORDS.findall(text))
        self._add_set = add_set
        self._expressions: list[bytes] = []

    def translate(self) -> list[bytes]:
        while not self._take_final_statement():
            if self._take("meta mark set"):
                self._set_mark()
            elif self._take("update"):
                self._update_set()
            else:
                self._match()
            if not self._words:
                break
        if self._words:
            raise ValueError(f"{self._words[0]!r} follows the end of the rule")
        return self._expressions

    def _take_final_statement(self) -> bool:
        """Translates a statement that decides about the packet. Returns False if none is next."""
        if self._next_is("accept", "drop"):
            self._emit(expressions.decide(self._pop()))
        elif self._next_is("jump", "goto"):
            self._emit(expressions.decide(f"{self._pop()} {self._pop()}"))
        elif self._family not in _ADDRESS_TYPES:  # The others have further forms in a table for both families.
            return False
        elif self._take("dnat to") or self._take(f"dnat {self._family} to"):
            self._change_destination()
        elif self._take("masquerade"):
            self._emit(expressions.masquerade(is_fully_random=self._take("fully-random")))
        elif self._take("reject with tcp reset"):
            self._emit(expressions.reset())
        elif self._take("reject"):
            self._emit(expressions.reject(self._family))
        elif self._take("redirect to"):
            self._load_port()
            self._emit(expressions.redirect())
        elif self._take("tproxy to"):
            self._emit(expressions.deliver_unchanged(self._family, self._load_address_and_port()))
        else:
            return False
        return True

    def _set_mark(self) -> None:
        if self._load_fields() != [types.MARK]:
            raise ValueError("a mark is computed from the mark")
        self._emit(expressions.store_meta(_META_MARK))

    def _update_set(self) -> None:
        """Translates `@SET { FIELD }`."""
        name = _set_name(self._pop())
        (key,) = split_elements(self._pop())
        if key not in _FIELDS:
            raise ValueError(f"unknown field {key!r}")
        self._load_field(key, REGISTER)
        self._emit(expressions.update_set(name))

    def _match(self) -> None:
        keys = self._load_fields()
        if self._take("vmap"):
            self._emit(expressions.look_up_verdict(_set_name(self._pop())))
            return
        operator = self._pop() if self._next_is("!", *expressions.COMPARISONS) else ""
        text = self._pop()
        if text.startswith("{") and "," not in text:
            (text,) = split_elements(text)
        if text.startswith(("@", "{")) and operator in ("", "!="):
            self._emit(expressions.look_up(*self._name_set(text, keys), is_inverted=bool(operator)))
        elif len(keys) > 1:
            raise ValueError("several fields need a set")
        elif keys[0].is_bitmask and operator in ("", "!"):
            self._test_bits(keys[0].pack(text), is_inverted=bool(operator))
        else:
            self._compare(keys[0], operator or "==", text)

    def _test_bits(self, mask: bytes, *, is_inverted: bool) -> None:
        zero = bytes(len(mask))
        self._emit(expressions.mask_and_flip(mask, zero))
        self._emit(expressions.compare("==" if is_inverted else "!=", zero))

    def _compare(self, type_: NftType, operator: str, text: str) -> None:
        first, last = type_.bounds(text)
        if operator == "!" or (operator == "<" and first != last):
            raise ValueError(f"{operator} does not apply to {text}")
        if type_.is_native and (operator == "<" or first != last):
            self._emit(expressions.to_network_order(type_.size_bytes))
            first, last = type_.in_network_order(first), type_.in_network_order(last)
        if first == last:
            self._emit(expressions.compare(operator, first))
        elif "/" in text:
            self._emit(expressions.mask_and_flip(ip_network(text, strict=False).netmask.packed, bytes(len(first))))
            self._emit(expressions.compare(operator, first))
        else:
            self._emit(expressions.compare_range(operator, first, last))

    def _change_destination(self) -> None:
        """Translates `ADDRESS`, `FIELD`, `ADDRESS:PORT`, or `FIELDS map SET`, whose values are addresses with ports."""
        address_type = _ADDRESS_TYPES[self._family]
        port_register = REGISTER + address_type.size_bytes // 4
        if "map" in self._words:
            keys = self._load_fields()
            if not self._take("map"):
                raise ValueError(f"unknown word {self._pop()!r}")
            self._emit(expressions.look_up_value(*self._name_set(self._pop(), keys, (address_type, types.PORT))))
            self._emit(expressions.change_destination(self._family, port_register))
        elif self._next_is(self._family):
            if self._load_fields() != [address_type]:
                raise ValueError("the destination is no address")
            self._emit(expressions.change_destination(self._family, None))
        elif self._words and _DESTINATION.fullmatch(self._words[0]):
            self._emit(expressions.change_destination(self._family, self._load_address_and_port()))
        else:
            self._emit(expressions.load_constant(REGISTER, address_type.pack(self._pop())))
            self._emit(expressions.change_destination(self._family, None))

    def _load_address_and_port(self) -> int:
        """Loads `ADDRESS:PORT`. Returns the register of the port, which follows the address."""
        destination = _DESTINATION.fullmatch(text := self._pop())
        if destination is None:
            raise ValueError(f"{text!r} is not ADDRESS:PORT")
        address_type = _ADDRESS_TYPES[self._family]
        port_register = REGISTER + address_type.size_bytes // 4
        self._emit(expressions.load_constant(REGISTER, address_type.pack(destination["ipv6"] or destination["ipv4"])))
        self._emit(expressions.load_constant(port_register, types.PORT.pack(destination["port"])))
        return port_register

    def _load_port(self) -> None:
        text = self._pop()
        if not text.startswith(":"):
            raise ValueError(f"{text!r} is not :PORT")
        self._emit(expressions.load_constant(REGISTER, types.PORT.pack(text[1:])))

    def _load_fields(self) -> list[NftType]:
        """Loads `FIELD . FIELD …` into consecutive registers, or `FIELD and|or|xor VALUE`. Returns their types."""
        keys: list[NftType] = []
        register = REGISTER
        while not keys or self._take("."):
            keys.append(self._load_field(self._pop_field_name(), register))
            register += (keys[-1].size_bytes + 3) // 4
        if len(keys) == 1 and self._next_is("and", "or", "xor"):
            self._emit(_bitwise(self._pop(), keys[0].pack(self._pop())))
        return keys

    def _pop_field_name(self) -> str:
        words: list[str] = []
        while self._words and len(words) < _FIELD_WORDS_MAX:
            words.append(self._pop())
            if (name := " ".join(words)) in _FIELDS:
                return name
        raise ValueError(f"unknown words {' '.join(words)!r}")

    def _load_field(self, name: str, register: int) -> NftType:
        field = _FIELDS[name]
        if field.family not in ("", self._family):
            raise ValueError(f"{name!r} needs a table of the family {field.family}")
        if field.protocol:
            self._emit(load_meta(register, key=_META_PROTOCOL))
            self._emit(expressions.compare("==", types.PROTOCOL.pack(field.protocol), register))
        self._emit(field.load(register))
        return field.type

    def _name_set(self, text: str, keys: Sequence[NftType], values: Sequence[NftType] = ()) -> tuple[str, int | None]:
        """Returns the name and the number of `@SET`, or of `{ ELEMENTS }`, which it adds."""
        if text.startswith("@"):
            return _set_name(text), None
        elements = split_elements(text)
        shape = anonymous_shape(keys, values, elements)
        if shape.has_intervals and keys[0].is_native:
            self._emit(expressions.to_network_order(keys[0].size_bytes))
        return self._add_set(shape, elements)

    def _emit(self, expression: bytes) -> None:
        self._expressions.append(expression)

    def _next_is(self, *words: str) -> bool:
        return bool(self._words) and self._words[0] in words

    def _pop(self) -> str:
        if not self._words:
            raise ValueError("the rule ends too early")
        return self._words.popleft()

    def _take(self, phrase: str) -> bool:
        """Consumes some words if they are next."""
        words = phrase.split()
        if not self._next_is(words[0]) or list(self._words)[: len(words)] != words:
            return False
        for _ in words:
            self._words.popleft()
        return True


def _bitwise(operator: str, value: bytes) -> bytes:
    if operator == "and":
        return expressions.mask_and_flip(value, bytes(len(value)))
    if operator == "or":
        return expressions.mask_and_flip(bytes(byte ^ 0xFF for byte in value), value)
    return expressions.mask_and_flip(b"\xff" * len(value), value)


def _set_name(text: str) -> str:
    if not text.startswith("@") or not NAME.fullmatch(text[1:]):
        raise ValueError(f"{text!r} is not @SET")
    return text[1:]
