"""A watch owes its caller exactly the changes that it has asked for, and is accused only of what the account proves."""

import pytest

from minik8s.tools.verify.history import Delete, Event, KeyValue, Put, Txn
from minik8s.tools.verify.run_format import WatchDelivery
from minik8s.tools.verify.run_report import judge_run
from tests.tools.verify.runs import Run

GAP = "program: watch with a gap"
REPEAT = "program: watch with a repeat"
SILENT = "program: watch fell silent"
WRONG = "program: wrong answer"


def watched_puts(count: int, **fields) -> Run:
    """A watch of the key "a", which then gets a value at each revision from 2 on."""
    run = Run()
    run.watch("a", **fields)
    for number in range(count):
        run.apply(Put("a", str(number)))
    return run


def deliver_event(run: Run, event: Event) -> None:
    run.records.append(WatchDelivery(1, run.now_s, (event,)))


@pytest.mark.parametrize("kv", [KeyValue("a", "0"), KeyValue("b", "0", 2, 2, 1)], ids=["no revision", "other key"])
def test_watch_with_an_event_without_revision_or_outside_its_range_is_not_judged(kv):
    run = watched_puts(2, start_revision=2)
    run.deliver(3)
    deliver_event(run, Event("put", kv))
    report = run.judge()
    assert not report.mistakes and "without a revision, or of keys outside its range" in report.unjudged[0]


@pytest.mark.parametrize("reason, is_judged", [("error", True), ("closed", False)])
def test_watch_from_before_the_recorded_revisions_passes_only_if_it_ended_with_an_error(reason, is_judged):
    run = Run(Put("a", "1"), Put("a", "2"))
    run.watch("a", start_revision=3)
    run.apply(Put("a", "3"))
    run.wait(60)
    run.end_watch(reason)
    report = run.judge()
    assert not report.mistakes and report.has_passed == is_judged


def test_silent_watch_from_a_future_revision_is_no_mistake():
    run = watched_puts(1, start_revision=9)
    run.wait(60)
    assert run.mistakes() == []


@pytest.mark.parametrize("without, mistakes", [(("delete",), []), (("put",), [GAP]), ((), [GAP])])
def test_watch_may_leave_out_only_the_kind_of_events_that_it_filters(without, mistakes):
    run = watched_puts(1, start_revision=2, without=without)
    run.apply(Delete("a"))
    run.apply(Put("a", "again"))
    run.deliver(2, 4)
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("start, first, mistakes", [(1, 2, []), (1, 3, [GAP]), (3, 3, []), (3, 2, [REPEAT])])
def test_watch_begins_exactly_at_its_start_revision(start, first, mistakes):
    run = watched_puts(2, start_revision=start)
    run.deliver(*range(first, 4))
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("created, mistakes", [(0, []), (3, []), (2, [GAP])])
def test_watch_without_a_start_revision_must_deliver_changes_after_its_created_revision(created, mistakes):
    run = watched_puts(3)
    run.records += [WatchDelivery(1, run.now_s), WatchDelivery(1, run.now_s, created_revision=created)]
    run.deliver(4)
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("created", [0, 1])
@pytest.mark.parametrize("revisions, mistakes", [([2, 4, 5], []), ([2, 5], [GAP])])
def test_watch_from_now_on_may_deliver_some_of_the_changes_before_it(created, revisions, mistakes):
    run = Run()
    run.call(Put("a", "1"))
    run.call(Put("a", "2"))
    run.wait(1)
    run.watch("a")
    run.records.append(WatchDelivery(1, run.now_s, created_revision=created))
    run.apply(Put("a", "3"))
    run.apply(Put("a", "4"))
    run.deliver(*revisions)
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("later_puts, mistakes", [(0, []), (1, []), (2, [SILENT])])
def test_watch_without_a_start_revision_may_miss_changes_while_it_opens(later_puts, mistakes):
    run = watched_puts(1)
    run.wait(6)
    for number in range(later_puts):
        run.apply(Put("a", f"later-{number}"))
        run.wait(6)
    assert run.mistakes() == mistakes


@pytest.mark.parametrize(
    "event, mistakes",
    [
        (Event("delete", KeyValue("a", "last value", mod_revision=3)), []),
        (Event("put", KeyValue("a", "", mod_revision=3)), [WRONG]),
    ],
    ids=["with the last value", "as a put"],
)
def test_deletion_delivered_as_a_put_event_is_wrong(event, mistakes):
    run = watched_puts(1, start_revision=3)
    run.apply(Delete("a"))
    deliver_event(run, event)
    assert run.mistakes() == mistakes


@pytest.mark.parametrize("revision, mistakes", [(3, [WRONG]), (4, [])])
def test_event_that_the_store_lacks_is_wrong_unless_it_follows_the_end_of_the_run(revision, mistakes):
    run = watched_puts(1, start_revision=2)
    run.apply(Put("b", "other"))
    run.deliver(2)
    deliver_event(run, Event("put", KeyValue("a", "made up", 2, revision, 2)))
    assert run.mistakes() == mistakes


def test_each_series_of_repeats_is_one_mistake():
    run = watched_puts(4, start_revision=2)
    run.deliver(2, 3, 4, 2, 3, 4, 5, 5)
    assert run.mistakes() == [REPEAT, REPEAT]


@pytest.mark.parametrize("revisions, verb", [([2, 5], "has skipped"), ([2, 5, 3, 4], "has put off")])
def test_gap_names_its_revisions_and_whether_they_came_later(revisions, verb):
    run = watched_puts(4, start_revision=2)
    run.deliver(*revisions)
    [mistake] = run.judge().mistakes
    assert f"{verb} revisions 3 and 4" in mistake.text


def test_key_that_is_left_out_of_a_revision_is_a_gap():
    run = Run()
    run.watch("a", "c", start_revision=2)
    run.apply(Txn(success=(Put("a", "1"), Put("b", "1"))))
    run.apply(Put("a", "2"))
    deliver_event(run, run.events[0])
    run.deliver(3)
    assert run.mistakes() == [GAP]


@pytest.mark.parametrize(
    "layer, waits_s, end, mistakes, notes",
    [
        ("program", 0.5, "closed", [], 0),
        ("program", 2, "closed", [], 1),
        ("program", 2, "ended", [], 1),
        ("program", 6, "ended", [SILENT], 0),
        ("stub", 6, "closed", [SILENT], 0),
        ("client", 29, "closed", [], 1),
        ("client", 31, "closed", ["store: watch fell silent"], 0),
    ],
)
def test_watch_is_silent_only_after_its_timeout_and_a_shorter_lag_is_noted(layer, waits_s, end, mistakes, notes):
    run = watched_puts(2, start_revision=2, layer=layer)
    run.deliver(2)
    run.wait(waits_s)
    run.end_watch(end)
    assert (run.mistakes(), len(run.judge().notes)) == (mistakes, notes)


def test_custom_watch_timeout_also_applies_to_the_client_layer():
    run = watched_puts(1, start_revision=2, layer="client")
    run.wait(40)
    assert judge_run(run.finished(), watch_timeout_s=50).has_passed


@pytest.mark.parametrize("end, mistakes", [("closed", []), ("ended", [SILENT])])
def test_undelivered_event_is_excused_if_the_watch_was_closed_but_not_if_it_ended(end, mistakes):
    run = watched_puts(1, start_revision=2)
    run.wait(0.1)
    run.end_watch(end)
    run.end_watch("error")  # Only the first end counts.
    run.wait(60)
    assert run.mistakes() == mistakes


def test_slow_watch_is_not_silent_while_it_delivers():
    run = watched_puts(3, start_revision=2)
    for revision in (2, 3):
        run.wait(4)
        run.deliver(revision)
    run.wait(4)
    assert run.mistakes() == []


def test_watch_timeout_counts_from_the_change_and_not_from_the_start_of_the_watch():
    run = watched_puts(0, start_revision=2)
    run.wait(60)
    run.apply(Put("a", "1"))
    run.wait(0.1)
    assert run.mistakes() == []


def test_watch_may_end_before_another_writer_deletes_its_key():
    run = watched_puts(1, start_revision=2)
    run.deliver(2)
    run.end_watch("ended")
    run.call(Put("b", "1"))
    run.apply(Delete("a"))
    assert run.mistakes() == []
