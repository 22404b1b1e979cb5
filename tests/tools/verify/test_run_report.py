"""Each mistake of a program is named, and nothing that a correct program or another writer does is taken for one."""

import random

import pytest

from minik8s.tools.verify.history import (
    CallResponse,
    Compare,
    Delete,
    DeleteResult,
    Event,
    KeyValue,
    Put,
    Range,
    RangeResult,
    Txn,
)
from minik8s.tools.verify.run_format import (
    FollowedSpan,
    ProgramCall,
    RecordedFault,
    RecordingProblem,
    RunEnd,
    WatchDelivery,
)
from minik8s.tools.verify.run_report import judge_run
from minik8s.tools.verify.run_text import describe_run
from tests.tools.verify.runs import EVERYTHING, FAST_S, SLOW_S, Run

NOTHING = CallResponse()
TWICE = "program: write applied twice"
FAILED = "program: failed write applied"
MISSING = "program: acknowledged write missing"
STALE = "program: stale read"


def value_only(key: str, *values: str) -> CallResponse:
    return CallResponse(0, (RangeResult(tuple(KeyValue(key, value) for value in values)),))


@pytest.mark.parametrize(
    "fields, mistakes",
    [
        ({"attempts": 0}, [MISSING]),
        ({"attempts": 0, "layer": "stub", "answer": CallResponse(5)}, ["store: acknowledged write missing"]),
        ({"outcome": "failed", "attempts": 0}, []),
        ({"outcome": "unknown", "attempts": 0}, []),
        ({"outcome": "unknown"}, []),
        ({"answer": NOTHING}, []),
    ],
    ids=str,
)
def test_put_is_judged_among_the_writes_of_others_and_of_an_earlier_run(fields, mistakes):
    run = Run(Put("a", "w1-2"), Put("a", "before"))
    for number in range(1, 5):
        run.apply(Put("a", f"w2-{number}"))
        run.call(Put("a", f"w1-{number}"), **fields if number == 2 else {})
    assert run.mistakes() == mistakes


@pytest.mark.parametrize(
    "fields, mistake",
    [
        ({"attempts": 2}, TWICE),
        ({"attempts": 2, "takes_s": FAST_S}, TWICE),
        ({"attempts": 4, "answer": NOTHING}, TWICE),
        ({"attempts": 2, "outcome": "unknown"}, TWICE),
        ({"attempts": 2, "layer": "stub"}, TWICE),
        ({"outcome": "failed"}, FAILED),
    ],
    ids=str,
)
def test_change_that_is_left_over_is_a_mistake_of_an_only_writer_and_otherwise_a_note(fields, mistake):
    run = Run(Put("a", "w1-2"), Put("a", "before"))
    for number in range(1, 5):
        run.call(Put("a", f"w1-{number}"), **fields if number == 2 else {})
    assert run.mistakes(only_writer=True) == [mistake]
    assert run.judge().has_passed and '"w1-2"' in run.judge().notes[0]


@pytest.mark.parametrize("outcome, mistakes", [("ok", [TWICE]), ("failed", [FAILED]), ("unknown", [])])
def test_attempt_can_arrive_long_after_its_call(outcome, mistakes):
    run = Run()
    run.call(Put("a", "first"), attempts=outcome == "ok", outcome=outcome, takes_s=SLOW_S)
    run.call(Put("a", "second"))
    run.apply(Put("a", "first"))
    assert run.mistakes(only_writer=True) == mistakes


def test_repeated_transaction_whose_condition_fails_because_of_its_first_attempt_is_named():
    run = Run(Put("count", "0"))
    run.call(run.swap("count", "1"), attempts=2)
    assert run.mistakes(only_writer=True) == [FAILED]


def test_repeated_transaction_may_show_its_caller_the_write_of_its_first_attempt():
    run = Run()
    run.call(Txn((Compare("owner", "version", 0),), (Put("owner", "me"),), (Range("owner"),)), attempts=2)
    assert run.mistakes(only_writer=True) == []


@pytest.mark.parametrize(
    "read, mistakes",
    [(Range("a"), []), (Range("a", "b"), []), (Range("other"), [FAILED]), (Range("a", revision=2), [FAILED])],
    ids=["the key", "its range", "another key", "the past"],
)
def test_repeated_release_may_show_its_caller_that_the_key_is_gone(read, mistakes):
    run = Run(Put("a", "mine"))
    release = Txn((Compare("a", "mod", 2),), (Delete("a"),), (read,))
    run.apply(release)
    result = RangeResult(() if read.revision == 0 else (KeyValue("a", "mine"),))
    run.call(release, attempts=0, answer=CallResponse(3, (result,), succeeded=False))
    assert run.mistakes(only_writer=True) == mistakes


@pytest.mark.parametrize("takes_s, has_other_writes", [(FAST_S, False), (SLOW_S, True)])
def test_losing_a_race_to_a_writer_of_the_same_value_is_no_mistake(takes_s, has_other_writes):
    run = Run(Put("count", "0"))
    if has_other_writes:
        run.apply(Put("count", "1"))
    increment = run.swap("count", "2")
    run.apply(increment)
    run.call(increment, takes_s=takes_s)
    assert run.mistakes() == []


def test_update_that_is_repeated_with_a_new_value_is_applied_twice():
    run = Run(Put("count", "0"))
    first = run.swap("count", "1")
    run.apply(first)
    run.call(run.swap("count", "2"), earlier=(first,), takes_s=SLOW_S)
    assert run.mistakes(only_writer=True) == [TWICE]


def test_two_writers_of_one_constant_value_do_not_accuse_each_other():
    run = Run()
    for number in range(20):
        run.call(Put("heartbeat", "alive"), takes_s=SLOW_S if number == 10 else FAST_S)
        run.apply(Put("heartbeat", "alive"))
    assert run.mistakes() == []


def test_program_may_confirm_a_write_by_reading_it_and_may_add_a_marker():
    run = Run()
    run.apply(Txn(success=(Put("a", "1", lease=7), Put("marker", "1"))))
    run.apply(Put("b", "other"))
    run.call(Put("a", "1"), attempts=0, answer=CallResponse(run.state.revision))
    assert run.mistakes() == []


@pytest.mark.parametrize(
    "fields, mistakes",
    [
        ({"attempts": 2}, []),  # The second attempt finds no key, which harms nobody.
        ({"attempts": 2, "answer": CallResponse(0, (DeleteResult(1),))}, []),
        ({"attempts": 0}, [MISSING]),
        ({"outcome": "failed"}, [FAILED]),
        ({"outcome": "unknown"}, []),
    ],
    ids=str,
)
@pytest.mark.parametrize("deletion", [Delete("a"), Delete("a", "b"), Txn(success=(Delete("a"),))], ids=str)
def test_deletion_is_a_mistake_if_acknowledged_but_missing_or_failed_but_applied(deletion, fields, mistakes):
    run = Run(Put("a", "1"))
    if isinstance(deletion, Txn) and fields.get("outcome") is None:
        fields = fields | {"answer": CallResponse(succeeded=True)}
    run.call(deletion, **fields)
    assert run.mistakes(only_writer=True) == mistakes


@pytest.mark.parametrize("lease", [7, 0])
def test_failed_deletion_is_not_blamed_for_an_expired_lease_or_for_another_deleter(lease):
    run = Run(Put("a", "1", lease), Put("b", "1"))
    run.call(Delete("a"), attempts=0, outcome="failed")
    run.apply(Delete("a"))
    if not lease:
        run.apply(Delete("b"))
        run.call(Put("c", "1"))
        run.call(Delete("b"))
    assert run.mistakes() == []


@pytest.mark.parametrize("tells_only_the_value", [False, True])
@pytest.mark.parametrize("is_own_write", [False, True])
def test_read_that_lacks_an_earlier_write_is_stale(tells_only_the_value, is_own_write):
    run = Run(Put("a", "old"))
    old = value_only("a", "old") if tells_only_the_value else run.apply(Range("a"))
    if is_own_write:
        run.call(Put("a", "new"), answer=NOTHING)
    else:
        run.apply(Put("a", "new"))
        run.wait(FAST_S)
    run.call(Range("a"), answer=old)
    run.call(Range("a", serializable=True), answer=old)
    assert run.mistakes() == [STALE]


def test_read_must_not_go_back_behind_an_earlier_read():
    run = Run(Put("a", "old"))
    run.apply(Put("a", "new"))
    for value in ("old", "new", "old"):
        run.call(Range("a"), answer=value_only("a", value))
    assert run.mistakes() == [STALE]


def test_later_deletion_does_not_excuse_a_read_that_has_missed_a_key():
    run = Run()
    run.call(Put("a", "1"), answer=NOTHING)
    run.call(Range("a"), answer=value_only("a"))
    run.call(Put("b", "1"), answer=NOTHING)
    run.call(Delete("a"))
    assert run.mistakes(only_writer=True) == [STALE]


@pytest.mark.parametrize("serializable", [False, True])
def test_pages_of_different_revisions_are_a_wrong_answer(serializable):
    run = Run(Put("a", "1"), Put("b", "1"))
    first_page = run.state.get("a")
    run.apply(Txn(success=(Put("a", "2"), Put("b", "2"))))
    pages = RangeResult((first_page, run.state.get("b")))
    run.call(Range("a", "c", serializable=serializable), answer=CallResponse(0, (pages,)))
    assert run.mistakes() == ["program: wrong answer"]


@pytest.mark.parametrize(
    "reads, mistakes",
    [
        ((Range("a", serializable=True),), []),
        ((), []),
        ((Range("a", serializable=True), Range("b")), ["store: stale read"]),
    ],
    ids=["serializable reads", "only a condition", "one linearizable read"],
)
def test_transaction_that_a_member_answers_alone_may_be_stale(reads, mistakes):
    run = Run(Put("a", "old"))
    request = Txn((Compare("a", "value", "old"),), reads)
    old = run.apply(request)
    run.call(Put("a", "new"))
    run.call(request, answer=old, layer="stub")
    assert run.mistakes() == mistakes


def test_serializable_transaction_must_have_been_true_at_its_revision():
    run = Run(Put("a", "old"))
    request = Txn(success=(Range("a", serializable=True),))
    old = run.apply(request)
    run.call(Put("a", "new"))
    run.call(request, answer=CallResponse(old.revision, value_only("a", "made up").results, True), layer="stub")
    assert run.mistakes()


@pytest.mark.parametrize(
    "revisions, end, waits_s, mistakes",
    [
        ([2, 3, 4, 5], "closed", 60, []),
        ([2, 3], "closed", 2, []),
        ([2, 3], "error", 60, []),
        ([2, 5], "closed", 0, ["watch with a gap"]),
        ([3, 4, 5], "error", 0, ["watch with a gap"]),
        ([2, 3, 2, 3, 4, 5], "closed", 0, ["watch with a repeat"]),
        ([2, 3], "closed", 6, ["watch fell silent"]),
        ([2, 3], None, 6, ["watch fell silent"]),
        ([], None, 6, ["watch fell silent"]),
    ],
)
def test_watch_gaps_repeats_and_silence_are_reported_as_mistakes(revisions, end, waits_s, mistakes):
    run = Run()
    run.watch("a", "b", start_revision=2)
    for request in (Put("a", "1"), Put("a1", "2"), Delete("a", "b"), Put("a", "3"), Put("b", "other")):
        run.apply(request)
    run.deliver(*revisions)
    run.wait(waits_s)
    if end:
        run.end_watch(end)
    assert run.mistakes() == [f"program: {mistake}" for mistake in mistakes]


@pytest.mark.parametrize("end, mistakes", [("ended", ["program: watch fell silent"]), ("closed", [])])
def test_watch_must_not_end_by_itself_while_the_program_writes(end, mistakes):
    run = Run()
    run.watch("a")
    run.call(Put("a", "1"))
    run.deliver(2)
    run.end_watch(end)
    run.call(Put("a", "2"))
    assert run.mistakes() == mistakes


def test_watch_of_an_only_writer_must_not_end_before_a_repeated_value():
    run = Run()
    run.watch("a")
    run.call(Put("a", "up"))
    run.deliver(2)
    run.end_watch("ended")
    run.call(Put("a", "up"))
    assert run.mistakes(only_writer=True) == ["program: watch fell silent"]
    assert not run.mistakes() and run.judge().notes


def test_event_with_a_wrong_value_is_a_wrong_answer():
    run = Run()
    run.watch("a", start_revision=2)
    run.apply(Put("a", "1"))
    run.records.append(WatchDelivery(1, run.now_s, (Event("put", KeyValue("a", "other", 2, 2, 1)),)))
    assert run.mistakes() == ["program: wrong answer"]


def test_lines_of_events_count_in_the_order_of_their_times():
    run = Run()
    run.watch("a", start_revision=2)
    for value in "12":
        run.apply(Put("a", value))
    run.deliver(2, 3)
    run.records[-2:] = reversed(run.records[-2:])
    assert run.mistakes() == []


def test_text_that_is_not_latin_1_is_named_as_the_cause():
    run = Run()
    run.apply(Put("a", "café".encode().decode("latin-1")))
    run.call(Put("a", "café"), attempts=0)
    report = run.judge()
    assert not report.mistakes and "Latin-1" in report.unjudged[0]


def test_run_whose_puts_are_all_missing_is_judged_only_for_an_only_writer():
    run = Run()
    for value in "123":
        run.call(Put("a", value), attempts=0)
    assert "`only_writer=True`" in run.judge().unjudged[0]
    assert run.mistakes(only_writer=True) == [MISSING] * 3


@pytest.mark.parametrize("succeeded", [True, False])
def test_condition_on_the_value_of_a_secret_is_not_checked(succeeded):
    secret = "/registry/secrets/default/a"
    run = Run(Put(secret, ""))
    if succeeded:
        run.apply(Put("a", "1"))
    request = Txn((Compare(secret, "value", "", "not_equal" if succeeded else "equal"),), (Put("a", "1"),))
    run.call(request, attempts=0, answer=CallResponse(run.state.revision, (), succeeded), layer="stub")
    report = run.judge(only_writer=True)
    assert report.has_passed and "value of a Secret" in report.notes[0]


def test_report_has_no_control_characters_and_counts_the_notes_that_it_leaves_out():
    run = Run()
    run.call(Put("a", "1"), outcome="failed", source="app\x1b[2J", error="line\nbreak")
    report = run.judge(only_writer=True)
    report.notes = ["\a"] * 12
    lines = describe_run(report).splitlines()
    assert all(line.isprintable() for line in lines) and "(line break)" in lines[2] and "  and 2 more" in lines


def test_event_that_the_store_withholds_from_the_recorder_is_not_blamed_on_the_program():
    run = Run()
    for value in "123":
        run.call(Put("a", value))
    del run.events[1]
    assert run.mistakes() == ["store: watch with a gap"]


def test_run_cannot_be_judged_without_calls_without_its_end_or_across_a_hole():
    run = Run()
    assert run.judge().unjudged == ["the history has no calls"]
    run.call(Put("a", "1"))
    run.call(Put("a", "2"))
    cut_short = [record for record in run.finished() if not isinstance(record, RunEnd)]
    for records in (cut_short, run.finished(covered_from=2)):
        report = judge_run(records)
        assert report.unjudged and not report.mistakes and not report.has_passed


def test_report_has_the_call_the_revisions_the_fault_and_the_cure():
    run = Run()
    run.records += [RecordedFault(1.0, 2.0, "killed store-1"), RecordedFault(run.now_s, None, "paused store-0")]
    run.call(Put("a", "1"), attempts=2, source="app.py:7")
    lines = describe_run(run.judge(only_writer=True)).splitlines()
    assert lines[1:4] == [
        "write applied twice: a mistake of the program",
        '  put "a" = "1" (app.py:7) was applied at revisions 2 and 3.',
        "    fault at that time: paused store-0",
    ]
    assert lines[4].startswith("  cure: ") and lines[-1] == "verdict: the program is wrong"


def random_request(rng: random.Random, run: Run, value: str):
    key = rng.choice("abc")
    other = rng.choice("def")
    return rng.choice(
        [
            Put(key, value),
            Put(key, value, lease=7),
            Delete(key),
            Delete("a", "c"),
            Range(key),
            Range("a", "g", limit=rng.choice([0, 2])),
            Range("a", "g", only="count"),
            run.swap(key, value),
            Txn((Compare(key, "version", 0),), (Put(key, value), Put(other, value)), (Range(key), Delete(other))),
            Txn((Compare(key, "version", 0, "greater"),), (Delete(key),), (Range(other),)),
        ]
    )


def correct_run(seed: int) -> Run:
    """Overlapping calls of every kind and outcome, and another writer of the same keys."""
    rng = random.Random(seed)
    run = Run(Put("a", "mine-1"))
    layer = rng.choice(["program", "stub", "client"])
    late = []
    run.watch(*EVERYTHING, start_revision=run.state.revision + 1)
    for number in range(150):
        if rng.random() < 0.3:
            run.apply(random_request(rng, run, f"other-{number}"))
        if late and rng.random() < 0.2:
            run.apply(late.pop(0))
        if rng.random() < 0.1:
            run.wait(FAST_S)
        request = random_request(rng, run, f"mine-{number}")
        outcome = rng.choices(["ok", "unknown", "failed"], [8, 1, 1])[0]
        answer = NOTHING
        if outcome == "ok":
            answer = run.apply(request)
        elif outcome == "unknown":
            rng.choice([run.apply, late.append, lambda request: None])(request)
        if layer == "program" and rng.random() < 0.5:
            results = answer.results if isinstance(request, Range) else ()
            answer = CallResponse(0, results, answer.succeeded)
        before_s, after_s = (rng.uniform(FAST_S, rng.choice([0.003, 0.003, 0.1])) for _ in range(2))
        run.records.append(
            ProgramCall(run.now_s - before_s, run.now_s + after_s, request, outcome, answer, layer=layer)
        )
    run.now_s += SLOW_S
    run.deliver(*sorted({event.kv.mod_revision for event in run.events}))
    return run


@pytest.mark.parametrize("seed", range(10))
def test_correct_program_is_never_accused(seed):
    report = correct_run(seed).judge()
    assert report.has_passed, describe_run(report)


def test_run_across_a_restore_of_the_store_is_not_judged():
    run = Run()
    run.call(Put("a", "1"), attempts=0)
    report = run.judge(revision=9)
    assert not report.mistakes and "lower revision" in report.unjudged[0]


@pytest.mark.parametrize(
    "layer, has_account, is_judged", [("program", False, False), ("program", True, True), ("stub", False, True)]
)
def test_call_after_the_end_revision_is_excused_only_if_the_program_has_read_that_itself(layer, has_account, is_judged):
    run = Run()
    run.call(Put("a", "1"), attempts=0, answer=CallResponse(2), layer=layer)
    report = run.judge(has_account=has_account)
    assert (bool(report.mistakes), bool(report.unjudged)) == (is_judged, not is_judged)


def test_read_of_a_revision_before_the_account_is_not_judged_unless_it_has_failed():
    run = Run(Put("a", "1"), Put("a", "2"))
    run.call(Range("a", revision=2), attempts=0, outcome="failed")
    assert run.judge().has_passed
    run.call(Range("a", revision=2), attempts=0, answer=value_only("a", "1"))
    report = run.judge()
    assert not report.mistakes and "missing for 1 of the calls" in report.unjudged[0]


def test_recording_problem_hides_no_mistake_and_is_the_only_reason_given_for_no_verdict():
    run = Run()
    run.records.append(RecordingProblem("the store cannot be read"))
    run.call(Put("a", "1"), attempts=0)
    assert run.judge().mistakes
    without_account = [record for record in run.finished() if not isinstance(record, FollowedSpan)]
    assert judge_run(without_account).unjudged == ["the store cannot be read"]
    run.records.remove(RecordingProblem("the store cannot be read"))
    assert judge_run([record for record in run.finished() if not isinstance(record, FollowedSpan)]).unjudged


def test_only_acknowledged_writes_and_changes_during_the_run_are_counted():
    run = Run()
    run.apply(Put("a", "before the run"))
    run.apply(Put("a", "other"))
    run.call(Range("a"))
    run.call(Put("a", "1"))
    run.call(Put("a", "2"), attempts=0, outcome="failed")
    run.call(Put("a", "3"), attempts=0, outcome="unknown")
    run.events.append(Event("put", KeyValue("later", "1", 9, 9, 1)))
    report = run.judge(revision=2)
    assert (report.calls, report.acked, report.failed, report.unknown, report.foreign) == (4, 1, 1, 1, 1)


@pytest.mark.parametrize("outcome, attempts, notes", [("unknown", 1, 1), ("unknown", 0, 0), ("ok", 1, 0)])
def test_put_that_a_caller_repeats_after_an_unknown_outcome_gets_one_note(outcome, attempts, notes):
    run = Run()
    run.call(Put("b", "other"))
    run.call(Put("a", "1"), attempts=attempts, outcome=outcome)
    for _ in range(2):
        run.call(Put("a", "1"))
    report = run.judge()
    assert report.has_passed and [note.startswith('put "a" = "1" was') for note in report.notes] == [True] * notes


def test_read_must_not_lack_a_change_that_a_watch_has_delivered():
    run = Run(Put("a", "old"))
    run.watch("a")
    run.apply(Put("a", "new"))
    run.deliver(3)
    run.call(Range("a"), answer=value_only("a", "old"))
    assert run.mistakes() == [STALE]


def test_lost_puts_are_reported_if_at_least_one_put_has_reached_the_store():
    run = Run()
    run.call(Put("a", "0"))
    for value in ("1", "2", "é"):
        run.call(Put("a", value), attempts=0)
    assert run.mistakes() == [MISSING] * 3


def test_non_ascii_put_is_reported_as_missing_if_the_store_has_only_its_utf8_bytes():
    run = Run()
    run.apply(Put("a", "é".encode().decode("latin-1")))
    run.call(Put("a", "é"), attempts=0)
    assert run.mistakes(has_account=True) == [MISSING]


def test_run_whose_puts_are_all_missing_is_not_judged_although_a_deletion_was_applied():
    run = Run(Put("a", "0"))
    run.call(Delete("a"))
    for value in "123":
        run.call(Put("b", value), attempts=0)
    assert "none of the acknowledged puts" in run.judge().unjudged[0]
