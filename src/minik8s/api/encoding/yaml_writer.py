"""Writes all YAML of minik8s, so that Go's decoder reads the same values from it. Pure.

PyYAML's own writer would leave out the quotes of strings that only Go takes for something else, such as `y`, `1e3` and
`012345678901`. So the style of each scalar is chosen here, as go-yaml chooses it, and libyaml only lays out the text.
"""

import io
import math
import re
from collections.abc import Callable

import yaml

from minik8s.api.encoding.yaml_body import parse_plain_scalar
from minik8s.kit.data.bounded_cache import cached_for_short_texts

_WIDTH = 80  # length after which go-yaml wraps lines at spaces
# Go reads these as strings, or refuses them, but other readers of YAML 1.1 give them another type.
_TYPED_ELSEWHERE = re.compile(
    "|".join(
        (
            r"<<|=|[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN)",
            r"[-+]?(0b[01_]+|0x[0-9a-fA-F_]+|[0-9][0-9_]*)",  # integers of any size
            r"[-+]?([0-9][0-9_]*\.[0-9_]*|\.[0-9][0-9_]*)([eE][-+][0-9]+)?",  # 1_000.5e+3
            r"[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?",  # 22:22, a number in base 60
            r"\d{4}-\d\d?-\d\d?([Tt ]+\d\d?:\d\d?:\d\d?(\.\d*)?\s*(Z|[-+]\d\d?(:\d\d)?)?)?",  # 2006-01-02
        )
    )
)
_UNICODE_LINE_BREAK = re.compile("[\x85\u2028\u2029]")  # They survive only as escapes.
_WITHOUT_TAG = (True, True)  # `implicit` of a scalar: it needs no tag, neither without quotes nor with them


def dump_yaml(document: object, *, sort_keys: bool = True) -> str:
    """Formats a JSON tree like go-yaml. Raises ValueError for a string that is not Unicode."""
    stream = io.StringIO()
    emitter = yaml.CSafeDumper(stream, width=_WIDTH, allow_unicode=True)
    emitter.emit(yaml.StreamStartEvent())
    emitter.emit(yaml.DocumentStartEvent(explicit=False))
    _emit_value(emitter.emit, document, sort_keys)
    # The stream is not ended: libyaml would add the marker `...` after some strings, and texts could not be joined.
    emitter.emit(yaml.DocumentEndEvent(explicit=False))
    return stream.getvalue()


def _emit_value(emit: Callable[[yaml.Event], None], value: object, sort_keys: bool) -> None:
    if isinstance(value, str):
        emit(_string_event(value))
    elif isinstance(value, dict):
        emit(yaml.MappingStartEvent(anchor=None, tag=None, implicit=True))
        for key in sorted(value) if sort_keys else value:
            _emit_value(emit, key, sort_keys)
            _emit_value(emit, value[key], sort_keys)
        emit(yaml.MappingEndEvent())
    elif isinstance(value, list | tuple):
        emit(yaml.SequenceStartEvent(anchor=None, tag=None, implicit=True))
        for item in value:
            _emit_value(emit, item, sort_keys)
        emit(yaml.SequenceEndEvent())
    else:
        emit(yaml.ScalarEvent(None, None, _WITHOUT_TAG, _format_plain_scalar(value)))


@cached_for_short_texts(4096)  # The keys and most values of a list are the same in each of its objects.
def _string_event(text: str) -> yaml.ScalarEvent:
    return yaml.ScalarEvent(None, None, _WITHOUT_TAG, str(text), style=_string_style(text))


def _string_style(text: str) -> str | None:
    """Returns None for the plain style. libyaml adds quotes itself where the syntax needs them."""
    if not text.isascii() and _UNICODE_LINE_BREAK.search(text):
        return '"'
    if "\n" in text:
        return "|"
    if not isinstance(parse_plain_scalar(text), str) or _TYPED_ELSEWHERE.fullmatch(text):
        return '"'
    return None


def _format_plain_scalar(value: object) -> str:
    if value is None:
        return "null"
    if isinstance(value, int):  # also a bool
        return str(value).lower()
    if not isinstance(value, float):
        raise TypeError(f"a {type(value).__name__} is not part of a JSON tree")
    text = repr(value)
    if not math.isfinite(value):
        return text.replace("inf", ".inf").replace("nan", ".nan")
    return text if "." in text else text.replace("e", ".0e")  # YAML 1.1 wants a point in each float.
