"""The integers of protobuf."""

import pytest
from google.protobuf.wrappers_pb2 import Int64Value

from minik8s.kit.data.varints import decode_varint, encode_varint


@pytest.mark.parametrize("number", [1, 127, 128, 2**14 - 1, 2**14, 2**63 - 1, -1, -(2**63)])
def test_number_is_encoded_as_by_the_protobuf_library_and_decoded_again(number):
    message = Int64Value(value=number).SerializeToString()
    assert encode_varint(number) == message[1:]
    assert decode_varint(memoryview(message), 1) == (number % 2**64, len(message))


@pytest.mark.parametrize(("data", "why"), [(b"", "EOF"), (b"\x80", "EOF"), (b"\x80" * 10 + b"\1", "overflow")])
def test_incomplete_or_endless_number_is_refused(data, why):
    with pytest.raises(ValueError, match=why):
        decode_varint(memoryview(data), 0)
