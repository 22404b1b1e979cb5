"""The rules and goals of Jobs and CronJobs: each piece of work is begun once, and each result is counted once."""

from tests.sim.cluster.history import Change, History
from tests.sim.cluster.objects import JOB_TRACKING, Object, State, is_active, is_finished, is_ready, seconds
from tests.sim.cluster.views import Views
from tests.sim.cluster.world import World

_INDEX = "batch.kubernetes.io/job-completion-index"
_SCHEDULED = "batch.kubernetes.io/cronjob-scheduled-timestamp"
_BACK_OFF_S = 10
_FAILURES_AWAITED = 3  # Each one doubles the back-off.
_SHORT_S = 60  # A longer time to live is not awaited.


def has_ended(job: Object) -> bool:
    return "True" in (job.condition("Complete"), job.condition("Failed"))


def may_create_pod(views: Views, job: Object, pod: Object, pods: list[Object]) -> bool:
    if job["spec.suspend"] or _has_result(job):
        return False
    waits_for_end = job["spec.podReplacementPolicy"] == "Failed"
    busy = [other for other in pods if (not is_finished(other) if waits_for_end else is_active(other))]
    succeeded = [other for other in pods if other["status.phase"] == "Succeeded"]
    uncounted = [other for other in succeeded if JOB_TRACKING in other.finalizers]
    if index := pod.labels.get(_INDEX):
        taken = [other.labels.get(_INDEX) for other in (*busy, *uncounted)]
        if index in taken or int(index) in _indexes(job, "completedIndexes") | _indexes(job, "failedIndexes"):
            return False
    done = (job["status.succeeded"] or 0) + (0 if index else len(uncounted))
    if len(busy) >= min(job["spec.parallelism"], job["spec.completions"] - done):
        return False
    if succeeded or job["spec.backoffLimitPerIndex"] is not None:
        return True
    return all(seconds(pod["metadata.creationTimestamp"]) + 1 >= at_s + _BACK_OFF_S for at_s in _failures_s(pods))


def may_delete_pod(views: Views, job: Object, pod: Object, pods: list[Object]) -> bool:
    """A Job stops its pods before its status tells why. One that is merely surplus must not count as failed."""
    if _has_result(job) or _may_fail(job, pods):
        return True
    latest = views.versions("Pod", pod.name, pod.namespace)[0]
    return JOB_TRACKING not in latest.finalizers and _has_surplus(job, pods)


def check_release(world: World, change: Change) -> None:
    """A pod keeps its finalizer until the status has its result, as the controller may crash after any write."""
    pod, after = change.before, change.after
    if pod is None or JOB_TRACKING not in pod.finalizers or (after and JOB_TRACKING in after.finalizers):
        return
    job = world.history.now.owner(pod, pod.controller)
    if change.writer.component != "controllers" or job is None or job.is_deleting or _has_result(job):
        return
    if _is_recorded(world, job, pod) or _was_taken_away(world.history.changes_of("Pod", pod.name)):
        return
    views = Views(world.history, change)
    versions = views.controllers(pod)
    for pods in views.lists("Pod"):
        members = [other for other in pods if other.controller and other.controller["uid"] == job.uid]
        was_active = any(other.uid == pod.uid and is_active(other) for other in members)
        if was_active and any(_has_surplus(version, members) for version in versions):
            return
    world.fail("a Job counts each pod once", f"{change.writer.host} releases {pod}, which is not counted", pod, job)


def check_status(world: World, change: Change) -> None:
    job = change.after
    if change.before is None or change.before["status"] == job["status"]:
        return
    results = _results(world, job)
    succeeded, failed = job["status.succeeded"] or 0, job["status.failed"] or 0
    # As upstream, a deleted pod that counts as failed can still complete its index.
    total = failed if job["spec.completionMode"] == "Indexed" else succeeded + failed
    is_inflated = succeeded > results.count("Succeeded") or total > len(results)
    if is_inflated and not _was_meddled_with(world, job):
        world.fail("a Job counts each pod once", f"{job} has the status {job['status']}", job)
    if has_ended(job) and not has_ended(change.before) and not _is_end_justified(world, job, change.at_s):
        world.fail("a Job ends for a reason", f"{job} has the status {job['status']}", job)
    if _failure_reason(job) == "DeadlineExceeded" and not _failure_reason(change.before):
        deadline_s = _resumed_s(world, job) + job["spec.activeDeadlineSeconds"]
        if change.at_s + 1 < deadline_s:
            world.fail("a Job ends for a reason", f"{job} fails before its deadline", job)


def check_schedule(world: World, change: Change) -> None:
    job = change.after
    if change.before or not job.controller:
        return
    world.scheduler.reach("a CronJob creates a Job")
    views, due_s = Views(world.history, change), seconds(job["metadata.annotations"][_SCHEDULED])
    for cronjob in views.controllers(job):
        last_s = seconds(cronjob["status.lastScheduleTime"] or cronjob["metadata.creationTimestamp"])
        if cronjob["spec.suspend"] or not last_s < due_s <= change.at_s:
            continue
        for jobs in views.lists("Job", lambda other: other.before is None):
            running = [other for other in jobs if other.controller == job.controller and not has_ended(other)]
            if cronjob["spec.concurrencyPolicy"] == "Allow" or all(other.is_deleting for other in running):
                return
    world.fail("a schedule gets one Job", f"{change.writer.host} creates {job}", job, *views.controllers(job))


def is_superseded(history: History, cronjob: Object, job: Object, at_s: float) -> bool:
    """Whether a CronJob may delete a Job: a later one is due, or it has ended and the status remembers its time."""
    due_s = seconds(job["metadata.annotations"][_SCHEDULED])
    if not has_ended(job):
        return cronjob["spec.concurrencyPolicy"] == "Replace" and due_s + 60 <= at_s
    outcome, limit = ("Complete", "successful") if job.condition("Complete") == "True" else ("Failed", "failed")
    ended = [change.obj for change in history.changes_of("Job") if change.obj.condition(outcome)]
    alike = {other.uid for other in ended if other.controller and other.controller["uid"] == cronjob.uid}
    last = cronjob["status.lastScheduleTime"]
    return bool(last) and seconds(last) >= due_s and len(alike) > cronjob[f"spec.{limit}JobsHistoryLimit"]


def job_goes_on(world: World, state: State, job: Object) -> str | None:
    pods = state.controlled("Pod", job)
    active = [pod for pod in pods if is_active(pod)]
    if any(is_finished(pod) and JOB_TRACKING in pod.finalizers for pod in pods) and not _may_keep_pods(job):
        return "does not count a pod that has ended"
    if has_ended(job):
        is_expiring = job["spec.ttlSecondsAfterFinished"] in range(_SHORT_S)
        return "keeps an active pod" if active else "outlives its time to live" if is_expiring else None
    if (job["status.active"] or 0, job["status.ready"] or 0) != (len(active), sum(map(is_ready, active))):
        return "has a wrong number of active or ready pods in its status"
    if (job["status.terminating"] or 0) != sum(pod.is_deleting and not is_finished(pod) for pod in pods):
        return "has a wrong number of terminating pods in its status"
    if job["spec.suspend"]:
        return "keeps an active pod" if active else None
    if (job["status.failed"] or 0) > job["spec.backoffLimit"] or _is_overdue(job, world.scheduler.now_s):
        return "does not fail"
    if len(active) > job["spec.parallelism"]:
        return "has too many pods"
    is_backing_off = sum(pod["status.phase"] == "Failed" for pod in pods) > _FAILURES_AWAITED
    return None if is_backing_off or not all(map(is_finished, pods)) else "has no pod, and does not finish"


def results_are_counted(world: World, state: State, job: Object) -> str | None:
    """As upstream, a Job does not count the pods that it has given up before their end."""
    if job["metadata.generation"] > 1 or _was_meddled_with(world, job) or _may_keep_pods(job) or has_ended(job):
        return None
    ends = [change for change in _pod_changes(world, job) if change.after and is_finished(change.after)]
    pods = [change.after for change in ends if JOB_TRACKING in change.after.finalizers and not change.after.is_deleting]
    succeeded = {pod.labels.get(_INDEX, pod.uid) for pod in pods if pod["status.phase"] == "Succeeded"}
    failed = {pod.uid for pod in pods if pod["status.phase"] == "Failed"}
    is_lost = (job["status.succeeded"] or 0) < len(succeeded) or (job["status.failed"] or 0) < len(failed)
    return "has lost the result of a pod" if is_lost else None


def schedule_is_kept(world: World, state: State, cronjob: Object) -> str | None:
    jobs = state.controlled("Job", cronjob)
    running = {job.uid for job in jobs if not has_ended(job)}
    if {reference["uid"] for reference in cronjob["status.active"] or ()} != running:
        return None if any(job.is_deleting for job in jobs) else "has wrong active Jobs in its status"
    completed = [job for job in jobs if job.condition("Complete") == "True" and not job.is_deleting]
    if len(completed) > cronjob["spec.successfulJobsHistoryLimit"]:
        return "keeps too many Jobs"
    if cronjob["spec.suspend"] or (running and cronjob["spec.concurrencyPolicy"] == "Forbid"):
        return None
    if world.excuses("a quota has no room for a Job", not world.serves("quota")):
        return None
    last_s = seconds(cronjob["status.lastScheduleTime"] or cronjob["metadata.creationTimestamp"])
    return "misses its schedule" if last_s + 60 < world.scheduler.now_s else None


def orphan_is_released(world: World, state: State, pod: Object) -> str | None:
    is_kept = JOB_TRACKING in pod.finalizers and not pod.controller
    return "keeps the finalizer of a Job that it does not belong to" if is_kept else None


def may_be_tracked(state: State, pod: Object) -> bool:
    job = state.owner(pod, pod.controller)
    return job is not None and not job.is_deleting and (not is_finished(pod) or _may_keep_pods(job))


def _has_result(job: Object) -> bool:
    return "True" in (job.condition("SuccessCriteriaMet"), job.condition("FailureTarget"))


def _failure_reason(job: Object) -> str:
    return next((entry["reason"] for entry in job["status.conditions"] or () if entry["type"] == "FailureTarget"), "")


def _resumed_s(world: World, job: Object) -> float:
    """Return when a Job was created, or last resumed after its controller had suspended it."""
    for change in reversed(world.history.changes_of("Job", job.name)):
        if change.before is None:
            return change.at_s
        was_suspended = change.before["spec.suspend"] and change.before.condition("Suspended") == "True"
        if was_suspended and not change.obj["spec.suspend"]:
            return change.at_s
    return 0.0


def _has_surplus(job: Object, pods: list[Object]) -> bool:
    active = [pod for pod in pods if is_active(pod)]
    if job["spec.suspend"] or len({pod.labels.get(_INDEX, pod.uid) for pod in active}) < len(active):
        return True
    succeeded = [pod for pod in pods if pod["status.phase"] == "Succeeded"]
    done = _total(job, "succeeded", succeeded)
    return len(active) > min(job["spec.parallelism"], job["spec.completions"] - done)


def _may_fail(job: Object, pods: list[Object]) -> bool:
    failed = [pod for pod in pods if pod.is_deleting or pod["status.phase"] == "Failed"]
    allowed = job["spec.backoffLimit"] if job["spec.backoffLimitPerIndex"] is None else 0
    return bool(job["spec.activeDeadlineSeconds"]) or _total(job, "failed", failed) > allowed


def _total(job: Object, result: str, pods: list[Object]) -> int:
    """Return how many pods may have a result: those of the status, and those of `pods` that it may lack."""
    uncounted = {pod.uid for pod in pods if JOB_TRACKING in pod.finalizers}
    return (job[f"status.{result}"] or 0) + len(uncounted.union(job[f"status.uncountedTerminatedPods.{result}"] or ()))


def _is_recorded(world: World, job: Object, pod: Object) -> bool:
    index = pod.labels.get(_INDEX)
    if index and int(index) in _indexes(job, "completedIndexes"):
        return True
    for change in world.history.changes_of("Job", job.name):
        if any(pod.uid in (uids or ()) for uids in (change.obj["status.uncountedTerminatedPods"] or {}).values()):
            return True
    return False


def _may_keep_pods(job: Object) -> bool:
    """A failed pod keeps its finalizer until its successor has the number of failures of their index."""
    return job["spec.backoffLimitPerIndex"] is not None and not has_ended(job)


def _is_overdue(job: Object, now_s: float) -> bool:
    deadline_s, start = job["spec.activeDeadlineSeconds"], job["status.startTime"]
    return bool(deadline_s and start) and seconds(start) + deadline_s <= now_s


def _is_end_justified(world: World, job: Object, now_s: float) -> bool:
    if job.condition("Complete") == "True":
        return (job["status.succeeded"] or 0) >= job["spec.completions"] or _was_meddled_with(world, job)
    has_failures = (job["status.failed"] or 0) > job["spec.backoffLimit"] or job["status.failedIndexes"]
    is_changed = job["metadata.generation"] > 1 or _was_meddled_with(world, job)
    return bool(has_failures) or _is_overdue(job, now_s) or is_changed


def _indexes(job: Object, name: str) -> set[int]:
    indexes: set[int] = set()
    for span in filter(None, (job[f"status.{name}"] or "").split(",")):
        first, _, last = span.partition("-")
        indexes.update(range(int(first), int(last or first) + 1))
    return indexes


def _failures_s(pods: list[Object]) -> list[float]:
    statuses = [pod["status.containerStatuses"] for pod in pods if pod["status.phase"] == "Failed"]
    ends = [status[0]["state"].get("terminated", {}).get("finishedAt") for status in statuses if status]
    return [seconds(end) for end in ends if end]


def _pod_changes(world: World, job: Object) -> list[Change]:
    changes = world.history.changes_of("Pod")
    uids = {change.obj.uid for change in changes if change.obj.controller and change.obj.controller["uid"] == job.uid}
    return [change for change in changes if change.obj.uid in uids]


def _results(world: World, job: Object) -> list[str]:
    """Return the last phase of each pod that the Job has ever had."""
    return list({change.obj.uid: change.obj["status.phase"] for change in _pod_changes(world, job)}.values())


def _was_meddled_with(world: World, job: Object) -> bool:
    """As upstream, a pod that is adopted again is counted again, and one that is removed by force may not be."""
    changes = _pod_changes(world, job)
    return _was_taken_away(changes) or any(change.obj.uid in world.forced for change in changes)


def _was_taken_away(changes: list[Change]) -> bool:
    """Whether a pod has got another controller, or other labels."""
    for change in changes:
        before, after = change.before or change.obj, change.obj
        if before.controller != after.controller or before.labels != after.labels:
            return True
    return False
