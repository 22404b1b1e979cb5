"""The rules for a single pod of a Job: whether it has failed, whether that counts, and how to create the next. Pure."""

from collections.abc import Sequence
from typing import Any

import msgspec

from minik8s.api.batch_v1 import (
    JOBS,
    Job,
    PodFailurePolicyOnExitCodesRequirement,
    PodFailurePolicyOnPodConditionsPattern,
)
from minik8s.api.conditions import conditions_of, find_condition
from minik8s.api.core_v1 import ContainerStatus, Pod
from minik8s.api.meta_v1 import is_terminating
from minik8s.control.controllers.shared import pod_states as pod_rules
from minik8s.control.controllers.shared.pod_control import generate_name, pod_document

# Keeps a pod until the Job's status has counted it.
FINALIZER = "batch.kubernetes.io/job-tracking"
INDEX = "batch.kubernetes.io/job-completion-index"
# Annotations with the earlier failures of a pod's index: counted ones, and ones that podFailurePolicy ignores.
FAILURES = "batch.kubernetes.io/job-index-failure-count"
IGNORED_FAILURES = "batch.kubernetes.io/job-index-ignored-failure-count"
_NAME_PREFIX_CHARS_MAX = 58  # as in `generate_name`
_ANNOTATION_DIGITS_MAX = 9  # Such a number fits into 32 bits.


class PodFailureAction(msgspec.Struct, frozen=True):
    """The action of spec.podFailurePolicy for a failed pod."""

    action: str = "Count"  # or Ignore, FailIndex, FailJob
    message: str = ""  # the reason, if the Job fails


def is_indexed(job: Job) -> bool:
    """Whether the Job has completionMode Indexed."""
    return job.spec.completionMode == "Indexed"


def replaces_only_failed_pods(job: Job) -> bool:
    """Whether a terminating pod must have finished before it is replaced (podReplacementPolicy Failed)."""
    return job.spec.podReplacementPolicy == "Failed" or job.spec.podFailurePolicy is not None


def has_tracking_finalizer(pod: Pod) -> bool:
    """Whether the pod has the Job's finalizer, so that the status may not have counted it yet."""
    return FINALIZER in (pod.metadata.finalizers or ())


def has_failed(job: Job, pod: Pod) -> bool:
    """Whether the pod has failed.

    As upstream, a deleted pod counts as failed, because it may never report its result.
    """
    phase = pod_rules.phase(pod)
    if phase == "Failed":
        return True
    if replaces_only_failed_pods(job):
        return False
    return is_terminating(pod) and phase != "Succeeded"


def completion_index_of(job: Job, pod: Pod) -> int | None:
    """Returns the pod's completion index; None if it has none, or one that the Job does not have."""
    index = _integer_annotation(pod, INDEX, default=-1)
    return index if 0 <= index < (job.spec.completions or 0) else None


def index_failure_count(pod: Pod) -> int:
    """Returns the number of counted failures of the pod's index before this pod."""
    return _integer_annotation(pod, FAILURES)


def failure_action(job: Job, pod: Pod) -> PodFailureAction:
    """Returns the action of the first podFailurePolicy rule that matches a failed pod."""
    policy = job.spec.podFailurePolicy
    name = f"{pod.metadata.namespace}/{pod.metadata.name}"
    for rule_index, rule in enumerate(policy.rules if policy else ()):
        cause = ""
        if rule.onExitCodes is not None:
            if failed_container := _matching_exit_code(pod, rule.onExitCodes):
                container, exit_code = failed_container
                cause = f"Container {container} for pod {name} failed with exit code {exit_code}"
        elif condition_type := _matching_condition_type(pod, rule.onPodConditions):
            cause = f"Pod {name} has condition {condition_type}"
        if cause:
            return PodFailureAction(rule.action, f"{cause} matching {rule.action} rule at index {rule_index}")
    return PodFailureAction()


def finish_time_s(pod: Pod) -> float:
    """Returns when the pod finished, in seconds since the epoch, from its containers, conditions or deletion."""
    states = [status.state and status.state.terminated for status in _container_statuses(pod)]
    times = [state.finishedAt for state in states if state and state.finishedAt]
    if times and len(times) == len(states):
        return max(times).timestamp()
    ready = find_condition(pod, "Ready")
    if ready is not None and ready.status == "False" and ready.lastTransitionTime:
        return ready.lastTransitionTime.timestamp()
    if pod.metadata.deletionTimestamp:
        # The deletionTimestamp is the end of the grace period, so this is when the deletion was requested.
        return pod.metadata.deletionTimestamp.timestamp() - (pod.metadata.deletionGracePeriodSeconds or 0)
    return pod.metadata.creationTimestamp.timestamp() if pod.metadata.creationTimestamp else 0.0


def job_pod_document(job: Job, place: str, suffix: str, *, replaced: Pod | None = None) -> dict[str, Any]:
    """Returns a new pod. `place` is its completion index as text, or "" in a Job without indexes.

    `replaced` is the last failed pod of the index, with backoffLimitPerIndex.
    """
    name = job.metadata.name
    pod = pod_document(job, JOBS, generate_name(f"{name}-", suffix))
    meta = pod["metadata"]
    spec = pod["spec"]
    other_finalizers = [finalizer for finalizer in meta["finalizers"] if finalizer != FINALIZER]
    meta["finalizers"] = [*other_finalizers, FINALIZER]
    if not place:
        return pod

    # The pod's name contains the index. A long Job name is cut to make room.
    ending = f"-{place}-"
    meta["generateName"] = name[: _NAME_PREFIX_CHARS_MAX - len(ending)] + ending
    meta["name"] = meta["generateName"] + suffix
    meta["annotations"][INDEX] = place
    meta["labels"][INDEX] = place
    spec["hostname"] = f"{name}-{place}"
    for container in (*(spec.get("initContainers") or ()), *spec["containers"]):
        _add_index_variable(container)
    if job.spec.backoffLimitPerIndex is not None:
        meta["annotations"] |= _failure_count_annotations(job, replaced)
    return pod


def _add_index_variable(container: dict[str, Any]) -> None:
    variables = container.get("env") or []
    if all(variable["name"] != "JOB_COMPLETION_INDEX" for variable in variables):
        source = {"fieldRef": {"fieldPath": f"metadata.labels['{INDEX}']"}}
        container["env"] = [*variables, {"name": "JOB_COMPLETION_INDEX", "valueFrom": source}]


def _failure_count_annotations(job: Job, replaced: Pod | None) -> dict[str, str]:
    if replaced is None:
        return {FAILURES: "0"}
    counted = index_failure_count(replaced)
    ignored = _integer_annotation(replaced, IGNORED_FAILURES)
    if failure_action(job, replaced).action == "Ignore":
        ignored += 1
    else:
        counted += 1

    annotations = {FAILURES: str(counted)}
    if ignored:
        annotations[IGNORED_FAILURES] = str(ignored)
    return annotations


def _integer_annotation(pod: Pod, annotation: str, *, default: int = 0) -> int:
    text = (pod.metadata.annotations or {}).get(annotation, "")
    is_number = text.isascii() and text.isdigit() and len(text) <= _ANNOTATION_DIGITS_MAX
    return int(text) if is_number else default


def _container_statuses(pod: Pod) -> list[ContainerStatus]:
    return list((pod.status and pod.status.containerStatuses) or ())


def _matching_exit_code(pod: Pod, requirement: PodFailurePolicyOnExitCodesRequirement) -> tuple[str, int] | None:
    """Returns the first (container, exit code) that matches the rule."""
    init_statuses = (pod.status and pod.status.initContainerStatuses) or ()
    for status in [*_container_statuses(pod), *init_statuses]:
        if requirement.containerName and requirement.containerName != status.name:
            continue
        terminated = status.state and status.state.terminated
        if not terminated or not terminated.exitCode:
            continue
        matching_operator = "In" if terminated.exitCode in requirement.values else "NotIn"
        if requirement.operator == matching_operator:
            return status.name, terminated.exitCode
    return None


def _matching_condition_type(pod: Pod, patterns: Sequence[PodFailurePolicyOnPodConditionsPattern] | None) -> str:
    accepted = {(pattern.type, pattern.status or "True") for pattern in patterns or ()}
    conditions = conditions_of(pod)
    return next((condition.type for condition in conditions if (condition.type, condition.status) in accepted), "")
