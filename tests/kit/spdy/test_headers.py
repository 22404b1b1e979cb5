"""Blocks of headers."""

import zlib

from hypothesis import given
from hypothesis import strategies as st

from minik8s.kit.spdy import headers

texts = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=40)


@given(
    st.lists(
        st.dictionaries(texts.map(str.lower).filter(lambda name: name == name.lower()), texts, max_size=5), max_size=5
    )
)
def test_header_blocks_build_on_each_other(blocks):
    encoder, decoder = headers.HeaderBlockEncoder(), headers.HeaderBlockDecoder()
    assert [decoder.decode(encoder.encode(block)) for block in blocks] == blocks


def test_names_are_in_lower_case_and_the_first_of_several_values_counts():
    block = headers.HeaderBlockEncoder().encode({"streamType": "stdin\0stdout"})
    assert headers.HeaderBlockDecoder().decode(block) == {"streamtype": "stdin"}


def test_the_dictionary_is_the_one_zlib_names_in_spdy_3_streams():
    assert (len(headers.DICTIONARY), zlib.adler32(headers.DICTIONARY)) == (1423, 0xE3C6A7C2)
