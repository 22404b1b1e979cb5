"""Pods are counted once, whatever becomes of them."""

from tests.control.controllers.factories import at, job_pod
from tests.control.controllers.jobs import conditions, decide, names


def test_succeeded_pod_is_listed_as_uncounted_then_loses_its_finalizer_then_is_counted():
    ended = job_pod("a", "Succeeded")
    first = decide([ended])
    assert first.status["uncountedTerminatedPods"]["succeeded"] == ["a"]
    assert (first.status["succeeded"], names(first.counted)) == (None, ["a"])
    assert conditions(first) == [("SuccessCriteriaMet", "CompletionsReached")]
    # The finalizer's removal was lost: the same again, and no other count.
    again = decide([ended], status=first.status)
    assert (again.status, names(again.counted)) == (None, ["a"])
    ended.metadata.finalizers = None
    last = decide([ended], status=first.status)
    assert last.status["uncountedTerminatedPods"] == {"succeeded": None, "failed": None}
    assert last.status["succeeded"] == 1
    assert conditions(last) == [("SuccessCriteriaMet", "CompletionsReached"), ("Complete", "CompletionsReached")]
    assert last.events == [("Normal", "Completed", "Job completed")]
    assert last.status["completionTime"] == at(0)


def test_uncounted_successes_cause_no_replacement_pods():
    ended = [job_pod(f"p{number}", "Succeeded") for number in range(501)]
    decided = decide(ended, completions=501, parallelism=501)
    assert (len(decided.counted), decided.create) == (500, [])


def test_deleted_pod_in_uncounted_terminated_pods_is_still_counted():
    status = {"startTime": at(-9), "uncountedTerminatedPods": {"succeeded": ["gone"], "failed": ["lost"]}}
    decided = decide([], status=status, completions=2)
    assert (decided.status["succeeded"], decided.status["failed"], decided.create) == (1, 1, [""])
