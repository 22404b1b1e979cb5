"""Validation of status updates of Jobs: counters only grow, and a finished Job has a complete status.

Only changed parts are validated, so that a status that was invalid before can still be updated, and a change of the
spec never blocks the next update by the controller.
"""

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import duplicate, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import inconsistent_field
from minik8s.control.apiserver.rules.jobindexes import count_indexes, first_common_index
from minik8s.control.apiserver.rules.replicastatus import validate_counts

_COUNTS = ("active", "succeeded", "failed", "ready", "terminating")
_UNCOUNTED = "uncountedTerminatedPods"
_TERMINAL_CONDITIONS = {"Complete", "Failed"}


class _StatusUpdate:
    """The new and the old status of a Job, and their differences."""

    def __init__(self, new: Document, old: Document) -> None:
        self.spec: Document = new["spec"]
        self.status: Document = new.get("status", {})
        self.old_status: Document = old.get("status", {})
        fields = self.status.keys() | self.old_status.keys()
        self.changed_fields = {field for field in fields if self.status.get(field) != self.old_status.get(field)}
        # These are the types of the conditions whose status is True.
        self.conditions = _condition_types(self.status, "True")
        self.old_conditions = _condition_types(self.old_status, "True")

    def changes_field(self, *fields: str) -> bool:
        """Whether any of these fields of the status changes."""
        return not self.changed_fields.isdisjoint(fields)

    def changes_condition(self, *types: str) -> bool:
        """Whether any of these conditions becomes true, or is no longer true."""
        return not (self.conditions ^ self.old_conditions).isdisjoint(types)


def validate_job_status(new: Document, old: Document) -> list[Cause]:
    """Returns errors for the status of a Job, given the one that it replaces."""
    update = _StatusUpdate(new, old)
    status = update.status
    causes = validate_counts(status, _COUNTS)
    causes += _validate_uncounted_pods(status)
    causes += _validate_terminal_conditions(update)
    if update.conditions & _TERMINAL_CONDITIONS:
        causes += _validate_finished_job(update)
    if update.changes_field("completedIndexes", "failedIndexes"):
        causes += _validate_indexes(update)
    ready = status.get("ready", 0)
    if update.changes_field("ready", "active") and ready > status.get("active", 0):
        causes.append(invalid("status.ready", ready, "cannot set more ready pods than active"))
    causes += _validate_success_criteria(update)
    causes += _validate_final_fields(update)
    return causes


def _condition_types(status: Document, value: str) -> set[str]:
    return {condition["type"] for condition in status.get("conditions", ()) if condition.get("status") == value}


def _conditions_error(why: str) -> Cause:
    return inconsistent_field("status.conditions", why)


def _validate_uncounted_pods(status: Document) -> list[Cause]:
    causes = []
    earlier_uids = set()
    for outcome in ("succeeded", "failed"):
        for index, uid in enumerate(status.get(_UNCOUNTED, {}).get(outcome, ())):
            path = f"status.{_UNCOUNTED}.{outcome}[{index}]"
            if not uid:
                causes.append(invalid(path, uid, "must not be empty"))
            elif uid in earlier_uids:
                causes.append(duplicate(path, uid))
            earlier_uids.add(uid)
    return causes


def _validate_terminal_conditions(update: _StatusUpdate) -> list[Cause]:
    """Returns errors if Complete or Failed contradicts the other conditions, or the completionTime."""
    is_complete = "Complete" in update.conditions
    is_failed = "Failed" in update.conditions
    is_failure_target = "FailureTarget" in update.conditions
    meets_success_criteria = "SuccessCriteriaMet" in update.conditions
    causes = []
    if is_complete and is_failed and update.changes_condition("Complete", "Failed"):
        causes.append(_conditions_error("cannot set Complete=True and Failed=true conditions"))
    if is_complete and is_failure_target and update.changes_condition("Complete", "FailureTarget"):
        causes.append(_conditions_error("cannot set Complete=True and FailureTarget=true conditions"))
    causes += _validate_completion_time(update)

    changes_failure = update.changes_condition("Failed") or update.changes_field("failedIndexes")
    if is_failed and not is_failure_target and changes_failure:
        causes.append(_conditions_error("cannot set Failed=True condition without the FailureTarget=true condition"))
    if is_complete and not meets_success_criteria and update.changes_condition("Complete", "SuccessCriteriaMet"):
        why = "cannot set Complete=True condition without the SuccessCriteriaMet=true condition"
        causes.append(_conditions_error(why))
    return causes


def _validate_completion_time(update: _StatusUpdate) -> list[Cause]:
    """Returns errors unless completionTime is set together with the condition Complete, and not before startTime."""
    is_complete = "Complete" in update.conditions
    start = update.status.get("startTime")
    completion = update.status.get("completionTime")
    causes = []
    if update.changes_condition("Complete") or update.changes_field("completionTime"):
        if completion and not is_complete:
            why = "cannot set completionTime when there is no Complete=True condition"
            causes.append(invalid("status.completionTime", completion, why))
        if is_complete and not completion:
            causes.append(required("status.completionTime", "completionTime is required for Complete jobs"))
    if update.changes_field("startTime", "completionTime") and start and completion and completion < start:
        causes.append(invalid("status.completionTime", completion, "must be equal to or after `startTime`"))
    return causes


def _validate_finished_job(update: _StatusUpdate) -> list[Cause]:
    """Returns errors for a finished Job that still has pods, or has never started."""
    status = update.status
    is_finishing = not update.old_conditions & _TERMINAL_CONDITIONS

    def is_checked(field: str) -> bool:
        return is_finishing or update.changes_field(field)

    causes = []
    if status.get("active", 0) > 0 and is_checked("active"):
        causes.append(invalid("status.active", status["active"], "active>0 is invalid for finished job"))
    has_run = not (update.spec.get("suspend") and update.spec.get("completions") == 0)
    if has_run and not status.get("startTime") and is_checked("startTime"):
        causes.append(required("status.startTime", "startTime is required for finished job"))
    uncounted = status.get(_UNCOUNTED, {})
    if any(uncounted.values()) and is_checked(_UNCOUNTED):
        causes.append(invalid(f"status.{_UNCOUNTED}", uncounted, "must be empty for finished job"))
    if status.get("terminating", 0) > 0 and is_checked("terminating"):
        causes.append(invalid("status.terminating", status["terminating"], "terminating>0 is invalid for finished job"))
    return causes


def _validate_indexes(update: _StatusUpdate) -> list[Cause]:
    """Returns errors for completedIndexes and failedIndexes."""
    completions = update.spec.get("completions")
    has_index_limit = "backoffLimitPerIndex" in update.spec
    completed = update.status.get("completedIndexes", "")
    failed = update.status.get("failedIndexes")
    changes_completed = update.changes_field("completedIndexes")
    changes_failed = update.changes_field("failedIndexes")

    causes = []
    if completions is not None:
        if completed and changes_completed:
            causes += _validate_index_list("completedIndexes", completed, completions)
        if failed and changes_failed and has_index_limit:
            causes += _validate_index_list("failedIndexes", failed, completions)
    if completed and changes_completed and update.spec.get("completionMode") != "Indexed":
        why = "cannot set non-empty completedIndexes when non-indexed completion mode"
        causes.append(invalid("status.completedIndexes", completed, why))
    if failed is not None and changes_failed and not has_index_limit:
        why = "cannot set non-null failedIndexes when backoffLimitPerIndex is null"
        causes.append(invalid("status.failedIndexes", failed, why))
    if completed and failed and completions is not None:
        common_index = first_common_index(completed, failed, completions)
        if common_index is not None:
            why = f"failedIndexes and completedIndexes overlap at index: {common_index}"
            causes.append(invalid("status.failedIndexes", failed, why))
    return causes


def _validate_index_list(field: str, indexes: str, completions: int) -> list[Cause]:
    try:
        count_indexes(indexes, completions)
    except ValueError as error:
        return [invalid(f"status.{field}", indexes, f"error parsing {field}: {error}")]
    return []


def _validate_success_criteria(update: _StatusUpdate) -> list[Cause]:
    causes = []
    if "SuccessCriteriaMet" in update.conditions:
        for failure in ("Failed", "FailureTarget"):
            if failure in update.conditions:
                causes.append(_conditions_error(f"cannot set SuccessCriteriaMet=True and {failure}=true conditions"))
    elif "successPolicy" in update.spec and "Complete" in update.conditions:
        why = "cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True"
        causes.append(_conditions_error(why))
    return causes


def _validate_final_fields(update: _StatusUpdate) -> list[Cause]:
    """Returns errors for an update that takes back a condition, a count or a time."""
    removed_conditions = update.old_conditions - update.conditions
    added_conditions = update.conditions - update.old_conditions
    causes = []
    for condition_type in ("Failed", "Complete", "FailureTarget"):
        if condition_type in removed_conditions:
            causes.append(_conditions_error(f"cannot disable the terminal {condition_type}=True condition"))
    causes += _validate_counters_only_grow(update)
    causes += _validate_times_unchanged(update)

    if "SuccessCriteriaMet" in removed_conditions:
        causes.append(_conditions_error("cannot disable the SuccessCriteriaMet=True condition"))
    if "SuccessCriteriaMet" in added_conditions and "Complete" in update.old_conditions:
        why = "cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions"
        causes.append(_conditions_error(why))
    return causes


def _validate_counters_only_grow(update: _StatusUpdate) -> list[Cause]:
    spec = update.spec
    failed = update.status.get("failed", 0)
    succeeded = update.status.get("succeeded", 0)
    # An elastic Indexed Job may be scaled down, and then has fewer succeeded pods.
    is_elastic = spec.get("completionMode") == "Indexed" and spec.get("completions") == spec.get("parallelism")
    causes = []
    if failed < update.old_status.get("failed", 0):
        causes.append(invalid("status.failed", failed, "cannot decrease the failed counter"))
    if succeeded < update.old_status.get("succeeded", 0) and not is_elastic:
        causes.append(invalid("status.succeeded", succeeded, "cannot decrease the succeeded counter"))
    return causes


def _validate_times_unchanged(update: _StatusUpdate) -> list[Cause]:
    """Returns errors for a change of completionTime, or of startTime unless the Job is suspended or resuming."""
    status = update.status
    old_status = update.old_status
    causes = []
    completion = status.get("completionTime")
    if completion and old_status.get("completionTime") not in (None, completion):
        causes.append(invalid("status.completionTime", completion, "field is immutable"))

    is_resuming = "Suspended" in update.old_conditions and "Suspended" in _condition_types(status, "False")
    may_restart = update.spec.get("suspend") or is_resuming
    if old_status.get("startTime") and update.changes_field("startTime") and not may_restart:
        why = "field is immutable for unsuspended job once set"
        causes.append(invalid("status.startTime", status.get("startTime"), why))
    return causes
