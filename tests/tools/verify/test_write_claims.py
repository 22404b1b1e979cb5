"""Calls and changes are matched, so that only what no assignment explains is left over."""

from unittest.mock import create_autospec

import pytest
from msgspec.structs import replace

from minik8s.tools.verify.history import CallResponse, Compare, Delete, DeleteResult, Put, Txn
from minik8s.tools.verify.store_account import StoreAccount
from tests.tools.verify.runs import SLOW_S, Run

NOTHING = CallResponse()
SUCCEEDED = CallResponse(succeeded=True)
MISSING = "program: acknowledged write missing"


@pytest.mark.parametrize("only_writer", [False, True])
def test_two_racing_updates_pass_if_the_one_that_retried_returns_first(only_writer):
    run = Run()
    first = run.swap("count", "1")
    run.apply(first)
    run.call(run.swap("count", "2"), earlier=(first,), answer=SUCCEEDED, takes_s=SLOW_S)
    run.call(first, attempts=0, answer=SUCCEEDED)
    run.overlap(2)
    report = run.judge(only_writer=only_writer)
    assert report.has_passed and not report.notes


def test_one_change_is_not_the_write_of_two_updates():
    run = Run()
    increment = run.swap("count", "1")
    run.call(increment, answer=SUCCEEDED)
    run.apply(Put("count", "1"))
    run.call(increment, attempts=0, answer=SUCCEEDED)
    run.overlap(2)
    (mistake,) = run.judge().mistakes
    assert "its change at revision 2 is that of another call, too" in mistake.text and not mistake.is_assumed


def test_update_may_skip_the_write_of_the_value_that_it_has_read():
    run = Run(Put("state", "done"))
    run.call(run.swap("state", "done"), attempts=0, answer=SUCCEEDED)
    assert run.mistakes(only_writer=True) == []


def test_one_change_goes_to_the_conditional_create_and_not_to_an_equal_concurrent_put():
    run = Run()
    creation = run.swap("a", "1")
    run.call(Put("a", "1"), attempts=0, answer=NOTHING)
    run.call(creation, answer=SUCCEEDED)
    run.overlap(2)
    assert run.mistakes(only_writer=True) == []


def test_put_is_matched_to_the_later_change_if_an_unanswered_swap_explains_the_earlier():
    run = Run()
    run.call(run.swap("a", "1"), outcome="unknown")
    run.call(Put("a", "1"), answer=NOTHING)
    run.overlap(2)
    assert run.mistakes(only_writer=True) == []


def test_revision_with_two_keys_is_matched_to_the_txn_and_not_to_a_concurrent_put():
    run = Run()
    run.call(Txn(success=(Put("a", "1"), Put("b", "1"))), outcome="unknown")
    run.call(Put("a", "1"), answer=NOTHING)
    run.overlap(2)
    assert run.mistakes(only_writer=True) == []


def test_deletion_does_not_take_the_end_of_a_lease_for_its_own_change():
    run = Run(Put("a", "1", lease=7))
    run.apply(Delete("a"))
    run.call(Put("a", "2"))
    run.call(Delete("a"), answer=NOTHING)
    run.overlap(2)
    assert run.mistakes(only_writer=True) == []


def test_two_deletions_cannot_both_count_the_same_key():
    run = Run(Put("a", "1"))
    for _ in range(2):
        run.call(Delete("a"), answer=CallResponse(0, (DeleteResult(1),)))
    run.overlap(2)
    assert run.mistakes() == [MISSING]


@pytest.mark.parametrize("layer", ["program", "stub", "client"])
@pytest.mark.parametrize("tells_results", [False, True])
def test_successful_txn_with_a_failed_nested_condition_is_no_mistake(layer, tells_results):
    run = Run(Put("owner", "a"))
    request = Txn(success=(Txn((Compare("owner", "version", 0),), (Put("owner", "b"),)),))
    answer = run.apply(request)
    run.call(request, layer=layer, answer=answer if tells_results else CallResponse(answer.revision, (), True))
    assert run.mistakes() == []


def test_inner_condition_that_fails_because_of_the_first_attempt_is_named():
    run = Run()
    run.call(Txn(success=(Txn((Compare("owner", "version", 0),), (Put("owner", "me"),)),)), attempts=2)
    assert run.mistakes(only_writer=True) == ["program: failed write applied"]


def test_put_that_is_applied_after_a_later_call_was_acknowledged_too_early():
    run = Run()
    run.call(Put("a", "1"), attempts=0)
    run.call(Put("b", "1"))
    run.apply(Put("a", "1"))
    (mistake,) = run.judge(only_writer=True).mistakes
    assert "acknowledged before it was applied at revision 3" in mistake.text


def test_update_whose_earlier_round_was_applied_instead_gets_a_note():
    run = Run()
    first = run.swap("count", "1")
    run.apply(first)
    run.call(run.swap("count", "2"), attempts=0, earlier=(first,), answer=SUCCEEDED)
    report = run.judge(only_writer=True)
    assert report.has_passed and "an earlier round" in report.notes[0]


def test_change_of_a_failed_put_is_not_matched_to_a_put_that_begins_later():
    run = Run()
    run.call(Put("a", "up"), answer=NOTHING)
    run.call(Put("a", "up"), outcome="failed")
    run.wait(SLOW_S)
    run.call(Put("a", "up"), answer=NOTHING)
    (mistake,) = run.judge(only_writer=True).mistakes
    assert "was applied at revision 3, but" in mistake.text


def test_update_whose_first_and_last_round_were_both_applied_is_reported_as_applied_twice():
    run = Run()
    first = run.swap("count", "1")
    run.apply(first)
    last = run.swap("count", "2")
    run.call(last, earlier=(first,), takes_s=SLOW_S)
    run.call(last, attempts=0, outcome="unknown")
    run.overlap(2)
    assert run.mistakes(only_writer=True) == ["program: write applied twice"]


def test_condition_on_a_key_from_before_the_run_can_hold_at_a_later_revision():
    run = Run(Put("fence", "1"), Put("a", "old"))
    run.apply(Put("a", "new"))
    run.call(Txn((Compare("fence", "mod", 2),), (Put("a", "new"),)), answer=SUCCEEDED, attempts=0)
    run.call(Txn((Compare("fence", "mod", 2),), (Put("a", "new"),)), answer=SUCCEEDED, attempts=0)
    run.overlap(2)
    assert run.mistakes() == []


@pytest.mark.parametrize("movable", ["ax", "by"])
def test_txn_is_missing_if_its_only_fitting_revision_is_needed_by_another_call(movable):
    def claim(keys: str) -> Txn:
        return Txn((Compare(keys[0], "version", 0),), tuple(Put(key, "1") for key in keys))

    run = Run()
    for request in (claim("abxy"), Delete(movable[0]), claim(movable + "z")):
        run.apply(request)
    for keys in ("ax", "by", "ab"):
        run.call(claim(keys), attempts=0, answer=SUCCEEDED)
    run.records[-3:] = [replace(call, begin_s=0) for call in run.records[-3:]]
    for _ in range(8):  # The two others are a set, whose order changes.
        assert run.mistakes() == [MISSING]


@pytest.mark.parametrize("value, mistakes", [("idle", []), ("busy", [MISSING])])
def test_successful_swap_without_a_change_is_missing_unless_it_puts_the_compared_value(value, mistakes):
    run = Run(Put("a", "idle"))
    run.call(Txn((Compare("a", "value", "idle"),), (Put("a", value),)), attempts=0, answer=SUCCEEDED)
    assert run.mistakes() == mistakes


def test_work_for_lost_updates_of_two_values_grows_with_their_number(monkeypatch):
    def evaluations(rounds: int) -> int:
        run = Run(Put("a", "0"))
        for old, new in ("01", "10") * rounds:
            for _ in range(2):
                run.call(Txn((Compare("a", "value", old),), (Put("a", new),)), answer=SUCCEEDED)
            run.overlap(2)
        succeeds.reset_mock()
        assert set(run.mistakes()) == {MISSING}
        return succeeds.call_count

    succeeds = create_autospec(StoreAccount.succeeds, side_effect=StoreAccount.succeeds)
    monkeypatch.setattr(StoreAccount, "succeeds", succeeds)
    assert evaluations(20) < 2.5 * evaluations(10)
