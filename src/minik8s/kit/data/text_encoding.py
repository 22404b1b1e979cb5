"""Converts text files of any encoding (byte-order marks, UTF-16, UTF-32, old Mac line ends) to plain UTF-8. Pure."""

import codecs
import re

_MARKS = (  # The order matters: the UTF-32 mark begins with the UTF-16 mark.
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
_CARRIAGE_RETURN = re.compile(rb"\r(?!\n)")


def as_utf8(data: bytes) -> bytes:
    """Returns the text as UTF-8 without a byte-order mark. A single carriage return becomes a line feed."""
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            data = _recode_to_utf8(data[len(mark) :], encoding)
            break
    else:
        if b"\0" in data[:2]:  # UTF-16 without a mark: the first character is an ASCII one.
            data = _recode_to_utf8(data, "utf-16-be" if data[:1] == b"\0" else "utf-16-le")
    return _CARRIAGE_RETURN.sub(b"\n", data) if b"\r" in data else data


def _recode_to_utf8(data: bytes, encoding: str) -> bytes:
    return data if encoding == "utf-8" else data.decode(encoding, errors="replace").encode()


def first_non_utf8_line(text: bytes) -> int:
    """Returns the number of the first line that is not valid UTF-8, for example in a legacy code page; else 0."""
    try:
        text.decode()
    except UnicodeDecodeError as error:
        return text.count(b"\n", 0, error.start) + 1
    return 0
