"""The lines of a run are read as other languages write them, and a wrong one is refused."""

import json

import pytest

from minik8s.tools.verify.history import BadHistory, Compare, Txn
from minik8s.tools.verify.run_format import RunEnd, contains, is_run, prefix_range, read_run

START = b'{"type": "run", "format": 2, "revision": 1}\n'
END = b'{"type": "end", "at_s": 1, "revision": 1}\n'
WATCH = {"type": "watch", "id": 1, "at_s": 1, "key": "a"}


def call(**fields) -> dict:
    return {"type": "call", "begin_s": 1, "end_s": 1, "request": {"type": "txn"}, "outcome": "unknown"} | fields


def read(*lines: dict | bytes) -> list:
    encoded = [line if isinstance(line, bytes) else json.dumps(line).encode() + b"\n" for line in lines]
    return list(read_run([START, *encoded]))[1:]


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        ([call(end_s=0)], "ends before it begins"),
        ([call(outcome="ok")], "needs the field `succeeded`"),
        ([WATCH, WATCH], "another watch has the id 1"),
        ([{"type": "watch_end", "id": 1, "at_s": 1, "reason": "closed"}], "no earlier line starts a watch"),
        ([WATCH | {"key": "\u0100"}], "Latin-1"),
        ([END[:-10] + b"\n"], "line 2"),
        ([b'{"type": "unknown"}'], "line 2"),
    ],
)
def test_wrong_line_is_refused(lines, reason):
    with pytest.raises(BadHistory, match=reason):
        read(*lines)


def test_empty_lines_and_a_last_line_that_was_cut_off_are_left_out():
    assert read(b" \r\n", END, END[:-10]) == [RunEnd(1, 1)]


def test_each_byte_is_allowed_in_a_key():
    assert read(WATCH | {"key": "\0\xff"})[0].key == "\0\xff"


def test_conditions_get_the_type_of_their_target_also_in_inner_and_earlier_transactions():
    inner = {"type": "txn", "compare": [{"key": "a", "target": "mod", "value": "5"}]}
    outer = {
        "type": "txn",
        "compare": [{"key": "a", "target": "value", "value": 5}],
        "success": [inner],
        "failure": [inner],
    }
    [record] = read(call(request=outer, earlier=[inner]))
    typed = Txn((Compare("a", "mod", 5),))
    assert (record.request, record.earlier) == (Txn((Compare("a", "value", "5"),), (typed,), (typed,)), (typed,))


def test_first_line_tells_a_run_from_other_files():
    assert is_run(START) and not is_run(b'{"type": "\xff"}')
    for later_line in (END, json.dumps(WATCH).encode(), json.dumps(call()).encode()):
        with pytest.raises(BadHistory, match="first line"):
            is_run(later_line)


@pytest.mark.parametrize(
    ("prefix", "key_range"), [("", ("\0", "\0")), ("\xff", ("\xff", "\0")), ("a\xff", ("a\xff", "b"))]
)
def test_range_of_a_prefix_ends_as_in_etcd(prefix, key_range):
    assert prefix_range(prefix) == key_range


@pytest.mark.parametrize(
    ("outer", "inside", "outside"),
    [
        (("b", ""), [("b", "")], [("b", "c"), ("c", "")]),
        (("b", "\0"), [("b", ""), ("c", "\0")], [("a", "c")]),
        (("b", "d"), [("b", "d"), ("c", "")], [("a", "c"), ("d", ""), ("c", "e"), ("c", "\0")]),
    ],
)
def test_range_contains_another_only_with_all_its_keys(outer, inside, outside):
    assert [inner for inner in (*inside, *outside) if contains(outer, *inner)] == inside


@pytest.mark.parametrize(
    "fields, only_writer",
    [
        (b'"format": 2', False),
        (b'"format": 2, "only_writer": true', True),
        (b'"format": 3', True),
        (b'"format": 3, "only_writer": false', False),
    ],
)
def test_only_writer_is_the_default_from_format_3_on(fields, only_writer):
    (start,) = read_run([b'{"type": "run", "revision": 1, %s}\n' % fields])
    assert start.only_writer is only_writer
