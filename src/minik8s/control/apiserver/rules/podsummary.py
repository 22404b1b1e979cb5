"""The READY, STATUS and RESTARTS columns of pods in `kubectl get` (as kube-apiserver's printPod)."""

from collections.abc import Iterable, Sequence

import msgspec

from minik8s.api.documents import FINAL_PHASES, Document
from minik8s.api.syntax.duration import format_time_since
from minik8s.control.apiserver.rules.podcontext import is_sidecar


class PodStatusColumns(msgspec.Struct, frozen=True):
    """The cells READY, STATUS and RESTARTS for a pod."""

    ready: str
    word: str
    restarts: str


def summarize(pod: Document, now_s: float) -> PodStatusColumns:
    """Returns the cells for a pod, whose status may be incomplete."""
    spec, status = pod.get("spec", {}), pod.get("status", {})
    sidecars = {item["name"] for item in spec.get("initContainers", ()) if is_sidecar(item)}
    inits = status.get("initContainerStatuses", ())
    unfinished, ready, seen = _init_containers_status(inits, sidecars, total=len(spec.get("initContainers", ())))
    word = unfinished or _reason_or_phase(status)
    counted: list[Document] = list(inits[:seen])
    if not unfinished or _is_condition_true(status, "Initialized"):
        statuses = status.get("containerStatuses", ())
        word = _containers_status(statuses, word, is_ready=_is_condition_true(status, "Ready"))
        ready += sum(map(_is_running_and_ready, statuses))
        counted = [item for item in counted if item["name"] in sidecars] + list(statuses)
    return PodStatusColumns(
        ready=f"{ready}/{len(spec.get('containers', ())) + len(sidecars)}",
        word=_deletion_status(pod) or word,
        restarts=_restarts_cell(counted, now_s),
    )


def _reason_or_phase(status: Document) -> str:
    for condition in status.get("conditions", ()):
        if condition["type"] == "PodScheduled" and condition.get("reason") == "SchedulingGated":
            return "SchedulingGated"
    return status.get("reason") or status.get("phase", "")


def _init_containers_status(statuses: Sequence[Document], sidecars: set[str], *, total: int) -> tuple[str, int, int]:
    """Returns (status of the first incomplete init container or "", ready sidecars, number of examined containers)."""
    ready = 0
    for index, item in enumerate(statuses):
        state = item.get("state", {})
        terminated = state.get("terminated")
        if terminated is not None and terminated.get("exitCode", 0) == 0:
            continue
        if item["name"] in sidecars and item.get("started"):
            ready += bool(item.get("ready"))
            continue
        waiting = state.get("waiting", {}).get("reason", "")
        if terminated is not None:
            word = _termination_reason(terminated)
        elif waiting and waiting != "PodInitializing":
            word = waiting
        else:
            word = f"{index}/{total}"
        return f"Init:{word}", ready, index + 1
    return "", ready, len(statuses)


def _containers_status(statuses: Sequence[Document], word: str, *, is_ready: bool) -> str:
    """Returns the status of the first waiting or terminated container, or `word` if all run."""
    failure, runs = "", False
    for item in reversed(statuses):
        state = item.get("state", {})
        if reason := state.get("waiting", {}).get("reason"):
            word = reason
        elif (terminated := state.get("terminated")) is not None:
            word = _termination_reason(terminated)
            if terminated.get("exitCode", 0):
                failure = word
        runs = runs or _is_running_and_ready(item)
    if word != "Completed":
        return word
    if runs and is_ready:
        return "Running"
    return failure or ("NotReady" if runs else word)


def _deletion_status(pod: Document) -> str:
    if not pod["metadata"].get("deletionTimestamp"):
        return ""
    status = pod.get("status", {})
    if status.get("reason") == "NodeLost":
        return "Unknown"
    return "" if status.get("phase") in FINAL_PHASES else "Terminating"


def _termination_reason(terminated: Document) -> str:
    if reason := terminated.get("reason"):
        return str(reason)
    if signal := terminated.get("signal"):
        return f"Signal:{signal}"
    return f"ExitCode:{terminated.get('exitCode', 0)}"


def _is_running_and_ready(item: Document) -> bool:
    """Whether a container is running and ready."""
    state = item.get("state", {})
    return bool(item.get("ready")) and "running" in state and "terminated" not in state


def _is_condition_true(status: Document, kind: str) -> bool:
    return any(item["type"] == kind and item["status"] == "True" for item in status.get("conditions", ()))


def _restarts_cell(statuses: Iterable[Document], now_s: float) -> str:
    count, ends = 0, []
    for item in statuses:
        count += item.get("restartCount", 0)
        if finished := item.get("lastState", {}).get("terminated", {}).get("finishedAt"):
            ends.append(finished)
    return f"{count} ({format_time_since(max(ends), now_s)} ago)" if count and ends else str(count)
