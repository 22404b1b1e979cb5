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
