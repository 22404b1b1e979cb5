"""An order of calls that a store could have seen, where there is one."""

import pytest

from minik8s.tools.verify.etcd_model import LEASE_NOT_FOUND, ModelState
from minik8s.tools.verify.history import (
    CallResponse,
    Delete,
    DeleteResult,
    LeaseGrant,
    Put,
    PutResult,
    Range,
    RangeResult,
    RecordedCall,
)
from minik8s.tools.verify.linearize import linearize
from tests.tools.verify.histories import A1, call, ranged

PUT_1 = CallResponse(2, (PutResult(),))


@pytest.mark.parametrize(
    "calls, expected",
    [
        pytest.param([call(Put("a", "1"), PUT_1, 0, 1), call(Range("a"), ranged(2, A1), 2, 3)], True, id="in sequence"),
        pytest.param([call(Put("a", "1"), PUT_1, 0, 1), call(Range("a"), ranged(1), 2, 3)], False, id="stale read"),
        pytest.param([call(Put("a", "1"), PUT_1, 0, 3), call(Range("a"), ranged(1), 1, 2)], True, id="concurrent read"),
        pytest.param([call(Range("a"), ranged(2, A1), 0, 1), call(Put("a", "1"), PUT_1, 2, 3)], False, id="foreseen"),
        pytest.param([call(Put("a", "1"), None, 0, 1), call(Range("a"), ranged(2, A1), 2, 3)], True, id="it happened"),
        pytest.param([call(Put("a", "1"), None, 0, 1), call(Range("a"), ranged(1), 2, 3)], True, id="it did not"),
        pytest.param(
            [
                call(Put("a", "1"), None, 0, 1),
                call(Range("a"), ranged(2, A1), 2, 3),
                call(Range("a"), ranged(1), 4, 5),
            ],
            False,
            id="it happened and was undone",
        ),
        pytest.param(
            [
                call(Put("a", "1"), None, 0, 1),
                call(Range("a"), ranged(1), 2, 3),
                call(Range("a"), ranged(2, A1), 4, 5),
            ],
            True,
            id="it happened late",
        ),
        pytest.param(
            [call(Put("a", "1"), PUT_1, 0, 1), call(Put("b", "2"), PUT_1, 0, 1)], False, id="one revision twice"
        ),
        pytest.param([call(Put("a", "1"), CallResponse(3, (PutResult(),)), 0, 1)], False, id="a revision nobody made"),
        pytest.param([call(Put("a", "1", 7), CallResponse(error=LEASE_NOT_FOUND), 0, 1)], True, id="no such lease"),
        pytest.param(
            [
                call(LeaseGrant(7), CallResponse(1), 0, 1),
                call(Put("a", "1", 7), CallResponse(error=LEASE_NOT_FOUND), 2, 3),
            ],
            False,
            id="a granted lease forgotten",
        ),
        pytest.param(
            [call(Put("a", "1"), PUT_1, 0, 1), call(Delete("a"), CallResponse(2, (DeleteResult(0),)), 2, 3)],
            False,
            id="a deletion that misses",
        ),
    ],
)
def test_linearization_is_found_exactly_when_one_exists(calls, expected):
    assert linearize(calls, ModelState()).is_linearizable is expected


def test_call_with_an_unknown_outcome_is_left_for_a_later_linearization():
    """An unknown grant that explains nothing is not taken for done: a later episode may tell."""
    calls = [
        RecordedCall(1, "s", 0.0, 0.1, LeaseGrant(3)),
        RecordedCall(2, "s", 0.1, 0.2, Put("a", "1")),
        RecordedCall(3, "s", 0.3, 0.4, Range("a"), CallResponse(2, (RangeResult((A1,)),))),
    ]
    outcome = linearize(calls, ModelState())
    assert outcome.is_linearizable
    assert [placed.call.client for placed in outcome.order] == [2, 3]
    assert [call.client for call in outcome.left] == [1]
    later = [*outcome.left, RecordedCall(4, "s", 0.5, 0.6, LeaseGrant(3), CallResponse(2))]
    assert linearize(later, outcome.state).is_linearizable
