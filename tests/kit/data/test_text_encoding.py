"""Text files as people save them."""

import pytest

from minik8s.kit.data.text_encoding import as_utf8, first_non_utf8_line

TEXT = "a: ü\nb: 2\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("end", ["\n", "\r", "\r\n"])
def test_utf8_utf16_and_utf32_text_is_converted_to_the_same_utf8(encoding, end):
    assert as_utf8(TEXT.replace("\n", end).encode(encoding)) == TEXT.encode()


def test_line_number_of_non_utf8_text_is_found():
    assert first_non_utf8_line(TEXT.encode()) == 0
    assert first_non_utf8_line(b"a: 1\n" + TEXT.encode("latin-1")) == 2


def test_invalid_utf8_after_a_byte_order_mark_is_not_replaced():
    assert first_non_utf8_line(as_utf8("a: 1\n".encode("utf-8-sig") + TEXT.encode("latin-1"))) == 2
