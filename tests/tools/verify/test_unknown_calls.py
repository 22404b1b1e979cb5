"""Calls without a response: which ones the checker may forget, and that it still finds those which it needs."""

import pytest

from minik8s.tools.verify import report
from minik8s.tools.verify.etcd_model import ModelState, execute_request
from minik8s.tools.verify.history import Compact, Compare, Delete, KeyValue, Put, QuiescentPoint, Range, Request, Txn
from minik8s.tools.verify.unknown_calls import can_still_have_effect
from tests.tools.verify.histories import call

STATE = ModelState(revision=9, compact_revision=4, keys=(KeyValue("a", "x", 2, 7, 2),))


def delete_if_unchanged(key: str, revision: int) -> Txn:
    return Txn((Compare(key, "mod", revision),), (Delete(key),), (Range(key),))


@pytest.mark.parametrize(
    ("sent", "is_possible"),
    [
        (delete_if_unchanged("a", 7), True),
        (delete_if_unchanged("a", 10), True),
        (delete_if_unchanged("a", 0), True),
        (delete_if_unchanged("a", 2), False),
        (delete_if_unchanged("deleted", 3), False),
        (Txn((Compare("a", "mod", 2),), (Range("a"),), (Delete("a"),)), True),
        (Txn((Compare("a", "mod", 2, "greater"),), (Delete("a"),)), True),
        (Compact(4), False),
        (Compact(5), True),
        (Delete("not there yet"), True),
    ],
)
def test_only_requests_that_can_never_change_anything_are_forgotten(sent: Request, is_possible: bool) -> None:
    assert can_still_have_effect(sent, STATE) == is_possible


@pytest.mark.parametrize(("sent", "is_linearizable"), [(5, True), (4, False)])
def test_each_unanswered_delete_explains_at_most_one_vanished_key(sent: int, is_linearizable: bool) -> None:
    records = [*(call(Delete("a"), None, 0, 1) for _ in range(sent)), QuiescentPoint(1)]
    state = ModelState()
    for second in range(2, 12, 2):
        put = execute_request(state, Put("a", str(second)))
        state = execute_request(put.state, Delete("a")).state
        read = execute_request(state, Range("a")).answer
        records += [
            call(Put("a", str(second)), put.answer, second, second + 0.5),
            call(Range("a"), read, second + 1, second + 1.5),
        ]
    assert report.verify(records).is_linearizable is is_linearizable


def test_size_of_a_search_does_not_grow_with_the_length_of_the_history(monkeypatch: pytest.MonkeyPatch) -> None:
    sizes, linearize = [], report.linearize

    def measure(calls, *arguments):
        sizes.append(len(calls))
        return linearize(calls, *arguments)

    monkeypatch.setattr(report, "linearize", measure)
    records, state = [], ModelState()
    for second in range(50):
        put = execute_request(state, Put("a", str(second)))
        records += [
            call(delete_if_unchanged("a", state.revision), None, second, second + 0.1),
            call(Delete("b"), None, second, second + 0.1),
            call(Put("a", str(second)), put.answer, second + 0.2, second + 0.3),
            QuiescentPoint(second),
        ]
        state = put.state
    assert report.verify(records).has_passed
    assert sizes[-1] == sizes[5]
