"""A recorded history survives its file."""

import pytest

from minik8s.tools.verify import history as h
from minik8s.tools.verify.history import BadHistory, QuiescentPoint, encode_line, read_history
from minik8s.tools.verify.report import verify
from tests.tools.verify.histories import history


def test_history_survives_a_file_round_trip():
    records = history(3)
    assert list(read_history(encode_line(record) for record in records)) == records


@pytest.mark.parametrize("succeeded", [True, False])
def test_nested_transaction_in_a_file_is_judged_by_the_state_before_its_first_write(succeeded):
    read = (h.Range("a", "c", limit=1, descending=True),)
    nested = h.Txn((h.Compare("a", "version", 0, end="c"),), read, read)
    page = h.RangeResult((h.KeyValue("b", "2", 2, 2, 1),), omitted=1, more=True)
    answer = h.CallResponse(2, (h.PutResult(), h.PutResult(), h.TxnResult(succeeded, (page,))), succeeded=True)
    call = h.RecordedCall(1, "m", 0, 1, h.Txn(success=(h.Put("a", "1"), h.Put("b", "2"), nested)), answer)
    assert verify(read_history([encode_line(call)])).has_passed == succeeded


@pytest.mark.parametrize("line", [b"{", b"[]", b'{"type": "call"}', b'{"type": "nothing"}', b"\xff\n", b'"x"'])
def test_invalid_history_is_reported_with_its_line(line):
    with pytest.raises(BadHistory, match="line 2"):
        list(read_history([encode_line(QuiescentPoint(1)), line]))
