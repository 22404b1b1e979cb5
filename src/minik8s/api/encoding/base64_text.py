"""Decodes base64 as Go does for a field of bytes: line breaks are ignored, and the padding must be exact."""

import binascii
import contextlib
import string

_BASE64 = frozenset(string.ascii_letters.encode() + string.digits.encode() + b"+/")


def decode_base64(text: str) -> bytes:
    """Returns the bytes. Raises ValueError with Go's message."""
    digits = text.replace("\r", "").replace("\n", "")
    if len(digits) % 4 == 0 and not digits.endswith("==="):  # Some versions of Python accept surplus padding.
        with contextlib.suppress(ValueError):
            return binascii.a2b_base64(digits, strict_mode=True)
    raise ValueError(f"illegal base64 data at input byte {_invalid_base64_offset(text)}")


def _invalid_base64_offset(text: str) -> int:
    """The offset in Go's error message: an invalid character, or the start of an incomplete group of four."""
    data = text.encode()
    digits = 0  # in the current group
    for index, byte in enumerate(data):
        if byte in b"\r\n":
            continue
        if byte in _BASE64:
            digits = (digits + 1) % 4
        elif byte != ord("=") or digits < 2:
            return index
        else:
            rest = data[index + 1 :].translate(None, b"\r\n")
            if digits == 2 and not rest:
                return len(data)
            # Missing second "=", or data after the end.
            return index if digits == 2 and rest[:1] != b"=" else index + 3 - digits + 1
    return len(data) - digits
