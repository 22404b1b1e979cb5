"""A revision or a count in an answer must be true, and the store is blamed only by its own word."""

import pytest
from msgspec.structs import replace

from minik8s.store.verify.history import (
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
)
from tests.store.verify.runs import Run

WRONG = "program: wrong answer"


@pytest.mark.parametrize("revision, mistakes", [(3, []), (4, [WRONG]), (99, [WRONG])])
def test_list_must_be_true_at_the_revision_that_it_states(revision, mistakes):
    run = Run(Put("a", "1"), Put("b", "1"))
    answer = run.apply(Range("a", "c"))
    run.apply(Delete("a"))
    run.call(Range("a", "c"), attempts=0, answer=replace(answer, revision=revision))
    assert run.mistakes(has_account=True) == mistakes


@pytest.mark.parametrize("omitted, mistakes", [(0, []), (1, []), (2, [WRONG])])
def test_count_of_a_page_must_be_true_if_it_is_told(omitted, mistakes):
    run = Run(Put("b", "1"), Put("a", "1"))
    run.call(Range("a", "c", limit=1), answer=CallResponse(3, (RangeResult((run.state.get("a"),), omitted),)))
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("count, mistakes", [(0, []), (2, []), (1, [WRONG]), (5, [WRONG])])
def test_count_of_a_deletion_must_be_true_unless_a_retry_has_found_no_key(count, mistakes):
    run = Run(Put("a", "1"), Put("b", "1"))
    run.call(Delete("a", "c"), answer=CallResponse(0, (DeleteResult(count),)))
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("revision, mistakes, notes", [(2, [WRONG], 0), (3, [], 0), (4, [], 1), (5, [WRONG], 0)])
def test_put_must_be_in_effect_at_the_revision_that_it_states(revision, mistakes, notes):
    run = Run(Put("a", "old"))
    run.call(Put("a", "mine"), answer=CallResponse(revision))
    run.apply(Put("b", "other"))
    run.apply(Put("a", "other"))
    assert (run.mistakes(), len(run.judge().notes)) == (mistakes, notes)


def test_transaction_without_a_change_must_be_true_at_the_revision_that_it_states():
    run = Run(Put("a", "old"))
    request = Txn(success=(Range("a"),))
    answer = run.apply(request)
    run.apply(Put("a", "new"))
    run.call(request, attempts=0, answer=replace(answer, revision=3))
    assert run.mistakes() == [WRONG]


def test_store_is_not_blamed_for_a_write_that_the_program_has_acknowledged_too_early():
    run = Run(Put("a", "old"))
    run.call(Put("a", "new"), attempts=0)
    run.call(Range("a"), layer="client")
    run.apply(Put("a", "new"))
    report = run.judge()
    assert not report.mistakes and "contradict what the program's own code has reported" in report.notes[0]
    exact = run.judge(only_writer=True)
    assert not exact.mistakes and "acknowledged a write too early" in exact.unjudged[0]
    run.call(Put("b", "lost"), attempts=0)
    assert run.mistakes(only_writer=True) == ["program: acknowledged write missing"]


def test_store_is_blamed_for_a_read_that_goes_back_behind_its_own_answer():
    run = Run(Put("a", "old"))
    run.apply(Put("a", "new"))
    for value in ("new", "old"):
        run.call(Range("a"), layer="client", answer=CallResponse(0, (RangeResult((KeyValue("a", value),)),)))
    assert run.mistakes() == ["store: stale read"]


@pytest.mark.parametrize("layer, mistakes", [("client", []), ("stub", ["store: acknowledged write missing"])])
def test_only_the_client_can_take_an_equal_put_for_its_own(layer, mistakes):
    run = Run()
    run.call(Put("a", "1"), layer=layer)
    run.call(Put("a", "1"), layer=layer, attempts=0, answer=CallResponse(2))
    run.overlap(2)
    assert run.mistakes() == mistakes


def test_mistake_that_rests_on_the_author_of_a_value_is_marked_as_assumed():
    run = Run()
    run.apply(Put("a", "1"))
    run.call(Range("a"), answer=CallResponse(0, (RangeResult((KeyValue("a", "1"),)),)))
    run.call(Put("a", "1"), attempts=0)
    assert [mistake.is_assumed for mistake in run.judge().mistakes] == [True]


@pytest.mark.parametrize("field", ["create_revision", "version"])
def test_numbers_of_a_key_must_be_true(field):
    run = Run()
    run.call(Put("a", "1"))
    run.call(Range("a"), answer=CallResponse(2, (RangeResult((replace(run.state.get("a"), **{field: 9}),)),)))
    assert run.mistakes() == [WRONG]


def test_false_revision_does_not_make_a_later_read_look_stale():
    run = Run()
    run.call(Put("a", "1"), answer=CallResponse(3))
    run.call(Range("a"))
    run.apply(Put("a", "2"))
    assert run.mistakes() == [WRONG]


def test_transaction_whose_answer_is_rebuilt_after_a_retry_may_count_no_key():
    run = Run(Put("a", "1"))
    request = Txn((Compare("a", "version", 1),), (Delete("a"),))
    run.call(request, answer=CallResponse(0, (DeleteResult(0),), succeeded=True))
    assert run.mistakes(only_writer=True) == []


def test_store_is_not_held_to_what_the_program_says_it_has_read():
    run = Run(Put("a", "old"))
    run.call(Range("a"), answer=CallResponse(0, (RangeResult((KeyValue("a", "new"),)),)))
    run.call(Range("a"), layer="client", answer=CallResponse(0, (RangeResult((KeyValue("a", "old"),)),)))
    run.apply(Put("a", "new"))
    assert run.mistakes() == []


@pytest.mark.parametrize("layer, mistakes", [("program", []), ("client", ["store: wrong answer"])])
def test_only_a_program_may_count_no_key_for_its_own_deletion(layer, mistakes):
    run = Run(Put("a", "1"))
    answer = CallResponse(run.state.revision + 1, (PutResult(), DeleteResult(0)), succeeded=True)
    run.call(Txn(success=(Put("b", "1"), Delete("a"))), answer=answer, layer=layer)
    assert run.mistakes() == mistakes
