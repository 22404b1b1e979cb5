"""What Go's JSON makes of invalid Unicode: U+FFFD stands for each wrong byte, and for half a surrogate pair."""

import json
import re

_SURROGATE = re.compile(r"[\ud800-\udfff]")  # also how Python holds a byte that is not UTF-8
# An escaped backslash, a whole pair, or a half. The first two are matched only to be skipped.
_ESCAPE = re.compile(r"\\(?:\\|u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2})|(?P<half>u(?i:d[89a-f][0-9a-f]{2})))")


def decode_utf8(data: bytes) -> str:
    """Decodes any bytes. Python's "replace" would put one character in the place of several wrong bytes."""
    try:
        return data.decode()
    except UnicodeDecodeError:
        return _SURROGATE.sub("\ufffd", data.decode(errors="surrogateescape"))


def replace_lone_surrogates(json_text: str) -> str:
    """Replaces the escapes of half pairs, which a client sends if it cuts a message within an emoji."""
    if r"\ud" not in json_text and r"\uD" not in json_text:
        return json_text
    return _ESCAPE.sub(lambda escape: r"\ufffd" if escape["half"] else escape[0], json_text)


def format_json(document: object) -> str:
    """Returns JSON without escapes of surrogates. A server-side apply is read as YAML, which does not allow them."""
    return _SURROGATE.sub("\ufffd", json.dumps(document, ensure_ascii=False))
