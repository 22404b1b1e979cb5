"""A call's revisions are bounded only by what was certainly seen before it, or written by a later call."""

import pytest

from minik8s.tools.verify.history import CallResponse, Compare, Delete, KeyValue, Put, Range, RangeResult, Txn
from tests.tools.verify.runs import Run

NOTHING = CallResponse()


def read(run: Run, key: str, value: str, **fields) -> None:
    run.call(Range(key), answer=CallResponse(0, (RangeResult((KeyValue(key, value),)),)), **fields)


@pytest.mark.parametrize("layer, culprit", [("program", "program"), ("stub", "store")])
def test_read_must_not_lack_what_an_earlier_response_has_shown_to_exist(layer, culprit):
    run = Run(Put("a", "old"))
    run.apply(Put("a", "new"))
    run.call(Delete("missing"), layer=layer)
    read(run, "a", "old", layer=layer)
    assert run.mistakes() == [f"{culprit}: stale read"]


def test_store_is_not_held_to_a_revision_that_only_the_program_states():
    run = Run(Put("a", "old"))
    run.call(Delete("missing"), answer=CallResponse(3))
    read(run, "a", "old", layer="client")
    run.apply(Put("a", "new"))
    assert run.mistakes() == []


@pytest.mark.parametrize("later_value, stated", [("new", 0), ("new", 3), ("old", 0)])
def test_later_put_that_another_writer_may_have_made_does_not_invalidate_an_earlier_read(later_value, stated):
    run = Run(Put("b", "old"))
    run.apply(Put("b", later_value) if not stated else Put("c", "other"))
    run.apply(Put("a", "1"))
    read(run, "a", "1")
    run.call(Put("b", later_value), attempts=int(later_value == "new"), answer=CallResponse(stated))
    assert not any("get" in mistake.text for mistake in run.judge().mistakes)


def test_put_of_an_unchanged_value_does_not_make_a_later_read_stale():
    run = Run(Put("a", "old"), Put("b", "1"))
    run.call(Put("b", "1"), attempts=0, answer=NOTHING)
    read(run, "a", "old")
    for request in (Put("a", "new"), Put("b", "1")):
        run.apply(request)
    assert run.mistakes() == []


def test_nested_txn_without_a_result_does_not_make_a_later_read_stale():
    run = Run(Put("a", "old"))
    request = Txn(success=(Txn((Compare("a", "version", 9),), (Put("b", "1"),)),))
    run.call(request, answer=CallResponse(succeeded=True))
    read(run, "a", "old")
    for request in (Put("a", "new"), Put("b", "1")):
        run.apply(request)
    assert run.mistakes() == []


def test_read_of_the_old_value_is_stale_after_a_txn_with_one_new_and_one_unchanged_write():
    run = Run(Put("a", "old"), Put("b", "1"))
    run.call(Txn(success=(Put("a", "new"), Put("b", "1"))), answer=CallResponse(succeeded=True))
    read(run, "a", "old")
    assert run.mistakes() == ["program: stale read"]


@pytest.mark.parametrize("layer", ["client", "stub"])
def test_lost_put_does_not_make_the_next_put_at_the_same_revision_a_mistake(layer):
    run = Run()
    run.call(Put("a", "lost"), attempts=0, answer=CallResponse(2), layer=layer)
    run.call(Put("a", "kept"), layer=layer)
    assert run.mistakes(only_writer=True) == ["store: acknowledged write missing"]
