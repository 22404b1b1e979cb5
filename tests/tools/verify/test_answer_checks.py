"""A revision or a count in an answer must be true, and the store is blamed only by its own word."""

import pytest
from msgspec.structs import replace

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
)
from tests.tools.verify.runs import Run

WRONG = "program: wrong answer"
STALE = "program: stale read"


@pytest.mark.parametrize("revision, mistakes", [(3, []), (4, [WRONG]), (99, [WRONG])])
def test_list_must_be_true_at_the_revision_that_it_states(revision, mistakes):
    run = Run(Put("a", "1"), Put("b", "1"))
    answer = run.apply(Range("a", "c"))
    run.apply(Delete("a"))
    run.call(Range("a", "c"), attempts=0, answer=replace(answer, revision=revision))
    assert run.mistakes(has_account=True) == mistakes


@pytest.mark.parametrize("omitted, mistakes", [(0, []), (1, []), (2, [WRONG])])
def test_omitted_count_of_a_page_is_checked_unless_it_is_zero(omitted, mistakes):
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
def test_client_layer_may_return_the_revision_of_an_equal_concurrent_put_but_a_stub_may_not(layer, mistakes):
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
    assert [mistake.is_assumed for mistake in run.judge(only_writer=True).mistakes] == [True]
    assert run.judge().has_passed and "`only_writer=True`" in run.judge().notes[0]


@pytest.mark.parametrize("field", ["create_revision", "version"])
def test_wrong_create_revision_or_version_is_a_wrong_answer(field):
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


def test_conditional_delete_may_report_zero_deleted_keys_after_a_retry():
    run = Run(Put("a", "1"))
    request = Txn((Compare("a", "version", 1),), (Delete("a"),))
    run.call(request, answer=CallResponse(0, (DeleteResult(0),), succeeded=True))
    assert run.mistakes(only_writer=True) == []


def test_read_reported_by_the_program_does_not_make_a_later_client_read_stale():
    run = Run(Put("a", "old"))
    run.call(Range("a"), answer=CallResponse(0, (RangeResult((KeyValue("a", "new"),)),)))
    run.call(Range("a"), layer="client", answer=CallResponse(0, (RangeResult((KeyValue("a", "old"),)),)))
    run.apply(Put("a", "new"))
    assert run.mistakes() == []


@pytest.mark.parametrize("layer, mistakes", [("program", []), ("client", ["store: wrong answer"])])
def test_wrong_deleted_count_of_zero_is_accepted_from_a_program_but_not_from_the_client(layer, mistakes):
    run = Run(Put("a", "1"))
    answer = CallResponse(run.state.revision + 1, (PutResult(), DeleteResult(0)), succeeded=True)
    run.call(Txn(success=(Put("b", "1"), Delete("a"))), answer=answer, layer=layer)
    assert run.mistakes() == mistakes


def only_mistake(run: Run) -> tuple[str, str]:
    [mistake] = run.judge(has_account=True).mistakes
    return mistake.kind, mistake.text


@pytest.mark.parametrize("revision, value, mistakes", [(2, "1", []), (2, "2", [WRONG]), (1, "2", [WRONG])])
def test_read_of_a_past_revision_must_be_true_at_that_revision(revision, value, mistakes):
    run = Run()
    run.call(Put("a", "1"))
    run.call(Put("a", "2"))
    run.call(Range("a", revision=revision), attempts=0, answer=CallResponse(3, (RangeResult((KeyValue("a", value),)),)))
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("results", [(), (PutResult(),)])
def test_read_whose_result_is_not_recorded_is_not_checked(results):
    run = Run(Put("a", "1"))
    run.call(Range("a"), answer=CallResponse(0, results))
    assert run.mistakes() == []


@pytest.mark.parametrize(
    "stated, serializable, value, mistakes",
    [
        (3, False, "old", [STALE]),
        (3, True, "old", [WRONG]),
        (2, False, "old", [STALE]),
        (2, True, "old", []),
        (2, False, "new", [WRONG]),
        (1, False, "old", [WRONG]),
    ],
)
def test_read_is_called_stale_only_if_its_result_is_old(stated, serializable, value, mistakes):
    run = Run()
    run.call(Put("a", "old"))
    run.call(Put("a", "new"))
    answer = CallResponse(stated, (RangeResult((KeyValue("a", value),)),))
    run.call(Range("a", serializable=serializable), answer=answer)
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("stated", [0, 2])
def test_serializable_read_may_be_older_than_the_account(stated):
    run = Run(Put("a", "old"), Put("a", "new"))
    result = RangeResult((KeyValue("a", "old", 2, 2, 1),))
    run.call(Range("a", serializable=True), answer=CallResponse(stated, (result,)))
    request = Txn(success=(Range("a", serializable=True),))
    run.call(request, answer=CallResponse(2, (result,), succeeded=True))
    report = run.judge()
    assert report.has_passed and report.notes[0].endswith("serializable ones: 2.")


def test_serializable_read_must_not_invent_a_newer_version():
    run = Run(Put("a", "1"))
    run.call(Range("a", serializable=True), answer=CallResponse(0, (RangeResult((KeyValue("a", "2", 2, 3, 2),)),)))
    assert run.mistakes() == [WRONG]


@pytest.mark.parametrize("stated", [0, 2])
def test_serializable_transaction_that_is_not_old_must_be_true(stated):
    run = Run(Put("a", "1"))
    answer = CallResponse(stated or 3, (RangeResult((KeyValue("a", "made up"),)),), succeeded=True)
    run.call(Txn(success=(Range("a", serializable=True),)), answer=answer, layer="stub")
    assert run.mistakes() == ["store: wrong answer"]


@pytest.mark.parametrize("request_", [Put("a", "2"), Delete("missing")], ids=["with a change", "without one"])
def test_write_must_not_state_a_revision_of_the_future(request_):
    run = Run(Put("a", "1"))
    run.call(request_, answer=CallResponse(9))
    assert "did not exist when it returned" in only_mistake(run)[1]


def test_write_that_is_applied_after_a_later_call_was_acknowledged_too_early():
    run = Run()
    run.call(Put("a", "1"), attempts=0)
    run.call(Put("b", "1"), layer="stub")
    run.apply(Put("a", "1"))
    kind, text = only_mistake(run)
    assert kind == "acknowledged write missing" and "before it was applied at revision 3" in text


def test_all_writes_of_a_transaction_must_be_in_effect_at_the_revision_that_it_states():
    run = Run()
    run.call(Txn(success=(Put("a", "1"), Put("b", "1"))), answer=CallResponse(3, succeeded=True))
    run.apply(Put("b", "other"))
    assert "states revision 3, but was applied at revision 2" in only_mistake(run)[1]


def test_transaction_that_ignores_its_condition_is_named_with_its_revision():
    run = Run(Put("a", "old"))
    request = run.swap("a", "mine")
    run.apply(Put("a", "other"))
    run.apply(Put("a", "mine"))
    run.call(request, attempts=0, answer=CallResponse(4, succeeded=True))
    kind, text = only_mistake(run)
    assert kind == "wrong answer" and "at revision 4, where its conditions choose the other branch" in text


@pytest.mark.parametrize("stated", [0, 2])
def test_two_calls_cannot_both_have_created_a_key(stated):
    run = Run()
    request = run.swap("a", "1")
    run.call(request)
    run.call(request, attempts=0, answer=CallResponse(stated, succeeded=True))
    run.overlap(2)
    kind, text = only_mistake(run)
    assert kind == "acknowledged write missing" and "revision 2 is that of another call" in text


@pytest.mark.parametrize("succeeded, verb", [(True, "has succeeded"), (False, "has not succeeded")])
@pytest.mark.parametrize("stated", [0, 2])
def test_false_outcome_of_a_condition_is_a_wrong_answer(succeeded, verb, stated):
    run = Run(Put("a", "1"))
    request = Txn((Compare("a", "version", int(not succeeded)),), (Range("a"),))
    run.call(request, answer=CallResponse(stated, succeeded=succeeded))
    kind, text = only_mistake(run)
    assert kind == "wrong answer" and verb in text


@pytest.mark.parametrize("value, stated", [("1", 2), ("2", 3)], ids=["earlier put", "other value"])
def test_acknowledged_put_is_missing_if_its_revision_is_an_earlier_put_or_another_value(value, stated):
    run = Run(Put("a", "1"))
    run.apply(Put("a", "other"))
    run.call(Put("a", value), layer="client", attempts=0, answer=CallResponse(stated))
    assert run.mistakes() == ["store: acknowledged write missing"]


def test_wrong_count_of_a_deletion_is_named_with_the_true_one():
    run = Run(Put("a", "1"), Put("b", "1"))
    run.call(Delete("a", "c"), answer=CallResponse(0, (DeleteResult(5),)))
    assert "counted 5 deleted keys, but had 2" in only_mistake(run)[1]


A = KeyValue("a", "1", 2, 2, 1)
B = KeyValue("b", "2", 3, 3, 1)


@pytest.mark.parametrize(
    "read, result, returned, stored",
    [
        (Range("a", "z"), RangeResult((A,)), 'returned no key for "b"', 'had "2" of revision 3'),
        (Range("a", "z"), RangeResult((A, B, KeyValue("c", "3"))), 'returned "3" for "c"', "had no key"),
        (Range("a"), RangeResult((replace(A, version=7),)), 'returned "1" of revision 2,', "another version number"),
        (Range("a", "z", limit=1), RangeResult((A,), 4), "counted 5 keys", "had 2."),
    ],
)
def test_wrong_read_is_described_by_its_first_difference(read, result, returned, stored):
    run = Run(Put("a", "1"), Put("b", "2"))
    run.call(read, answer=CallResponse(3, (result,)))
    _, text = only_mistake(run)
    assert returned in text and stored in text
