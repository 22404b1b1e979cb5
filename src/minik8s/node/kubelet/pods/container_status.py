"""Builds the status of one container from the runtime's view of it. Pure; status.py calls it.

States, reasons and messages are upstream's.
"""

from collections.abc import Sequence
from typing import Any

from minik8s.api.core_v1 import Container, ContainerStatus, Pod, VolumeMount
from minik8s.api.documents import Document
from minik8s.api.meta_v1 import document_of
from minik8s.api.syntax.duration import format_duration
from minik8s.kit.time.clock import rfc3339
from minik8s.node.kubelet.lifecycle import container_actions, resizing, restarts
from minik8s.node.kubelet.lifecycle.plan import PULL_ERRORS, SANDBOX, PodSyncInputs, StartFailure
from minik8s.node.kubelet.runtime.runtime_view import ContainerView, PodView

_RESTARTING: Document = {
    "reason": "RestartingAllContainers",
    "message": "The container is removed because RestartAllContainers in place",
}


def container_status(
    pod: Pod,
    container: Container,
    view: PodView,
    facts: PodSyncInputs,
    runtime_name: str,
    *,
    waiting: str,
    is_over: bool,
    is_init: bool = False,
) -> Document:
    """Returns the status of a container.

    `waiting` is the reason if nothing of it was created yet. `is_over`: no container of the pod will start again.
    """
    latest = view.latest_attempt(container.name)
    if latest is None:
        state, last_termination = _uncreated_state(pod, container, view, facts, runtime_name, waiting)
        restart_count = _uncreated_restart_count(pod, container, facts)
    else:
        state, last_termination = _container_state(pod, container, latest, facts, runtime_name, is_over=is_over)
        last_termination = last_termination or _previous_termination(pod, latest, view, facts, runtime_name)
        restart_count = latest.attempt

    started = bool(latest and latest.state == "running" and facts.started.get(latest.id, True))
    if is_init and not restarts.is_sidecar(container):
        ready = bool(latest and latest.state == "exited" and latest.exit_code == 0)
    else:
        ready = bool(latest and started and facts.ready.get(latest.id, True))

    return {
        "name": container.name,
        "image": (latest.image if latest else "") or container.image or "",
        "imageID": latest.image_id if latest else "",
        "containerID": f"{runtime_name}://{latest.id}" if latest else "",
        "restartCount": restart_count,
        "ready": ready,
        "started": started,
        "state": state,
        "lastState": {"terminated": last_termination} if last_termination else {},
        "volumeMounts": [_mount_status(mount, facts) for mount in container.volumeMounts or ()] or None,
        "user": {"linux": _user_status(*latest.user)} if latest and latest.user else None,
        "allocatedResourcesStatus": facts.devices.get(container.name) or None,
        **_resource_status(container, latest, facts),
    }


def _uncreated_state(
    pod: Pod, container: Container, view: PodView, facts: PodSyncInputs, runtime_name: str, reason: str
) -> tuple[Document, Document | None]:
    """Returns the state of a container that the runtime does not have, and how its last attempt ended."""
    waiting: Document = {"reason": reason}
    if failure := facts.failures.get(container.name):
        waiting = _start_failure_state(failure, facts)
    elif (failure := facts.failures.get(SANDBOX)) and not view.ready_sandbox:
        # Upstream reports this only as an event; the status is where users look first.
        waiting = {"reason": reason, "message": failure.message}

    if removed := facts.removed.get(container.name):
        if "message" not in waiting:
            waiting = _RESTARTING
        return {"waiting": waiting}, _terminated_state(removed, runtime_name)
    former = container_actions.last_container_status(pod, container.name)
    return {"waiting": waiting}, _lost_container_state(former) if former else None


def _uncreated_restart_count(pod: Pod, container: Container, facts: PodSyncInputs) -> int:
    if removed := facts.removed.get(container.name):
        return removed.attempt
    former = container_actions.last_container_status(pod, container.name)
    return former.restartCount if former else 0


def _resource_status(container: Container, latest: ContainerView | None, facts: PodSyncInputs) -> Document:
    """Returns the granted and the actual resources; nothing before the container is created."""
    if latest is None:
        return {}
    granted = container.resources
    requests = {name: str(amount) for name, amount in ((granted and granted.requests) or {}).items()}
    actuated = facts.having.get(latest.id) if latest.state == "running" else None
    resources = resizing.container_status_resources(granted, actuated)
    return {"resources": resources, "allocatedResources": requests or None}


def _mount_status(mount: VolumeMount, facts: PodSyncInputs) -> Document:
    document: Document = {"name": mount.name, "mountPath": mount.mountPath}
    if mount.readOnly:
        is_recursive = mount.recursiveReadOnly not in (None, "Disabled") and facts.has_recursive_readonly
        document |= {"readOnly": True, "recursiveReadOnly": "Enabled" if is_recursive else "Disabled"}
    return document


def _user_status(uid: int, gid: int, groups: Sequence[int]) -> Document:
    return {"uid": uid, "gid": gid, "supplementalGroups": [*groups]}


def _container_state(
    pod: Pod,
    container: Container,
    latest: ContainerView,
    facts: PodSyncInputs,
    runtime_name: str,
    *,
    is_over: bool,
) -> tuple[Document, Document | None]:
    """Returns the state, and how this attempt ended if the container waits for the next one."""
    if latest.state == "running":
        return {"running": {"startedAt": rfc3339(latest.started_at_s)}}, None
    if latest.state != "exited":
        return {"waiting": {"reason": "ContainerCreating"}}, None
    termination = _terminated_state(latest, runtime_name)
    if is_over or not restarts.will_restart(pod, latest, facts.replaced):
        return {"terminated": termination}, None

    failure = facts.failures.get(container.name)
    crash_loop = facts.crash_loops.get(container.name)
    is_delayed = container_actions.next_container_start_at_s(container.name, latest, facts) > latest.finished_at_s
    if is_delayed and failure and failure.at_s > latest.finished_at_s:
        return {"waiting": _start_failure_state(failure, facts)}, termination
    if is_delayed and (crash_loop or failure):
        delay_s = crash_loop.delay_s if crash_loop else facts.policy.first_s
        return {"waiting": _crash_loop_state(pod, container, delay_s)}, termination
    if message := facts.failed_hooks.get(latest.id):
        return {"waiting": {"reason": "PostStartHookError", "message": message}}, termination
    return {"terminated": termination}, None


def _crash_loop_state(pod: Pod, container: Container, delay_s: float) -> Document:
    meta = pod.metadata
    delay = format_duration(round(delay_s * 1e9))
    subject = f"container={container.name} pod={meta.name}_{meta.namespace}({meta.uid})"
    return {"reason": "CrashLoopBackOff", "message": f"back-off {delay} restarting failed {subject}"}


def _start_failure_state(failure: StartFailure, facts: PodSyncInputs) -> Document:
    """Returns why a container is not started."""
    if failure.reason in PULL_ERRORS and failure.back_off_reported_at_s <= facts.now_s:
        why = f'Back-off pulling image "{failure.image}": {failure.reason}: {failure.message}'
        return {"reason": "ImagePullBackOff", "message": why}
    return {"reason": failure.reason, "message": failure.message}


def _terminated_state(ended: ContainerView, runtime_name: str) -> Document:
    document: Document = {
        "exitCode": ended.exit_code,
        "reason": ended.reason or ("Completed" if ended.exit_code == 0 else "Error"),
        "containerID": f"{runtime_name}://{ended.id}",
        "startedAt": rfc3339(ended.started_at_s) if ended.started_at_s else None,
        "finishedAt": rfc3339(ended.finished_at_s) if ended.finished_at_s else None,
    }
    if ended.message:
        document["message"] = ended.message
    return {key: value for key, value in document.items() if value is not None}


def _previous_termination(
    pod: Pod, latest: ContainerView, view: PodView, facts: PodSyncInputs, runtime_name: str
) -> Document | None:
    """Returns how the attempt before `latest` ended; None if there was none, or that is unknown."""
    attempts = view.container_attempts(latest.name)
    if len(attempts) > 1 and attempts[1].state == "exited":  # The newest attempt is the first.
        return _terminated_state(attempts[1], runtime_name)
    if not latest.attempt:  # Attempts are counted from 0.
        return None
    if removed := facts.removed.get(latest.name):
        return _terminated_state(removed, runtime_name)

    former = container_actions.last_container_status(pod, latest.name)
    if former is None:
        return None
    describes_latest = (former.containerID or "").endswith(f"//{latest.id}")
    if not describes_latest:
        return _lost_container_state(former)
    terminated = former.lastState and former.lastState.terminated
    return document_of(terminated) if terminated else None


def _lost_container_state(last: ContainerStatus) -> Document:
    """Returns how a container ended that the runtime does not know."""
    ended = (last.state and last.state.terminated) or (last.lastState and last.lastState.terminated)
    if ended:
        terminated: dict[str, Any] = document_of(ended)
        return terminated
    why = "The container could not be located when the pod was deleted.  The container used to be Running"
    return {"reason": "ContainerStatusUnknown", "message": why, "exitCode": 137}
