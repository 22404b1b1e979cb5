"""Finds out why the rollout of a workload is stuck, or why it has too few pods. Pure."""

import re
from collections.abc import Iterable, Iterator
from typing import Any

from msgspec.structs import replace

from minik8s.api.core_v1 import Node, PodSpec, Taint
from minik8s.api.documents import (
    Document,
    controller_of,
    is_active,
    is_condition_true,
    is_ready,
    last_seen,
    name_of,
    namespace_of,
    status_of,
    taint_text,
)
from minik8s.api.nodes import node_selectors
from minik8s.api.nodes.taints import tolerates
from minik8s.api.syntax.selectors import format_label_selector, format_labels, label_selector_matches
from minik8s.tools.why.answers.diagnosis import (
    DetailsTable,
    Diagnosis,
    Level,
    gravest,
    healthy_diagnosis,
    hint_diagnosis,
    object_command,
    outdated_diagnosis,
    replace_field_command,
    rollout_command,
    unknown_diagnosis,
)
from minik8s.tools.why.answers.start_times import whole_seconds
from minik8s.tools.why.objects.cluster_objects import (
    ClusterObjects,
    condition_or_empty,
    container_statuses,
    display_name,
    is_spec_observed,
    key_of,
    owned_by,
    to_model,
)
from minik8s.tools.why.objects.conditions import condition_table
from minik8s.tools.why.objects.event_log import event_messages, events_of, last_events_table, warnings_of
from minik8s.tools.why.objects.pod_template import PodTemplate, template_of
from minik8s.tools.why.objects.previous_revision import replicasets_of
from minik8s.tools.why.references.missing_references import diagnose_first_broken, find_references
from minik8s.tools.why.scheduling.node_remedies import REQUIRED, STATE_TAINTS, label_values_text, toleration_for
from minik8s.tools.why.workloads.autoscalers import autoscaler_at_zero, diagnose_idle_workload
from minik8s.tools.why.workloads.cronjob_runs import (
    diagnose_deleted_jobs,
    diagnose_overtaken_jobs,
    find_current_job,
    find_failed_job,
    find_overtaken_jobs,
)
from minik8s.tools.why.workloads.pods import diagnose_pod, diagnose_ready_pods
from minik8s.tools.why.workloads.rejected_pods import PodCreationRejection, diagnose_refusal

_PODS_MAX = 20
_JOBS_MAX = 20
_DEADLINE_MIN_S = 10  # The documentation of CronJobs warns of shorter ones.
_RESUME = '{"spec":{"suspend":false}}'
_ALL_REPLACED = "all its pods may be replaced now"


def diagnose_workload(workload: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a Deployment, ReplicaSet, StatefulSet, DaemonSet or Job is not complete."""
    diagnosis = _find_workload_problem(workload, objects)
    pods = _pods_of(workload, objects)
    if not diagnosis.is_problem and objects.is_asked_about(workload):
        diagnosis = gravest((*_check_working_workload(workload, pods, objects), diagnosis)) or diagnosis
    diagnosis = diagnosis.with_origin(key_of(template_of(workload, objects).owner))
    rows = tuple((name_of(pod), status_of(pod).get("phase") or "-", _ready_column_text(pod)) for pod in pods)
    table = DetailsTable("Pods", ("POD", "PHASE", "READY"), rows[:_PODS_MAX])
    return diagnosis.with_details(table, condition_table(workload), last_events_table(workload, objects))


def _check_working_workload(workload: Document, pods: list[Document], objects: ClusterObjects) -> Iterator[Diagnosis]:
    """Yields what the status of a workload does not show: what its ready pods report, and what the next one lacks."""
    subject = display_name(workload)
    if of_pods := diagnose_ready_pods([pod for pod in pods if is_active(pod) and is_ready(pod)], objects):
        yield of_pods.with_subject(subject)
    is_rolled_out = workload["kind"] != "Job" and 0 < _updated_replicas(workload) == sum(map(is_ready, pods))
    if is_rolled_out and (broken := _diagnose_next_pod(workload, objects)):
        broken = replace(broken, fix=None, advice="Its pods have started with it, so the name is right. Bring it back.")
        yield broken.with_subject(f"{subject} cannot start its next pod")
    if workload["spec"].get("paused"):
        yield _diagnose_pause(workload).with_level(Level.NOTE)
    if workload["kind"] == "DaemonSet" and pods:
        served = {pod["spec"].get("nodeName") for pod in pods}
        for node in _matching_nodes(workload, objects.list_objects("nodes")):
            if name_of(node) not in served and (tainted := _diagnose_taints(workload, node)):
                yield tainted.with_subject(f"{subject} has no pod on some nodes")


def _find_workload_problem(workload: Document, objects: ClusterObjects) -> Diagnosis:
    subject = display_name(workload)
    kind = workload["kind"]
    if kind == "Job":
        return _diagnose_job(workload, objects)
    wanted = _desired_replicas(workload)
    counts = {_updated_replicas(workload), status_of(workload).get("replicas", 0)}
    if workload["spec"].get("paused") and counts != {wanted}:
        return _diagnose_pause(workload)
    if not is_spec_observed(workload):
        return outdated_diagnosis(subject)
    if not wanted and kind == "DaemonSet":
        return _diagnose_no_daemonset_nodes(workload, objects).with_subject(f"{subject} has no pods")
    if not wanted and (autoscaler := autoscaler_at_zero(workload, objects)):
        return diagnose_idle_workload(workload, autoscaler, objects)
    if not wanted and (owner := controller_of(workload)):
        advice = f"Ask for its {owner['kind']} {owner['name']}."
        return Diagnosis(f"{subject} is scaled to 0", advice=advice, level=Level.NOTE)
    if not wanted:
        fix = PodTemplate(workload).scale_command(1)
        return Diagnosis(f"{subject} has no pods: it is scaled to 0", fix, level=Level.NOTE).with_named("replicas")
    return _diagnose_rollout(workload, wanted, objects)


def _diagnose_pause(deployment: Document) -> Diagnosis:
    why = f"{display_name(deployment)} does not roll out: it is paused"
    return Diagnosis(why, rollout_command("resume", deployment)).with_named("paused")


def _diagnose_rollout(workload: Document, wanted: int, objects: ClusterObjects) -> Diagnosis:
    """Returns why a workload does not have `wanted` ready pods of its current revision, or that it has them."""
    subject = display_name(workload)
    spec = workload["spec"]
    current = _current_pod_owner(workload, objects)
    problem = _diagnose_pods(workload, current, _desired_replicas(current), objects)
    if problem and problem.is_problem:
        is_ordered = workload["kind"] == "StatefulSet" and spec.get("podManagementPolicy") != "Parallel"
        if is_ordered and 0 < len(_pods_of(workload, objects)) < wanted:
            subject += " creates no further pod until the earlier ones are ready"
        return problem.with_subject(subject)
    if outdated := _diagnose_update_strategy(workload):
        return outdated
    if (failed := condition_or_empty(workload, "Progressing")).get("status") == "False":
        return Diagnosis(f"{subject}: {failed.get('message')}", advice="See its pods and events below.")
    ready = sum(is_active(pod) and is_ready(pod) for pod in _pods_of(current, objects))
    active = sum(map(is_active, _pods_of(workload, objects)))
    if not ready == active == _updated_replicas(workload) == wanted:
        state = f"{subject} is not complete: {ready} of {wanted} pods are ready"
        if seconds := spec.get("minReadySeconds"):
            state += f", and each counts after its minReadySeconds of {seconds}"
        return _unknown_cause_diagnosis(state, current, objects)
    if problem:
        return problem.with_subject(subject)
    checked = "the number and the revision of its pods", "their conditions and containers"
    return healthy_diagnosis(f"{subject} is complete: {ready} pods are ready", *checked)


def _diagnose_pods(workload: Document, current: Document, wanted: int, objects: ClusterObjects) -> Diagnosis | None:
    """Returns why pods are missing or do not work; None if no cause is known. `current` owns the newest pods."""
    pods = _pods_of(current, objects)
    active = sorted(filter(is_active, pods), key=lambda pod: (is_ready(pod), name_of(pod)))
    missing = wanted - len(active)
    refused = None
    if missing > 0 and (message := _pod_refusal_message(current, objects)):
        refused = diagnose_refusal(PodCreationRejection(message, template_of(workload, objects), missing, objects))
        if refused.is_problem:
            return refused
    # A pod that has ended is only a problem until another one has taken its place.
    ended = [pod for pod in _pods_of(workload, objects) if not is_active(pod)] if missing > 0 or not active else []
    ended.sort(key=lambda pod: pod["metadata"].get("creationTimestamp") or "", reverse=True)
    suspects = [
        *filter(_is_pod_unhealthy_or_resizing, active),
        *(pod for pod in ended if pod["status"].get("phase") != "Succeeded"),
    ]
    diagnoses = (diagnose_pod(pod, objects) for pod in suspects[:_PODS_MAX])
    return gravest(diagnosis for diagnosis in diagnoses if diagnosis.is_problem or diagnosis.is_past) or refused


def _is_pod_unhealthy_or_resizing(pod: Document) -> bool:
    """Whether a pod is not ready, has restarted, or waits for a resize."""
    has_restarted = any(status.get("restartCount") for status in container_statuses(pod))
    return has_restarted or not is_ready(pod) or is_condition_true(pod, "PodResizePending")


def _unknown_cause_diagnosis(state: str, owner: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns the answer without a cause, with the details of a pod that is not ready."""
    pod = next((pod for pod in _pods_of(owner, objects) if is_active(pod) and not is_ready(pod)), None)
    if pod is None:
        return unknown_diagnosis(state)
    diagnosis = diagnose_pod(pod, objects)
    return replace(diagnosis, cause=f"{state}; {diagnosis.cause}", level=min(diagnosis.level, Level.UNKNOWN))


def _diagnose_no_daemonset_nodes(daemonset: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why no node should run a pod of a DaemonSet."""
    spec = PodTemplate(daemonset).spec
    nodes = objects.list_or_raise("nodes")
    if not (matching := _matching_nodes(daemonset, nodes)):
        affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
        terms = (affinity.get(REQUIRED) or {}).get("nodeSelectorTerms") or ()
        wanted = [f"nodeSelector {format_labels(spec['nodeSelector'])}"] if spec.get("nodeSelector") else []
        wanted += [f"affinity {' or '.join(map(format_label_selector, terms))}"] if terms else []
        near = "; ".join(label_values_text(key, nodes) for key in spec.get("nodeSelector") or ())
        why = f"no node matches its {' and its '.join(wanted)}: {near}" if nodes else "there is no node"
        return Diagnosis(why.removesuffix(": "), advice="Label a node, if it should have one.", level=Level.NOTE)
    state = f"node {name_of(matching[0])} matches its nodeSelector and affinity"
    return _diagnose_taints(daemonset, matching[0]) or unknown_diagnosis(state)


def _matching_nodes(daemonset: Document, nodes: Iterable[Document]) -> list[Document]:
    spec = to_model(PodTemplate(daemonset).spec, PodSpec)
    return [node for node in nodes if node_selectors.pod_matches_node(spec, to_model(node, Node))]


def _diagnose_taints(daemonset: Document, node: Document) -> Diagnosis | None:
    template = PodTemplate(daemonset)
    tolerations = to_model(template.spec, PodSpec).tolerations or ()
    taints = [
        taint
        for taint in node["spec"].get("taints") or ()
        if taint["effect"] != "PreferNoSchedule"
        and not taint["key"].startswith(STATE_TAINTS)
        and not any(tolerates(toleration, to_model(taint, Taint)) for toleration in tolerations)
    ]
    if not taints:
        return None
    taints_text = ", ".join(map(taint_text, taints))
    why = f"node {name_of(node)} has the taint {taints_text}, which its pods do not tolerate"
    fix = template.change_command(list(map(toleration_for, taints)))
    return Diagnosis(why, fix, level=Level.NOTE, assumption="its pods may run on such nodes")


def _diagnose_job(job: Document, objects: ClusterObjects) -> Diagnosis:
    subject = display_name(job)
    spec = job["spec"]
    if is_condition_true(job, "Complete"):
        return healthy_diagnosis(f"{subject} has completed", "its conditions")
    for type_ in ("Failed", "FailureTarget"):
        if is_condition_true(job, type_):
            return _diagnose_failed_job(job, condition_or_empty(job, type_), objects)
    if spec.get("suspend"):
        resume = object_command("patch", "job", job, "-p", _RESUME)
        return Diagnosis(f"{subject} does not run: it is suspended", resume, level=Level.NOTE)
    if spec.get("parallelism") == 0:
        return Diagnosis(
            f"{subject} does not run: its parallelism is 0", advice="Raise its parallelism.", level=Level.NOTE
        )
    remaining = (spec.get("completions") or 1) - status_of(job).get("succeeded", 0)
    problem = _diagnose_pods(job, job, min(spec.get("parallelism", 1), remaining), objects)
    if problem and problem.is_problem:
        return problem.with_subject(subject)
    active = list(filter(is_active, _pods_of(job, objects)))
    if active and all(is_ready(pod) for pod in active):
        if problem:
            return problem.with_subject(subject)
        return healthy_diagnosis(f"{subject} is running with {len(active)} pods", "its conditions", "those of its pods")
    return _unknown_cause_diagnosis(f"{subject} has not completed", job, objects)


def _diagnose_failed_job(job: Document, condition: Document, objects: ClusterObjects) -> Diagnosis:
    spec = job["spec"]
    reason = condition.get("reason")
    why = f"{display_name(job)} has failed: {condition.get('message')}"
    advice = "A Job that has failed does not run again: correct it, and create it again."
    if reason == "DeadlineExceeded":
        why += f" (its activeDeadlineSeconds are {spec.get('activeDeadlineSeconds')}, for all its pods together)"
    elif (problem := _diagnose_pods(job, job, 0, objects)) and problem.is_problem:
        return replace(problem, advice=f"{advice} {problem.advice}".strip()).with_subject(why)
    if reason == "BackoffLimitExceeded" and spec["template"]["spec"].get("restartPolicy") == "OnFailure":
        why += ". With the restartPolicy OnFailure, its pods were deleted with their logs"
        advice += " With the restartPolicy Never, it keeps them."
    return Diagnosis(why, advice=advice)


def diagnose_cronjob(cronjob: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a CronJob starts no Jobs, or why its last Job, or one that has not ended, does not work."""
    jobs = owned_by(cronjob, objects.list_or_raise("jobs.batch", namespace_of(cronjob)))
    has_job = find_current_job(cronjob, jobs) is not None
    return gravest(_check_cronjob(cronjob, jobs, objects)) or _describe_schedule(cronjob, has_job=has_job)


def _check_cronjob(cronjob: Document, jobs: list[Document], objects: ClusterObjects) -> Iterator[Diagnosis | None]:
    subject = display_name(cronjob)
    job = find_current_job(cronjob, jobs)
    overtaken = find_overtaken_jobs(jobs)
    for examined in filter(None, (job, *overtaken[:_JOBS_MAX])):
        answer = diagnose_workload(examined, objects)
        yield None if answer.is_healthy else answer.with_subject(subject)
    if cronjob["spec"].get("suspend"):
        why = f"{subject} starts no Jobs: it is suspended"
        yield Diagnosis(why, object_command("patch", "cronjob", cronjob, "-p", _RESUME), level=Level.NOTE)
        return
    yield _diagnose_missed_runs(cronjob, job, objects)
    ready = [pod for pod in _pods_of(job, objects) if is_active(pod) and is_ready(pod)] if job else []
    earlier = _diagnose_earlier_runs(cronjob, jobs, objects), diagnose_overtaken_jobs(cronjob, overtaken)
    yield from (finding.with_subject(subject) for finding in (*earlier, diagnose_ready_pods(ready, objects)) if finding)
    if broken := _diagnose_next_pod(cronjob, objects):
        yield broken.with_subject(f"{subject} cannot run its next Job")


def _diagnose_earlier_runs(cronjob: Document, jobs: list[Document], objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if a run has not succeeded, and none has since. A Job that still runs may do so."""
    failed = find_failed_job(cronjob, jobs)
    if failed is None:
        return diagnose_deleted_jobs(cronjob, jobs, objects)
    failure = diagnose_workload(failed, objects)
    if running := find_current_job(cronjob, jobs):
        failure = failure.with_level(Level.UNKNOWN)
        return failure.with_symptom(f"its Job {name_of(running)} has not ended yet")
    return failure


def _diagnose_next_pod(workload: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns what a new pod needs and lacks. Those that have started already do not show that."""
    references = find_references(workload, objects, PodTemplate(workload))
    return diagnose_first_broken([reference for reference in references if reference.is_required])


def _diagnose_missed_runs(cronjob: Document, job: Document | None, objects: ClusterObjects) -> Diagnosis | None:
    """Returns why a CronJob does not start each of its Jobs. `job` is the last one."""
    subject = display_name(cronjob)
    status = status_of(cronjob)
    last = status.get("lastScheduleTime") or ""
    if event_messages(cronjob, objects, "MissSchedule", since=last) and (short := _diagnose_short_deadline(cronjob)):
        return short
    if status.get("active") and event_messages(cronjob, objects, "JobAlreadyActive", since=last):
        name = status["active"][0]["name"]
        why = f"{subject} skips runs: its concurrencyPolicy is Forbid, and the Job {name} has not ended"
        advice = "Find out why this Job takes so long, or delete it. "
        advice += "An activeDeadlineSeconds in the jobTemplate ends later Jobs, but not this one."
        return Diagnosis(why, advice=advice)
    last_start = max(last, job["metadata"]["creationTimestamp"] if job else "")
    writers = [entry for entry in cronjob["metadata"].get("managedFields") or () if not entry.get("subresource")]
    last_edit = max((entry.get("time") or "" for entry in writers), default="")  # What it has not cured, recurs.
    for event in warnings_of(cronjob, objects):
        if last_seen(event) > last_start and whole_seconds(last_seen(event)) >= whole_seconds(last_edit):
            return Diagnosis(f"{subject}: {event.get('message')}", advice="Change what the message names.")
    return None


def _diagnose_short_deadline(cronjob: Document) -> Diagnosis | None:
    deadline = cronjob["spec"].get("startingDeadlineSeconds", _DEADLINE_MIN_S)
    if deadline >= _DEADLINE_MIN_S:
        return None
    why = f"{display_name(cronjob)} can miss its runs: its startingDeadlineSeconds are only {deadline}"
    fix = replace_field_command("cronjob", cronjob, "/spec/startingDeadlineSeconds", 60)
    return Diagnosis(why, fix, assumption="a Job may start a minute late")


def _describe_schedule(cronjob: Document, *, has_job: bool) -> Diagnosis:
    schedule = cronjob["spec"]["schedule"]
    zone = cronjob["spec"].get("timeZone") or "the time zone of the controller manager, as it has no timeZone"
    last = status_of(cronjob).get("lastScheduleTime")
    state = f"{display_name(cronjob)} has the schedule {schedule!r}"
    if re.match(r"\*(/1)? +[^*]|\* +\*/", schedule):  # * 3 * * *, or * */2 * * *
        state += ", which starts a Job in every minute of these hours"
    state += f", in {zone}; last start: {last or 'never'}"
    if has_job:
        return healthy_diagnosis(state, "that it is not suspended", "its last Job")
    if last:
        state += ". Its Jobs are deleted when they end, by its history limits or ttlSecondsAfterFinished"
    return healthy_diagnosis(state, "that it is not suspended")


def _current_pod_owner(workload: Document, objects: ClusterObjects) -> Document:
    """Returns what owns the pods of the current revision: the newest ReplicaSet of a Deployment."""
    if workload["kind"] != "Deployment":
        return workload
    objects.list_or_raise("replicasets.apps", namespace_of(workload))
    return next(iter(replicasets_of(workload, objects)), workload)


def _pods_of(workload: Document, objects: ClusterObjects) -> list[Document]:
    owners = replicasets_of(workload, objects) if workload["kind"] == "Deployment" else [workload]
    objects.list_or_raise("pods", namespace_of(workload))
    return [pod for owner in owners for pod in objects.list_owned("pods", owner)]


def _pod_refusal_message(owner: Document, objects: ClusterObjects) -> str:
    """Returns the message with which the last pod of an owner was refused; "" if it was not."""
    if owner["kind"] in ("ReplicaSet", "ReplicationController"):
        # The condition keeps the message of the first refusal.
        if not is_condition_true(owner, "ReplicaFailure"):
            return ""
        first_refusal = condition_or_empty(owner, "ReplicaFailure").get("message") or ""
        return next(iter(event_messages(owner, objects, "FailedCreate")), first_refusal)
    created = [last_seen(event) for event in events_of(owner, objects) if event.get("reason") == "SuccessfulCreate"]
    return next(iter(event_messages(owner, objects, "FailedCreate", since=max(created, default=""))), "")


def _desired_replicas(workload: Document) -> int:
    if workload["kind"] == "DaemonSet":
        return int(status_of(workload).get("desiredNumberScheduled") or 0)
    return int(workload["spec"].get("replicas", 1))


def _updated_replicas(workload: Document) -> int:
    """Returns how many pods have the current template."""
    status = status_of(workload)
    names = {"Deployment": "updatedReplicas", "StatefulSet": "updatedReplicas", "DaemonSet": "updatedNumberScheduled"}
    name = names.get(workload["kind"])
    return int(status.get(name) or 0) if name else _desired_replicas(workload)


def _diagnose_update_strategy(workload: Document) -> Diagnosis | None:
    """A StatefulSet or DaemonSet whose updateStrategy keeps old pods. That is how a canary is run, too."""
    subject = display_name(workload)
    strategy = workload["spec"].get("updateStrategy") or {}
    status = workload["status"]
    if _updated_replicas(workload) >= status.get("replicas", status.get("currentNumberScheduled", 0)):
        return None
    resource = workload["kind"].lower()
    if strategy.get("type") == "OnDelete":
        patch = '{"spec":{"updateStrategy":{"type":"RollingUpdate"}}}'
        why = f"{subject} does not roll out: its updateStrategy OnDelete keeps pods until you delete them"
        return hint_diagnosis(why, object_command("patch", resource, workload, "-p", patch), assumption=_ALL_REPLACED)
    if partition := (strategy.get("rollingUpdate") or {}).get("partition"):
        patch = '{"spec":{"updateStrategy":{"rollingUpdate":{"partition":0}}}}'
        why = f"{subject} does not roll out to all pods: the partition of its updateStrategy is {partition}"
        return hint_diagnosis(why, object_command("patch", resource, workload, "-p", patch), assumption=_ALL_REPLACED)
    return None


def _ready_column_text(pod: Document) -> str:
    is_done = status_of(pod).get("phase") == "Succeeded"
    return "yes" if is_done or is_ready(pod) else "no"


def matching_pods(selector: Any, namespace: str, objects: ClusterObjects) -> Iterable[Document]:
    """Yields the pods of a namespace that a LabelSelector selects. Raises ListForbidden."""
    for pod in objects.list_or_raise("pods", namespace):
        if label_selector_matches(selector, pod["metadata"].get("labels")):
            yield pod
