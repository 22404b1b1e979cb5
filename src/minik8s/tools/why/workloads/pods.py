"""Finds out why a pod is pending, not ready, restarting or evicted. Pure."""

import re
from collections.abc import Sequence
from functools import partial
from itertools import product
from typing import Any

import msgspec

from minik8s.api.documents import Document, controller_of, is_condition_true, is_terminating, status_of
from minik8s.tools.why.answers.diagnosis import (
    DetailsTable,
    Diagnosis,
    Level,
    gravest,
    healthy_diagnosis,
    hint_diagnosis,
    object_command,
    unknown_diagnosis,
)
from minik8s.tools.why.objects.cluster_objects import (
    ClusterObjects,
    condition_or_empty,
    container_statuses,
    display_name,
    key_of,
)
from minik8s.tools.why.objects.conditions import condition_table
from minik8s.tools.why.objects.event_log import event_messages, last_events_table
from minik8s.tools.why.objects.near_misses import nearest_object
from minik8s.tools.why.objects.pod_template import resources_of, template_of
from minik8s.tools.why.objects.spec_edits import APPEND, REMOVE, FieldEdit
from minik8s.tools.why.references.missing_references import diagnose_references
from minik8s.tools.why.scheduling.nodes import diagnose_node
from minik8s.tools.why.scheduling.unscheduled_pods import diagnose_unscheduled
from minik8s.tools.why.storage.data_beside_claim import diagnose_data_beside_claim
from minik8s.tools.why.storage.shared_files import EXTRA_MOUNTS_ADVICE, MOUNT_ADVICE, diagnose_shared_files
from minik8s.tools.why.storage.volume_attachments import diagnose_attachments
from minik8s.tools.why.storage.volume_claims import diagnose_claims_of
from minik8s.tools.why.storage.volume_holders import diagnose_volume_holder
from minik8s.tools.why.workloads.containers import diagnose_containers, is_being_created
from minik8s.tools.why.workloads.deletion import diagnose_deletion
from minik8s.tools.why.workloads.running_containers import diagnose_running_containers

_USAGE = re.compile(r"Container (?P<container>\S+) was using (?P<amount>\w+), request is")
_LOST_VOLUME = re.compile(r'for volume "(?P<volume>[^"]+)".* path ".*" does not exist')


def diagnose_pod(pod: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a pod does not run as it should."""
    return objects.answer_once(key_of(pod), partial(_diagnose_pod, pod, objects))


def _diagnose_pod(pod: Document, objects: ClusterObjects) -> Diagnosis:
    diagnosis = _find_pod_problem(pod, objects)
    if diagnosis.is_problem and (outdated := _diagnose_stale_revision(pod, diagnosis, objects)):
        diagnosis = outdated
    if diagnosis.is_problem and not (diagnosis.fix or diagnosis.advice):
        operator = controller_of(template_of(pod, objects).owner)
        advice = f"Change the {operator['kind']} {operator['name']}, which controls it." if operator else ""
        diagnosis = msgspec.structs.replace(diagnosis, advice=advice)
    diagnosis = diagnosis.with_origin(key_of(template_of(pod, objects).owner))
    return diagnosis.with_details(_container_table(pod), condition_table(pod), last_events_table(pod, objects))


def diagnose_ready_pods(pods: Sequence[Document], objects: ClusterObjects) -> Diagnosis | None:
    """Returns the weightiest answer for some replicas; None if they are healthy. Each logs other requests."""
    diagnoses = [diagnose_pod(pod, objects) for pod in pods[: objects.replicas_max]]
    return gravest(diagnosis for diagnosis in diagnoses if not diagnosis.is_healthy)


def _find_pod_problem(pod: Document, objects: ClusterObjects) -> Diagnosis:
    subject = display_name(pod)
    status = status_of(pod)
    phase = status.get("phase")
    if is_terminating(pod):
        return diagnose_deletion(pod, objects)
    if phase == "Succeeded":
        state = f"{subject} has completed"
        warning = diagnose_data_beside_claim(pod, objects) or diagnose_shared_files(pod, objects)
        return warning.with_subject(state) if warning else healthy_diagnosis(state, "its phase")
    if phase == "Failed" and status.get("reason"):
        return _diagnose_eviction(pod, objects)
    if not pod["spec"].get("nodeName"):
        return diagnose_unscheduled(pod, objects)
    is_ready = is_condition_true(pod, "Ready")
    if not is_ready and (holder := diagnose_volume_holder(pod, objects)):
        return holder
    if is_ready and (resize := _diagnose_resize(pod)):
        return resize  # It comes first, because an earlier resize may have restarted a container.
    troubled = diagnose_containers(pod, objects)
    if troubled is None:
        return _diagnose_present_state(pod, objects)
    if troubled.is_past and not (present := _diagnose_present_state(pod, objects)).has_passed:
        if present.level is Level.PROBLEM:
            return present
        return msgspec.structs.replace(present, cause=f"{present.cause}. Earlier, {troubled.cause}")
    return troubled.with_subject(f"{subject} {_describe_state(pod)}")


def _diagnose_present_state(pod: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns the answer for a pod on a node, none of whose containers fails at present."""
    subject = display_name(pod)
    if not is_condition_true(pod, "Ready"):
        return _diagnose_running_sidecar(pod, objects) or _diagnose_start(pod, objects)
    if mistake := diagnose_running_containers(pod, objects) or diagnose_shared_files(pod, objects):
        return mistake.with_subject(f"{subject} is ready")
    return healthy_diagnosis(f"{subject} is running and ready", "its conditions", "the states of its containers")


def _diagnose_resize(pod: Document) -> Diagnosis | None:
    subject = display_name(pod)
    for resize in (condition_or_empty(pod, "PodResizePending"), condition_or_empty(pod, "PodResizeInProgress")):
        if resize.get("status") == "True" and resize.get("reason"):
            why = f"{subject} is not resized ({resize['reason']}): {resize.get('message')}"
            return Diagnosis(why, advice="Request less, or make room on its node.")
    return None


def _diagnose_stale_revision(pod: Document, problem: Diagnosis, objects: ClusterObjects) -> Diagnosis | None:
    """A StatefulSet does not replace a pod that is not ready, even if its template has been corrected."""
    is_of_statefulset = (controller_of(pod) or {}).get("kind") == "StatefulSet"
    if not is_of_statefulset or is_condition_true(pod, "Ready") or is_terminating(pod):
        return None
    owner = template_of(pod, objects).owner
    revision = status_of(owner).get("updateRevision")
    partition = ((owner["spec"].get("updateStrategy") or {}).get("rollingUpdate") or {}).get("partition")
    if partition or revision in (None, pod["metadata"]["labels"].get("controller-revision-hash")):
        return None
    why = f"{display_name(pod)} has an earlier revision, and its StatefulSet replaces no pod that is not ready"
    return Diagnosis(why, object_command("delete", "pod", pod), problem.cause)


def _diagnose_running_sidecar(pod: Document, objects: ClusterObjects) -> Diagnosis | None:
    """A pod completes when all its containers have, so a proxy beside the program keeps it running."""
    statuses = status_of(pod).get("containerStatuses") or ()
    completed = [status["name"] for status in statuses if status["state"].get("terminated")]
    running = [status["name"] for status in statuses if status["state"].get("running")]
    if not (completed and running):
        return None
    why = f"{display_name(pod)} does not complete: container {completed[0]} has completed, "
    why += f"but {running[0]} is still running"
    template = template_of(pod, objects)
    edits = []
    for container in template.spec["containers"]:
        if container["name"] in running:
            sidecar = container | {"restartPolicy": "Always"}
            edits.append(FieldEdit(("initContainers",), sidecar, APPEND))
            edits.append(FieldEdit(("containers", container["name"]), action=REMOVE))
    is_in_template = all(template.has_container("containers", name) for name in running)
    fix = template.change_command(edits, pod) if is_in_template else None
    advice = "A sidecar, which is an init container with the restartPolicy Always, ends with the other containers."
    return hint_diagnosis(why, fix, advice, f"{' and '.join(running)} is a sidecar, and the pod may run again")


def _describe_state(pod: Document) -> str:
    status = status_of(pod)
    if status.get("phase") == "Failed":
        return "has failed"
    if is_condition_true(pod, "Ready"):
        return "is ready, but has restarted"
    if status.get("phase") == "Pending":
        return "does not start"
    is_restarting = any(container.get("restartCount") for container in status.get("containerStatuses") or ())
    return "restarts" if is_restarting else "is not ready"


def _diagnose_start(pod: Document, objects: ClusterObjects) -> Diagnosis:
    """The pod has a node, and no container has a problem: something that the pod needs is missing."""
    subject = display_name(pod)
    node_name = pod["spec"]["nodeName"]
    node = objects.get("nodes", node_name)
    if node and not is_condition_true(node, "Ready"):
        return diagnose_node(node, objects).with_subject(f"{subject} is not ready")
    if objects.is_readable("nodes") and objects.is_missing("nodes", node_name):
        return _diagnose_missing_node(pod, objects).with_subject(f"{subject} does not start")

    status = status_of(pod)
    waiting = list(filter(is_being_created, status.get("containerStatuses") or ()))
    # A pod that has run before keeps its phase, and its containers stay terminated until it has a sandbox again.
    lacks_sandbox = condition_or_empty(pod, "PodReadyToStartContainers").get("status") == "False"
    is_pending = status.get("phase") == "Pending" or bool(waiting) or lacks_sandbox
    if is_pending:
        obstacle = (
            diagnose_attachments(pod, objects)
            or diagnose_references(pod, objects)
            or diagnose_claims_of(pod, objects)
            or _diagnose_set_up(pod, waiting, objects)
        )
        if obstacle:
            return obstacle.with_subject(f"{subject} does not start")
    return _diagnose_readiness(pod, objects, is_pending=is_pending)


def _diagnose_readiness(pod: Document, objects: ClusterObjects, *, is_pending: bool) -> Diagnosis:
    """Returns why a pod that lacks nothing is not ready."""
    subject = display_name(pod)
    for gate in pod["spec"].get("readinessGates") or ():
        if not is_condition_true(pod, gate["conditionType"]):
            why = f"{subject} is not ready: the condition {gate['conditionType']} of its readinessGates is not True"
            return Diagnosis(why, advice="Check the controller that sets this condition.")
    if mistake := diagnose_running_containers(pod, objects):
        return mistake.with_subject(f"{subject} is not ready")
    for container, field in product(pod["spec"]["containers"], ("startupProbe", "readinessProbe")):
        if not is_pending and (delay := (container.get(field) or {}).get("initialDelaySeconds")):
            return unknown_diagnosis(f"{subject} is not ready: its {field} has an initialDelaySeconds of {delay}")
    return unknown_diagnosis(f"{subject} is not ready")


def _diagnose_missing_node(pod: Document, objects: ClusterObjects) -> Diagnosis:
    name = pod["spec"]["nodeName"]
    near = nearest_object("nodes", name, "", objects)
    why = f"there is no node {name}{near.text}, and its nodeName bypasses the scheduler"
    template = template_of(pod, objects)
    if near.name and (fix := template.change_command([FieldEdit(("nodeName",), near.name)], pod)):
        return Diagnosis(why, fix, assumption=f"you mean {near.name}")
    is_in_template = template.kind != "Pod" and template.spec.get("nodeName") == name
    if is_in_template and (fix := template.change_command([FieldEdit(("nodeName",), action=REMOVE)], pod)):
        return Diagnosis(why, fix, assumption="its pods can run on any node")
    fix = object_command("delete", "pod", pod, "--force")
    return Diagnosis(why, fix, assumption="the node will not return, and the pod's template does not name it")


def _diagnose_set_up(pod: Document, waiting: list[Document], objects: ClusterObjects) -> Diagnosis | None:
    """Returns why the kubelet cannot set up the volumes or the sandbox of a pod whose containers wait for them."""
    ends = [(status["state"].get("terminated") or {}).get("finishedAt") or "" for status in container_statuses(pod)]
    reasons = "FailedMount", "FailedAttachVolume", "FailedCreatePodSandBox"
    failures = event_messages(pod, objects, *reasons, since=max(ends, default=""))
    if is_condition_true(pod, "PodReadyToStartContainers"):  # Only the containers' states show which still apply.
        messages = [container["state"]["waiting"].get("message") for container in waiting]
        failures = [failure for failure in failures if failure in messages]
    if not failures:
        return None
    advice = "Remove the cause that the message names; the kubelet tries again."
    lost = _LOST_VOLUME.search(failures[0])
    for volume in pod["spec"].get("volumes") or ():
        if lost and volume["name"] == lost["volume"] and (claim := volume.get("persistentVolumeClaim")):
            advice = f"Bring the data back. For an empty volume, delete the claim {claim['claimName']} and the pod, "
            advice += "and create both again unless a controller does."
    if "hostPath type check failed" in failures[0]:
        advice = "Correct the path or its type. With the type DirectoryOrCreate, the node creates a missing directory."
    if "credential bundle is not issued yet" in failures[0]:
        advice = "Run a signer that answers the pod's PodCertificateRequest. Kubernetes brings none."
    if "PodCertificateRequest was permanently" in failures[0]:
        advice = "Remove the signer's reason, and replace the pod: the kubelet does not ask again."
    if "no extraMounts" in failures[0]:
        advice = EXTRA_MOUNTS_ADVICE
    if "no --mount" in failures[0]:
        advice = MOUNT_ADVICE
    return Diagnosis(f"{failures[0]}{_tiny_memory_text(pod)}", advice=advice)


def _tiny_memory_text(pod: Document) -> str:
    for container in pod["spec"]["containers"]:
        if (limit := resources_of(container, "limits").get("memory", "")).endswith("m"):
            return f". The memory limit {limit} is in thousandths of a byte; mebibytes are Mi"
    return ""


def _diagnose_eviction(pod: Document, objects: ClusterObjects) -> Diagnosis:
    """The kubelet or the scheduler has ended the pod: a request for what it used keeps its successor from that."""
    subject = display_name(pod)
    status = pod["status"]
    message = (status.get("message") or "").strip().rstrip(".")
    action = "was evicted" if status["reason"] == "Evicted" else f"has failed ({status['reason']})"
    why = f"{subject} {action}: {message}" if message else f"{subject} {action}"
    if status["reason"] == "DeadlineExceeded":
        why += f" (its activeDeadlineSeconds are {pod['spec'].get('activeDeadlineSeconds')})"
    scarce = re.search(r"low on resource: ([\w-]+)", message)
    usage = _USAGE.search(message)
    if usage and scarce and scarce[1] in ("memory", "ephemeral-storage"):
        edit = FieldEdit(("containers", usage["container"], "resources", "requests", scarce[1]), usage["amount"])
        template = template_of(pod, objects)
        if template.kind != "Pod" and (fix := template.change_command([edit])):
            return Diagnosis(why, fix, assumption="its program needs that much")
    fix = object_command("delete", "pod", pod)
    return Diagnosis(why, fix, "A pod that has failed does not start again.", assumption="you no longer need its log")


def _container_table(pod: Document) -> DetailsTable:
    rows = []
    for status in container_statuses(pod):
        state, details = next(iter(status["state"].items()), ("unknown", dict[str, Any]()))
        if details.get("reason"):
            state += f": {details['reason']}"
        last = (status.get("lastState") or {}).get("terminated") or {}
        last_end = f"{last.get('reason', '')} ({last.get('exitCode')})" if last else "-"
        ready = "yes" if status.get("ready") else "no"
        rows.append((status["name"], ready, str(status.get("restartCount", 0)), state, last_end))
    return DetailsTable("Containers", ("CONTAINER", "READY", "RESTARTS", "STATE", "LAST END"), tuple(rows))
