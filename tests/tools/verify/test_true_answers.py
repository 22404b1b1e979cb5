"""Each part of an answer that a caller was told must be true, and what it was not told is not held against it."""

import pytest

from minik8s.tools.verify.history import (
    CallResponse,
    Compare,
    Delete,
    DeleteResult,
    KeyValue,
    Put,
    PutResult,
    Range,
    RangeResult,
    Txn,
    TxnResult,
)
from tests.tools.verify.runs import Run

A, B = KeyValue("a", "1"), KeyValue("b", "2")
SWAP = Put("a", "new", has_previous=True)
INNER = Txn((Compare("a", "version", 1),), (Range("a"),), (Range("b"),))


@pytest.mark.parametrize(
    ("operation", "result", "is_true"),
    [
        (SWAP, PutResult(A), True),
        (SWAP, PutResult(), True),
        (SWAP, PutResult(KeyValue("a", "other")), False),
        (Put("new", "1", has_previous=True), PutResult(KeyValue("new", "other")), False),
        (Put("a", "new", lease=7), PutResult(B), True),
        (Range("a", "z"), RangeResult((B, A)), True),
        (Range("a", "z"), RangeResult((A,)), False),
        (Range("a"), RangeResult((KeyValue("b", "1"),)), False),
        (Range("a"), RangeResult((KeyValue("a", "1", mod_revision=1),)), False),
        (Range("a", "z", only="count"), RangeResult((), 2), True),
        (Range("a", "z", only="count"), RangeResult(()), False),
        (Delete("a", "z"), DeleteResult(1), False),
        (INNER, TxnResult(True, (RangeResult((A,)),)), True),
        (INNER, TxnResult(True, (RangeResult((B,)),)), False),
        (INNER, TxnResult(False, (RangeResult((B,)),)), False),
        (Txn((Compare("a", "version", 9),), failure=(Range("b"),)), TxnResult(False, (RangeResult((A,)),)), False),
    ],
)
@pytest.mark.parametrize("is_within_txn", [False, True])
def test_result_must_be_that_of_the_model(operation, result, is_true, is_within_txn):
    run = Run(Put("a", "1"), Put("b", "2"))
    if is_within_txn or isinstance(operation, Txn):
        request = Txn((Compare("b", "version", 9),), failure=(Put("_marker", "1"), operation))
        run.call(request, answer=CallResponse(0, (PutResult(), result), succeeded=False))
    else:
        run.call(operation, answer=CallResponse(0, (result,)))
    assert bool(run.mistakes()) != is_true


def test_results_that_cannot_be_told_apart_are_not_checked():
    run = Run(Put("a", "1"), Put("b", "2"))
    run.call(Txn(success=(Range("a"), Range("b"))), answer=CallResponse(0, (RangeResult((B,)),), succeeded=True))
    assert run.mistakes() == []


@pytest.mark.parametrize(("key", "mistakes"), [("a", []), ("missing", ["program: acknowledged write missing"])])
def test_put_with_ignore_value_needs_no_change_if_its_key_exists(key, mistakes):
    run = Run(Put("a", "1"))
    request = Txn((Compare("a", "value", "1"),), (Put(key, "", ignore_value=True),))
    run.call(request, attempts=0, answer=CallResponse(succeeded=True))
    assert run.mistakes() == mistakes


@pytest.mark.parametrize(("attempts", "mistakes"), [(1, []), (2, ["program: write applied twice"])])
def test_put_that_keeps_the_value_accounts_for_one_change_of_its_key(attempts, mistakes):
    run = Run(Put("a", "1"))
    run.call(Put("a", "", lease=7, ignore_value=True), attempts=attempts, answer=CallResponse())
    assert run.mistakes(only_writer=True) == mistakes


def test_acknowledged_txn_without_a_change_is_missing_if_one_of_its_values_is_absent():
    run = Run(Put("a", "1"))
    run.call(Txn(success=(Put("a", "1"), Put("b", "1"))), attempts=0, answer=CallResponse(succeeded=True))
    assert run.mistakes() == ["program: acknowledged write missing"]


@pytest.mark.parametrize(
    "compare", [Compare("a", "mod", 2, "not_equal"), Compare("a", "mod", 0), Compare("a", "version", 2)], ids=str
)
def test_condition_can_have_held_at_any_revision_during_its_call(compare):
    run = Run(Put("a", "1"))
    for request in (Put("a", "2"), Delete("a"), Put("a", "3")):
        run.apply(request)
    run.call(Txn((compare,), (Range("b"),)), attempts=0, answer=CallResponse(succeeded=True))
    assert run.mistakes() == []


def test_acknowledged_put_and_deletion_are_not_each_others_change():
    run = Run(Put("a", "1"), Put("b", "1"))
    run.apply(Txn(success=(Put("a", "2"), Put("b", ""))))
    run.call(Txn(success=(Put("a", "2"), Delete("b"))), attempts=0, answer=CallResponse(succeeded=True))
    run.apply(Txn(success=(Put("a", "3"), Delete("b"))))
    run.call(Txn(success=(Put("a", "3"), Put("b", ""))), attempts=0, answer=CallResponse(succeeded=True))
    assert run.mistakes() == ["program: acknowledged write missing"] * 2


@pytest.mark.parametrize("is_inner", [False, True])
def test_outcome_of_a_condition_must_fit_the_revision_of_its_change(is_inner):
    run = Run(Put("a", "1"))
    either = Txn((Compare("a", "version", 1),), (Put("b", "1"),), (Put("b", "1"),))
    false = TxnResult(False, (PutResult(),))
    request, result = (Txn(success=(either,)), TxnResult(True, (false,))) if is_inner else (either, false)
    run.call(request, answer=CallResponse(3, result.results, result.succeeded), layer="stub")
    assert run.mistakes()


@pytest.mark.parametrize("compare", [Compare("a", "mod", 2), Compare("a", "value", "1")], ids=str)
def test_swap_may_have_failed_at_any_revision_during_its_call(compare):
    run = Run(Put("a", "1"))
    for value in ("other", "another"):
        run.apply(Put("a", value))
    answer = CallResponse(0, (RangeResult((KeyValue("a", "another"),)),), succeeded=False)
    run.call(Txn((compare,), (Put("a", "2"),), (Range("a"),)), attempts=0, answer=answer)
    assert run.mistakes() == []
