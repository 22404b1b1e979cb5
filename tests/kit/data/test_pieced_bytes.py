"""Pieces are read as one byte string."""

import pytest

from minik8s.kit.data.pieced_bytes import PiecedBytes, PieceReader


@pytest.mark.parametrize("size_bytes", range(1, 12))
def test_reads_of_any_size_return_the_joined_pieces(size_bytes):
    data = PiecedBytes([b"", b"abc", b"", b"d", b"efghij", b""], 10)
    reader = PieceReader(data)
    expected = [bytes(data)[start : start + size_bytes] for start in range(0, 12, size_bytes)]
    assert [reader.read(size_bytes) for _ in expected] == expected
    assert not reader.remaining_bytes
