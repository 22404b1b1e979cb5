"""A change that no call accounts for is a mistake, or gets a note."""

import pytest
from msgspec.structs import replace

from minik8s.tools.verify.history import CallResponse, Compare, Delete, DeleteResult, Put, Range, Txn
from minik8s.tools.verify.run_format import RecordingProblem, UnrecordedMethod
from minik8s.tools.verify.run_report import ONLY_WRITER, OWN_VALUES
from minik8s.tools.verify.run_text import describe_run
from tests.tools.verify.runs import FAST_S, SLOW_S, Run

TWICE = "program: write applied twice"
FAILED = "program: failed write applied"
NO_CALL = "program: change without a call"
DELETED = "program: other keys deleted"


def is_only_noted(run: Run) -> bool:
    report = run.judge()
    return report.has_passed and "`only_writer=True`" in report.notes[0]


def test_report_says_what_it_assumes():
    run = Run()
    run.call(Put("a", "1"))
    assert run.judge().assumptions == []
    run.call(Put("a", "2"), answer=CallResponse())
    assert run.judge().assumptions == [OWN_VALUES]
    run.call(Put("a", "3"), attempts=2)
    assert run.judge(only_writer=True).assumptions == [ONLY_WRITER]
    assert "`only_writer=False`" in describe_run(run.judge(only_writer=True)).splitlines()[-2]


def test_client_is_blamed_for_a_repetition_only_if_nobody_else_can_have_written():
    run = Run()
    run.call(Put("a", "ready"), attempts=2, layer="client")
    assert is_only_noted(run)
    assert run.mistakes(only_writer=True) == ["store: write applied twice"]
    run.apply(Put("a", "other"))
    assert run.mistakes(only_writer=True) == [NO_CALL]


def counter_that_is_incremented_twice(run: Run) -> None:
    run.call(run.swap("count", "1"))
    first = run.swap("count", "2")
    run.apply(first)
    run.call(run.swap("count", "3"), earlier=(first,), takes_s=SLOW_S)


def fast_update(run: Run) -> None:
    first = run.swap("list", "x")
    run.apply(first)
    run.call(run.swap("list", "xx"), earlier=(first,), takes_s=FAST_S)


def repeated_value(run: Run) -> None:
    for _ in range(2):
        run.call(Put("state", "up"), attempts=2)


def late_repeated_value(run: Run) -> None:
    for _ in range(2):
        run.call(Put("state", "up"), takes_s=SLOW_S)
    run.call(Put("other", "x"))
    run.apply(Put("state", "up"))


def lost_races(run: Run) -> None:
    for number in range(2):
        run.call(run.swap(f"jobs/{number}", f"result {number}"), attempts=2)


def late_values(run: Run) -> None:
    for number in range(2):
        run.call(Put(f"jobs/{number}", f"result {number}"))
    run.call(Put("other", "x"))
    for number in range(2):
        run.apply(Put(f"jobs/{number}", f"result {number}"))


def failed_number(run: Run) -> None:
    run.call(Put("count", "1"))
    run.call(Put("count", "2"), outcome="failed")


def conditional_deletion(run: Run) -> None:
    run.call(Put("job", "x"))
    run.call(Txn((Compare("job", "version", 1),), (Delete("job"),)), outcome="failed")


def failed_deletion_after_an_unknown_one(run: Run) -> None:
    for key, outcome in (("a", "unknown"), ("b", "failed")):
        run.call(Put(key, "x"))
        run.call(Delete(key), outcome=outcome)


def half_a_transaction(run: Run) -> None:
    run.call(Txn(success=(Put("a", "x"), Put("b", "x"))), attempts=0, outcome="unknown")
    run.apply(Put("a", "x"))


@pytest.mark.parametrize(
    "program",
    [
        counter_that_is_incremented_twice,
        fast_update,
        repeated_value,
        late_repeated_value,
        lost_races,
        late_values,
        failed_number,
        conditional_deletion,
        failed_deletion_after_an_unknown_one,
        half_a_transaction,
    ],
)
def test_what_another_writer_can_have_done_gets_a_note_and_is_a_mistake_of_an_only_writer(program):
    run = Run()
    program(run)
    assert is_only_noted(run)
    mistakes = run.mistakes(only_writer=True)
    assert mistakes and NO_CALL not in mistakes


def test_all_calls_that_fit_a_change_are_named():
    run = Run()
    run.call(Put("a", "up"), outcome="failed", attempts=0, source="first")
    run.call(Put("b", "other"))
    run.call(Put("a", "up"), attempts=2, source="second")
    (mistake,) = run.judge(only_writer=True).mistakes
    assert mistake.text.startswith('put "a" = "up" (second)') and mistake.text.endswith('fits put "a" = "up" (first).')


@pytest.mark.parametrize("states_revision", [False, True])
def test_extra_keys_deleted_in_the_revision_of_a_delete_are_blamed_on_that_call(states_revision):
    run = Run(Put("a", "1"), Put("b", "1"))
    answer = run.apply(Delete("a", "\0"))
    run.call(Delete("a"), attempts=0, answer=CallResponse(answer.revision * states_revision, (DeleteResult(1),)))
    assert run.mistakes(only_writer=True) == [DELETED]
    assert run.mistakes() == [DELETED] if states_revision else is_only_noted(run)


def test_deletion_of_only_other_keys_is_reported_with_the_concurrent_delete_call():
    run = Run(Put("p/b", "1"))
    run.apply(Delete("p/a", "\0"))
    run.call(Delete("p/a"), attempts=0, source="app.py:7")
    assert is_only_noted(run)
    (mistake,) = run.judge(only_writer=True, prefixes=("p/",)).mistakes
    assert '"p/b"' in mistake.text and "app.py:7" in mistake.text


@pytest.mark.parametrize("added, notes", [(Put("marker", "1"), 0), (Delete("marker"), 1)], ids=str)
def test_put_may_change_further_keys_in_its_revision(added, notes):
    run = Run(Put("marker", "0"))
    run.apply(Txn(success=(Put("a", "1"), added)))
    run.call(Put("a", "1"), attempts=0)
    report = run.judge(only_writer=True, prefixes=("",))
    assert (report.has_passed, report.foreign, len(report.notes)) == (True, 0, notes)


def test_end_of_a_lease_needs_no_call_but_gets_a_note_if_a_failed_call_fits():
    run = Run(Put("a", "1", lease=7))
    run.call(Delete("a"), outcome="failed")
    report = run.judge(only_writer=True)
    assert report.has_passed and "end of a lease" in report.notes[0]


@pytest.mark.parametrize("only_writer", [False, True])
@pytest.mark.parametrize(
    "asked", [Delete("web-1"), Txn(success=(Delete("web-10"), Put("done", "1")))], ids=["other key", "part"]
)
def test_end_of_a_lease_gets_a_note_if_an_open_call_can_have_deleted_its_key(asked, only_writer):
    run = Run(Put("web-10", "up", lease=7))
    run.call(asked, attempts=0, outcome="unknown")
    run.apply(Delete("web-10"))
    report = run.judge(only_writer=only_writer)
    assert report.has_passed and ["end of a lease" in note for note in report.notes] == [True]


@pytest.mark.parametrize("outcome, notes", [("ok", 0), ("failed", 1), ("unknown", 1)])
def test_later_deletion_of_another_key_gets_a_note_only_if_a_delete_was_not_acknowledged(outcome, notes):
    run = Run(Put("web-10", "up"))
    run.call(Delete("web-1"), outcome=outcome)
    run.call(Put("later", "1"))
    run.apply(Delete("web-10"))
    assert len(run.judge().notes) == notes


@pytest.mark.parametrize("key, is_own", [("p/1", True), ("written", True), ("range/1", True), ("read", False)])
def test_only_writer_owns_its_prefixes_and_the_keys_that_it_writes(key, is_own):
    run = Run()
    for request in (Put("written", "1"), Delete("range/", "range0"), Range("read")):
        run.call(request)
    run.apply(Put(key, "other"))
    assert run.mistakes(only_writer=True, prefixes=("p/",)) == [NO_CALL] * is_own


@pytest.mark.parametrize("only_writer", [False, True])
@pytest.mark.parametrize("prefixes", [(), ("a",)])
def test_run_does_not_pass_if_an_unrecorded_method_can_have_changed_a_key_that_it_reads(only_writer, prefixes):
    run = Run()
    run.records.append(UnrecordedMethod("set"))
    run.apply(Put("a", "1"))
    run.call(Range("a"))
    (reason,) = run.judge(only_writer=only_writer, prefixes=prefixes).unjudged
    assert 'no recorded call has put "a"' in reason


@pytest.mark.parametrize("prefixes", [(), ("a",)])
def test_run_without_a_prefix_does_not_pass_if_an_unrecorded_method_can_have_changed_any_key(prefixes):
    run = Run()
    run.records.append(UnrecordedMethod("set"))
    run.call(Put("a", "1"))
    run.state = run.state._replace(revision=run.state.revision + 1)
    assert run.judge(only_writer=True, prefixes=prefixes).has_passed == bool(prefixes)


def test_call_with_a_wrong_change_and_a_wrong_answer_is_one_mistake():
    run = Run(Put("a", "1"), Put("b", "1"))
    run.call(Delete("a"), attempts=0, answer=run.apply(Delete("a", "c")))
    assert run.mistakes(only_writer=True) == [DELETED]


@pytest.mark.parametrize("can_write", [False, True])
def test_change_without_a_call_is_not_judged_if_an_unrecorded_method_can_have_made_it(can_write):
    run = Run()
    run.records.append(UnrecordedMethod("replace", can_write))
    run.call(Put("a", "1"))
    run.apply(Put("a", "2"))
    report = run.judge(only_writer=True)
    assert (bool(report.unjudged), bool(report.mistakes)) == (can_write, not can_write)


@pytest.mark.parametrize("layer, mistakes", [("program", [TWICE] * 2), ("client", [])])
def test_unrecorded_method_excuses_duplicate_puts_of_the_client_but_not_of_the_program(layer, mistakes):
    run = Run()
    run.records.append(UnrecordedMethod("lock"))
    for _ in range(2):
        run.call(Put("state", "up"), attempts=2, layer=layer)
    assert run.mistakes(only_writer=True) == mistakes


def test_failed_deletion_is_not_blamed_for_a_wider_one():
    run = Run(Put("a", "1"), Put("b", "1"))
    run.apply(Delete("a", "c"))
    run.call(Delete("a"), attempts=0, outcome="failed")
    assert is_only_noted(run)


def test_store_is_not_blamed_for_a_change_that_the_program_can_have_made():
    run = Run()
    run.call(Put("a", "up"), attempts=0, outcome="failed", layer="client", takes_s=2 * SLOW_S)
    run.call(Put("a", "up"), outcome="failed")
    assert run.mistakes(only_writer=True) == [FAILED]


def test_only_writer_is_not_accused_of_the_change_of_a_call_that_could_not_be_recorded():
    run = Run()
    run.records.append(RecordingProblem("a call cannot be recorded"))
    run.call(Put("a", "1"))
    run.apply(Put("a", "2"))
    report = run.judge(only_writer=True)
    assert report.unjudged and not report.mistakes


def test_surplus_put_between_two_equal_calls_is_blamed_on_the_second():
    run = Run()
    run.call(Put("a", "up"), takes_s=2 * SLOW_S, source="first")
    run.call(Put("a", "up"), attempts=2, source="second")
    assert run.judge(only_writer=True).mistakes[0].text.startswith('put "a" = "up" (second)')


def test_deletion_of_the_keys_of_two_leases_is_not_the_end_of_one():
    run = Run()
    run.state = run.state._replace(leases=frozenset([7, 8]))
    for key, lease in (("a", 7), ("b", 8)):
        run.call(Put(key, "1", lease))
    run.call(Delete("a", "c"), outcome="failed")
    assert run.mistakes(only_writer=True) == [FAILED]


@pytest.mark.parametrize("layer", ["client", "program"])
def test_lost_update_is_not_put_down_to_an_earlier_put_of_its_value(layer):
    run = Run()
    run.call(Put("free", "0"), layer=layer, source="innocent")
    run.call(Put("free", "1"))
    release = run.swap("free", "0")
    for _ in range(2):
        run.apply(Put("free", "0"))
    for _ in range(2):
        run.call(release, attempts=0, answer=CallResponse(succeeded=True))
    run.records[-2:] = [replace(call, begin_s=run.records[-3].end_s + FAST_S / 2) for call in run.records[-2:]]
    mistakes = run.judge(only_writer=True).mistakes
    assert mistakes and not any("innocent" in mistake.text for mistake in mistakes)


def test_call_whose_condition_has_failed_does_not_hide_a_repetition():
    run = Run()
    run.call(Put("a", "up"), attempts=2)
    run.call(Txn((Compare("a", "version", 9),), (Put("a", "up"),)))
    run.overlap(2)
    assert run.mistakes(only_writer=True) == [TWICE]


def test_late_change_can_be_that_of_a_call_of_unknown_outcome():
    run = Run()
    run.call(Txn(success=(Put("a", "x"), Put("b", "x"))), attempts=0, outcome="unknown")
    run.call(Put("other", "y"))
    run.apply(Put("a", "x"))
    assert is_only_noted(run)


@pytest.mark.parametrize(("layer", "mistakes"), [("program", ["program: wrong answer"]), ("client", [])])
def test_applying_both_branches_of_a_txn_is_a_wrong_answer_of_the_program(layer, mistakes):
    run = Run()
    request = Txn(success=(Put("a", "yes"),), failure=(Put("b", "no"),))
    run.call(request, attempts=0, answer=CallResponse(succeeded=True), layer=layer)
    run.apply(Txn(success=(*request.success, *request.failure)))
    assert is_only_noted(run)
    assert run.mistakes(only_writer=True) == mistakes


@pytest.mark.parametrize(
    ("request_", "words"),
    [
        (Txn((Compare("a", "version", 0),), (Put("a", "x"),)), "its condition had failed"),
        (Txn(success=(Txn((Compare("a", "version", 0),), (Put("a", "x"),)),)), "had chosen another branch"),
        (Txn(success=(Put("a", "x"),)), "was applied at revisions 2 and 3."),
    ],
)
def test_repeated_transaction_is_named_with_what_its_caller_was_told(request_, words):
    run = Run()
    run.call(request_, attempts=2)
    (mistake,) = run.judge(only_writer=True).mistakes
    assert words in mistake.text and (mistake.kind == "write applied twice") == ("revisions" in words)


@pytest.mark.parametrize("layer", ["program", "client"])
def test_half_a_transaction_is_a_wrong_answer_that_is_not_blamed_on_the_store(layer):
    run = Run()
    run.call(Txn(success=(Put("a", "x"), Put("b", "x"))), attempts=0, outcome="unknown", layer=layer)
    run.apply(Put("a", "x"))
    assert run.mistakes(only_writer=True) == ["program: wrong answer"]
    assert run.judge().foreign == 1


@pytest.mark.parametrize("change", [Put("a", "other"), Put("b", "other"), Delete("c")], ids=str)
def test_open_call_is_not_suspected_of_a_change_that_none_of_its_writes_makes(change):
    run = Run(Put("c", "1"))
    request = Txn(success=(Put("a", "x"), Put("c", ""), Delete("b"), Delete("x", "y")))
    run.call(request, attempts=0, outcome="unknown")
    run.apply(change)
    report = run.judge()
    assert (report.has_passed, report.notes, report.foreign) == (True, [], 1)


def test_failed_call_is_not_suspected_of_a_part_that_comes_after_a_later_call():
    run = Run()
    run.call(Txn(success=(Put("a", "x"), Put("b", "x"))), attempts=0, outcome="failed")
    run.call(Put("later", "1"))
    run.apply(Put("a", "x"))
    assert run.judge().notes == []


@pytest.mark.parametrize(
    ("fields", "others", "notes"),
    [
        ({}, [Delete("b")], 1),
        ({"layer": "stub"}, [Delete("b")], 0),
        ({}, [Delete("b"), Put("c", "1")], 0),
        ({"attempts": 1}, [Delete("b")], 0),
    ],
    ids=["suspected", "stub", "revision with a put", "has its change"],
)
def test_deletion_of_other_keys_gets_a_note_only_for_a_program_delete_without_its_own_change(fields, others, notes):
    run = Run(Put("a", "1"), Put("b", "1"))
    run.call(Delete("a"), **{"attempts": 0, "outcome": "unknown"} | fields)
    run.apply(Txn(success=tuple(others)))
    assert len(run.judge().notes) == notes


def test_extra_keys_deleted_with_a_stub_call_are_attributed_to_an_unrecorded_call():
    run = Run(Put("a", "1"), Put("b", "1"))
    run.apply(Delete("a", "c"))
    run.call(Delete("a"), attempts=0, answer=CallResponse(), layer="stub")
    (mistake,) = run.judge(only_writer=True).mistakes
    assert mistake.text.startswith('no recorded call has deleted "b"') and run.judge().foreign == 1


def test_transaction_with_a_deletion_must_name_all_that_it_deletes():
    run = Run(Put("a", "1"), Put("b", "1"))
    answer = run.apply(Txn(success=(Put("c", "1"), Delete("a", "c"))))
    run.call(Txn(success=(Put("c", "1"), Delete("a"))), attempts=0, answer=CallResponse(answer.revision, (), True))
    assert run.mistakes() == [DELETED]


def test_revision_without_a_call_is_a_mistake_if_one_key_is_in_a_range_of_the_only_writer():
    run = Run()
    for prefix in "pq":
        run.call(Delete(prefix, f"{prefix}z"))
    run.apply(Txn(success=(Put("foreign", "1"), Put("q1", "1"))))
    assert run.mistakes(only_writer=True) == [NO_CALL]


def test_run_with_an_unrecorded_method_passes_despite_a_marker_key_and_a_lease_expiry():
    run = Run(Put("p/leased", "1", lease=7))
    run.records.append(UnrecordedMethod("lock"))
    run.apply(Delete("p/leased"))
    run.apply(Txn(success=(Put("p/a", "1"), Put("p/marker", "1"))))
    run.call(Put("p/a", "1"), attempts=0)
    report = run.judge(only_writer=True, prefixes=("p/",))
    assert report.has_passed and report.foreign == 1


def test_repetition_that_cannot_be_blamed_on_the_store_is_still_noted():
    run = Run()
    run.records.append(UnrecordedMethod("lock"))
    run.call(Put("a", "up"), attempts=2, layer="client")
    note = run.judge(only_writer=True).notes[-1]
    assert note.endswith("was applied at revisions 2 and 3.")


@pytest.mark.parametrize("has_doubt", [False, True])
def test_only_writer_with_a_call_that_was_not_recorded_is_told_of_a_doubtful_change(has_doubt):
    run = Run()
    run.records.append(RecordingProblem("a call cannot be recorded"))
    run.apply(Put("foreign", "1"))
    run.call(Put("a", "up"), attempts=1 + has_doubt, layer="client")
    assert len(run.judge(only_writer=True).unjudged) == 1 + has_doubt


def test_partly_applied_txn_is_attributed_to_the_call_that_has_no_change_of_its_own():
    run = Run()
    run.call(Txn(success=(Put("a", "x"), Put("b", "x"))), attempts=0, outcome="unknown", source="without")
    run.call(Txn(success=(Put("a", "x"), Put("c", "x"))), outcome="unknown", source="with")
    run.overlap(2)
    run.apply(Put("a", "x"))
    (mistake,) = run.judge(only_writer=True).mistakes
    assert "(without)" in mistake.text


@pytest.mark.parametrize(
    ("key", "lease", "is_lock"), [("p/lock/7", 7, True), ("p/lock/8", 7, False), ("p/0", 0, False)]
)
def test_key_of_a_lock_needs_no_call(key, lease, is_lock):
    run = Run()
    run.apply(Put(key, "", lease))
    run.call(Put("p/a", "1"))
    assert run.mistakes(only_writer=True, prefixes=("p/",)) == ([] if is_lock else [NO_CALL])


def test_end_of_a_lease_does_not_excuse_a_repetition_of_the_client():
    run = Run(Put("p/leased", "1", lease=7))
    run.apply(Delete("p/leased"))
    run.call(Put("p/a", "up"), attempts=2, layer="client")
    assert run.mistakes(only_writer=True, prefixes=("p/",)) == ["store: write applied twice"]


def test_key_of_a_lock_does_not_excuse_another_key_of_its_revision():
    run = Run()
    run.apply(Txn((), (Put("p/lock/7", "", 7), Put("p/b", "1")), ()))
    run.call(Put("p/a", "1"))
    assert run.mistakes(only_writer=True, prefixes=("p/",)) == [NO_CALL]
