"""The model of a store answers as etcd does."""

from minik8s.tools.verify.etcd_model import COMPACTED, FUTURE, ModelState, execute_request
from minik8s.tools.verify.history import (
    CallResponse,
    Compact,
    Compare,
    Delete,
    DeleteResult,
    LeaseGrant,
    LeaseRevoke,
    Put,
    PutResult,
    Range,
    RangeResult,
    Txn,
)
from tests.tools.verify.histories import A1, ALL


def test_reference_model_returns_the_same_responses_as_etcd():
    state = ModelState()
    for request, answer in [
        (
            Txn((Compare("a", "mod", 0),), (Put("a", "1"), Range("a")), ()),
            CallResponse(2, (PutResult(), RangeResult((A1,))), True),
        ),
        (
            Txn((Compare("b", "value", "x", "not_equal"),), (), (Range("b"),)),
            CallResponse(2, (RangeResult(()),), False),
        ),
        (LeaseGrant(5), CallResponse(2)),
        (Put("b", "2", 5), CallResponse(3, (PutResult(),))),
        (Range("a", revision=4), CallResponse(error=FUTURE)),
        (Compact(3), CallResponse(3)),
        (Range("a", revision=2), CallResponse(error=COMPACTED)),
        (LeaseRevoke(5), CallResponse(4)),
        (Range(*ALL), CallResponse(4, (RangeResult((A1,)),))),
        (Delete("z"), CallResponse(4, (DeleteResult(0),))),
        (Delete(*ALL), CallResponse(5, (DeleteResult(1),))),
    ]:
        taken = execute_request(state, request)
        assert taken.answer == answer, request
        state = taken.state
