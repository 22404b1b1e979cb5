"""A recorded history survives its file."""

import pytest

from minik8s.store.verify.history import BadHistory, QuiescentPoint, encode_line, read_history
from tests.store.verify.histories import history


def test_history_survives_a_file_round_trip():
    records = history(3)
    assert list(read_history(encode_line(record) for record in records)) == records


@pytest.mark.parametrize("line", [b"{", b"[]", b'{"type": "call"}', b'{"type": "nothing"}', b"\xff\n", b'"x"'])
def test_invalid_history_is_reported_with_its_line(line):
    with pytest.raises(BadHistory, match="line 2"):
        list(read_history([encode_line(QuiescentPoint(1)), line]))
