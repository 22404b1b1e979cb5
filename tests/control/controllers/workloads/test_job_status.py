"""Suspended Jobs say so."""

from tests.control.controllers.factories import at
from tests.control.controllers.jobs import conditions, decide


def test_suspend_and_resume_set_the_suspended_condition_and_reset_start_time():
    first = decide([], status={"startTime": at(-99)}, suspend=True)
    assert conditions(first) == [("Suspended", "JobSuspended")]
    assert first.status["startTime"] is None
    resumed = decide([], status=first.status | {"startTime": at(-99)}, activeDeadlineSeconds=100)
    assert conditions(resumed) == [("Suspended", "JobResumed")]
    assert resumed.status["startTime"] == at(0)
