"""A history lacks the values of Secrets, so a transaction that compares one can have taken either branch."""

import pytest

from minik8s.tools.verify.blanked_conditions import without_blanked_conditions
from minik8s.tools.verify.history import CallResponse, Compare, Put, Txn
from minik8s.tools.verify.run_format import ProgramCall
from tests.tools.verify.runs import Run

SECRET = "/registry/secrets/default/a"
BLANKED = Txn((Compare(SECRET, "value", ""), Compare("b", "version", 0)), (Put("a", "yes"),), (Put("a", "no"),))


@pytest.mark.parametrize("txn", [BLANKED, Txn(success=(Put("b", "1"), BLANKED))], ids=["outer", "inner"])
@pytest.mark.parametrize("value", ["yes", "no"])
def test_txn_that_compares_a_secret_value_may_have_taken_either_branch(txn, value):
    run = Run(Put(SECRET, ""))
    run.apply(Txn(success=(*txn.success[:-1], Put("a", value))))
    run.call(txn, attempts=0, answer=CallResponse(run.state.revision, succeeded=True))
    report = run.judge(only_writer=True)
    assert report.has_passed and not report.foreign and len(report.notes) == 1


@pytest.mark.parametrize("compare", [Compare(SECRET, "mod", 2), Compare("a", "value", "1")], ids=str)
def test_conditions_on_revisions_or_on_other_keys_are_kept_for_checking(compare):
    call = ProgramCall(1, 2, Txn((compare,), (Put("a", "2"),)), "ok", CallResponse(succeeded=True))
    notes: list[str] = []
    assert without_blanked_conditions([call], notes) == [call] and not notes
