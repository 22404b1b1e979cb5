"""Blocks of headers."""

import zlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.kit.spdy import headers

texts = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=40)


@pytest.mark.long
@given(
    st.lists(
        st.dictionaries(texts.map(str.lower).filter(lambda name: name == name.lower()), texts, max_size=5), max_size=5
    )
)
def test_consecutive_header_blocks_round_trip_through_one_zlib_stream(blocks):
    encoder, decoder = headers.HeaderBlockEncoder(), headers.HeaderBlockDecoder()
    assert [decoder.decode(encoder.encode(block)) for block in blocks] == blocks


def test_header_names_are_lowercased_and_only_the_first_value_is_kept():
    block = headers.HeaderBlockEncoder().encode({"streamType": "stdin\0stdout"})
    assert headers.HeaderBlockDecoder().decode(block) == {"streamtype": "stdin"}


def test_zlib_dictionary_has_the_length_and_checksum_of_spdy_3():
    assert (len(headers.DICTIONARY), zlib.adler32(headers.DICTIONARY)) == (1423, 0xE3C6A7C2)
