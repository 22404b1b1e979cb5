"""Deletes finished Jobs when their ttlSecondsAfterFinished are over."""

from collections.abc import Iterable

from minik8s.api.batch_v1 import JOBS, Job
from minik8s.api.meta_v1 import key_of
from minik8s.client.controller import Writes
from minik8s.client.victims import Victim
from minik8s.control.controllers.shared.context import Context, Watch
from minik8s.control.controllers.workloads import job_completion


def expires_in_s(job: Job, now_s: float) -> float | None:
    """Returns the seconds until the Job is deleted, at least 0; None if it has no TTL or has not finished."""
    ended = job_completion.find_true_condition(job, "Complete", "Failed")
    ttl_s = job.spec.ttlSecondsAfterFinished
    if ended is None or ended.lastTransitionTime is None or ttl_s is None or job.metadata.deletionTimestamp:
        return None
    return max(0.0, ended.lastTransitionTime.timestamp() + ttl_s - now_s)


class TtlAfterFinishedController:
    """Deletes finished Jobs with a TTL. Keys are Jobs."""

    name = "ttlafterfinished"

    def __init__(self, context: Context) -> None:
        self._client = context.client
        self._context = context
        self._jobs = context.informer(JOBS)

    def watches(self) -> Iterable[Watch]:
        return (Watch(JOBS, lambda job: [key_of(job)]),)

    async def reconcile(self, key: str, writes: Writes) -> float | None:
        job = self._jobs.get(key)
        left_s = expires_in_s(job, self._context.clock.now_s()) if job else None
        if job is None or left_s is None or left_s > 0:
            return left_s
        await Victim.unchanged(JOBS, job).even_if_busy(self._client, "generation").delete(writes)
        return None
