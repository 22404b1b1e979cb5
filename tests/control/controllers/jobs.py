"""What a Job decides, given its pods."""

from minik8s.control.controllers.workloads.job import plan_job
from tests.control.controllers.factories import NOW_S, job, job_pod


def decide(pods=(), *, status=None, **spec):
    return plan_job(job(status=status, **spec), pods, now_s=NOW_S)


def names(pods):
    return [one.metadata.name for one in pods]


def conditions(decided):
    return [(one["type"], one["reason"]) for one in decided.status["conditions"] or ()]


def running(count, **fields):
    return [job_pod(f"p{number}", **fields) for number in range(count)]


INDEXED = {"completionMode": "Indexed", "completions": 3, "parallelism": 3}


def on_exit_code(action, **requirement):
    """The part of a spec that applies an action to pods that fail with the exit code 1."""
    rule = {"action": action, "onExitCodes": {"operator": "In", "values": [1]} | requirement}
    return {"podFailurePolicy": {"rules": [rule]}}
