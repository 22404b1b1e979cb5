"""Builds the status of one container from the runtime's view of it. Pure; status.py calls it.

States, reasons and messages are upstream's.
"""

from collections.abc import Sequence

from minik8s.api.core_v1 import Container, ContainerStatus, Pod, VolumeMount
from minik8s.api.documents import Document
from minik8s.api.meta_v1 import document_of
from minik8s.api.syntax.duration import format_duration
from minik8s.kit.time.clock import rfc3339
from minik8s.node.kubelet.lifecycle import container_actions, resizing, restarts
from minik8s.node.kubelet.lifecycle.plan import PULL_ERRORS, PodSyncInputs, StartFailure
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
    attempts = view.container_attempts(container.name)
    latest = attempts[0] if attempts else None
    is_running = latest is not None and latest.state == "running"
    started = bool(latest and is_running and facts.started.get(latest.id, True))
    state: Document = {"waiting": {"reason": waiting}}
    last_state: Document = {}
    if latest is not None:
        state, previous = _container_state(pod, container, latest, facts, runtime_name, is_over=is_over)
        if previous:
            last_state = {"terminated": previous}
        elif len(attempts) > 1 and attempts[1].state == "exited":
            last_state = {"terminated": _terminated_state(attempts[1], runtime_name)}
        elif latest.attempt and (end := _previous_termination(pod, latest, facts, runtime_name)):
            last_state = {"terminated": end}
    elif failure := facts.failures.get(container.name):
        state = {"waiting": _start_failure_state(container, failure, facts)}
    elif (failure := facts.failures.get("")) and not view.ready_sandbox:
        # Upstream reports this only as an event; the status is where users look first.
        state = {"waiting": {"reason": waiting, "message": failure.message}}
    removed = facts.removed.get(container.name)
    former = container_actions.last_container_status(pod, container.name)
    if latest is None and removed:
        if "message" not in state["waiting"]:
            state = {"waiting": _RESTARTING}
        last_state = {"terminated": _terminated_state(removed, runtime_name)}
    elif latest is None and former:
        last_state = {"terminated": _lost_container_state(former)}
    if is_init and not restarts.is_sidecar(container):
        ready = bool(latest and latest.state == "exited" and latest.exit_code == 0)
    else:
        ready = bool(latest and started and facts.ready.get(latest.id, True) and not latest.port_conflict)
    return {
        "name": container.name,
        "image": (latest.image if latest else "") or container.image or "",
        "imageID": latest.image_id if latest else "",
        "containerID": f"{runtime_name}://{latest.id}" if latest else "",
        "restartCount": newest.attempt if (newest := latest or removed) else former.restartCount if former else 0,
        "ready": ready,
        "started": started,
        "state": state,
        "lastState": last_state,
        "volumeMounts": [_mount_status(mount, facts) for mount in container.volumeMounts or ()] or None,
        "user": {"linux": _user_status(*latest.user)} if latest and latest.user else None,
        "allocatedResourcesStatus": facts.devices.get(container.name) or None,
        **_resource_status(container, latest, facts),
    }


def _resource_status(container: Container, latest: ContainerView | None, facts: PodSyncInputs) -> Document:
    """Returns the granted and the actual resources; nothing before the container is created."""
    if latest is None:
        return {}
    granted = container.resources
    requests = {name: str(amount) for name, amount in ((granted and granted.requests) or {}).items()}
    resources = resizing.container_status_resources(
        granted, facts.having.get(latest.id) if latest.state == "running" else None
    )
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
    end = _terminated_state(latest, runtime_name)
    if is_over or not restarts.will_restart(pod, latest, facts.replaced):
        return {"terminated": end}, None
    failure = facts.failures.get(container.name)
    loop = facts.crash_loops.get(container.name)
    if container_actions.next_container_start_at_s(container.name, latest, facts) > latest.finished_at_s and (
        loop or failure
    ):
        delay_s = loop.delay_s if loop else facts.policy.first_s
        name = f"{container.name} pod={pod.metadata.name}_{pod.metadata.namespace}"
        delay = format_duration(round(delay_s * 1e9))
        crashing = {
            "reason": "CrashLoopBackOff",
            "message": f"back-off {delay} restarting failed container={name}({pod.metadata.uid})",
        }
        if failure and failure.at_s > latest.finished_at_s:
            crashing = _start_failure_state(container, failure, facts)
        return {"waiting": crashing}, end
    if message := facts.failed_hooks.get(latest.id):
        return {"waiting": {"reason": "PostStartHookError", "message": message}}, end
    return {"terminated": end}, None


def _start_failure_state(container: Container, failure: StartFailure, facts: PodSyncInputs) -> Document:
    """Returns why a container is not started."""
    if failure.reason in PULL_ERRORS and failure.back_off_reported_at_s <= facts.now_s:
        why = f'Back-off pulling image "{container.image}": {failure.reason}: {failure.message}'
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


def _previous_termination(pod: Pod, latest: ContainerView, facts: PodSyncInputs, runtime_name: str) -> Document | None:
    """Returns how the attempt before `latest` ended, if the runtime has removed it; None if that is unknown."""
    if removed := facts.removed.get(latest.name):
        return _terminated_state(removed, runtime_name)
    former = container_actions.last_container_status(pod, latest.name)
    if former and (former.containerID or "").endswith(f"//{latest.id}"):
        return document_of(former.lastState.terminated) if former.lastState and former.lastState.terminated else None
    return _lost_container_state(former) if former else None


def _lost_container_state(last: ContainerStatus) -> Document:
    """Returns how a container ended that the runtime does not know."""
    ended = (last.state and last.state.terminated) or (last.lastState and last.lastState.terminated)
    if ended:
        return document_of(ended)
    why = "The container could not be located when the pod was deleted.  The container used to be Running"
    return {"reason": "ContainerStatusUnknown", "message": why, "exitCode": 137}
