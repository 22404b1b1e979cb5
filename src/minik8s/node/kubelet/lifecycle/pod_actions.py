"""The life cycle of a pod on its node: decides which actions to take next. Pure.

The input is the pod, the runtime's view of it, and the time. Rules of this file: every decision about starting and
stopping is here, and nothing here carries it out. pod_worker.py calls `compute_pod_actions` after every change, carries
out the actions in order, and calls it again. So each decision depends only on the current state, and a restarted
kubelet simply continues.

    STOPPING      the pod is being deleted, or is gone: stop the containers, then the sandboxes
    ENDED         all containers have completed, or the kubelet ends the pod: stop the sandbox, keep the logs
    RESTARTING    a container's exit restarts all containers in the same sandbox: remove the old ones
    STARTING      the pod has no ready sandbox: stop the old ones, and create one
    INITIALIZING  the init containers run, one after another
    RUNNING       the containers run; those that exit or are unhealthy are restarted according to restartPolicy

In the last two stages ephemeral containers are started, too. Nothing else depends on them.

The stage of a pod is the first row of STAGES whose condition is true.
"""

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from minik8s.api.core_v1 import Container, ContainerStatus, Pod
from minik8s.api.documents import FINAL_PHASES
from minik8s.node.kubelet.lifecycle import resizing, restarts
from minik8s.node.kubelet.lifecycle.crash_loop import restart_allowed_at_s
from minik8s.node.kubelet.lifecycle.plan import (
    FAILED_HOOK,
    Action,
    KillContainer,
    PodActionPlan,
    PodLifecycleStage,
    PodSyncInputs,
    RemoveContainer,
    RemoveSandbox,
    ResizeContainer,
    RunSandbox,
    StartContainer,
    StopSandbox,
)
from minik8s.node.kubelet.lifecycle.rejections import active_deadline_s
from minik8s.node.kubelet.lifecycle.restarts import is_sidecar, will_restart
from minik8s.node.kubelet.runtime.runtime_view import ContainerView, PodView, SandboxView
from minik8s.node.kubelet.spec.pod_containers import ephemeral_containers

KEPT_ATTEMPTS = 2  # of each container: the newest, and the one before it for `kubectl logs --previous`
_CLOCK_SKEW_S = 1.0  # between the times of the runtime and of the kubelet


class _ContainerActionOrWait:
    """What one container needs: an action now, a time to wait for, or nothing (both None)."""

    __slots__ = ("action", "at_s")

    def __init__(self, action: Action | None = None, at_s: float | None = None) -> None:
        self.action = action
        self.at_s = at_s


def compute_pod_actions(pod: Pod | None, view: PodView, facts: PodSyncInputs) -> PodActionPlan:
    """Returns what to do about a pod; `pod` is None if the API has deleted it."""
    for stage, applies, act in STAGES:
        if applies(pod, view, facts):
            plan = act(stage, pod, view, facts)
            return (
                plan
                if stage in (PodLifecycleStage.STOPPING, PodLifecycleStage.ENDED)
                else _apply_active_deadline(pod, plan, facts)
            )
    raise AssertionError("the last stage always applies")


def is_stopping(pod: Pod | None, view: PodView, facts: PodSyncInputs) -> bool:
    """Returns whether the pod is being deleted, or is gone from the API."""
    return pod is None or pod.metadata.deletionTimestamp is not None


def has_pod_finished(pod: Pod | None, view: PodView, facts: PodSyncInputs) -> bool:
    """Returns whether no container will run again: the pod succeeded or failed."""
    assert pod is not None
    if facts.verdict or (pod.status and pod.status.phase in FINAL_PHASES):
        return True
    if restarts_all_containers(pod, view, facts):
        return False
    return bool(failed_init_container(pod, view)) or _have_containers_ended(pod, view, facts)


def _have_containers_ended(pod: Pod, view: PodView, facts: PodSyncInputs) -> bool:
    latest = [view.latest_attempt(container.name) for container in pod.spec.containers]
    return all(
        attempt is not None and attempt.state == "exited" and not will_restart(pod, attempt, facts.replaced)
        for attempt in latest
    )


def restarts_all_containers(pod: Pod | None, view: PodView, facts: PodSyncInputs) -> bool:
    """Returns whether the exit of a container restarts all containers."""
    assert pod is not None
    return bool(restarts.exits_that_restart_all(pod, view))


def lacks_sandbox(pod: Pod | None, view: PodView, facts: PodSyncInputs) -> bool:
    """Returns whether the pod has no sandbox to run containers in."""
    return view.ready_sandbox is None


def is_initializing(pod: Pod | None, view: PodView, facts: PodSyncInputs) -> bool:
    """Returns whether the containers must still wait for the init containers."""
    assert pod is not None
    return bool(pod.spec.initContainers) and not is_initialized(pod, view, facts)


def is_initialized(pod: Pod, view: PodView, facts: PodSyncInputs) -> bool:
    """Returns whether every init container has completed, or has started if it is a sidecar.

    Once a container of the pod was created, this stays true.
    """
    if any(_latest_attempt_in_sandbox(view, container.name) for container in pod.spec.containers):
        return True
    if all(_is_init_container_satisfied(init, view, facts) for init in pod.spec.initContainers or ()):
        return True
    return _have_containers_ended(pod, view, facts)  # The runtime may have lost their sandbox.


def failed_init_container(pod: Pod, view: PodView) -> ContainerView | None:
    """Returns the init container whose failure fails the pod, because it may not be restarted."""
    for init in pod.spec.initContainers or ():
        attempt = view.latest_attempt(init.name)
        has_failed = not is_sidecar(init) and attempt and attempt.state == "exited" and attempt.exit_code != 0
        if attempt and has_failed and not will_restart(pod, attempt):
            return attempt
    return None


def next_container_start_at_s(name: str, ended: ContainerView | None, facts: PodSyncInputs) -> float:
    """Returns the earliest time to start or restart the container `name`.

    A back-off that begins in the future is void: the clock was set back, and nobody knows how much of it is over.
    """
    crash_loop = facts.crash_loops.get(name)
    failure = facts.failures.get(name)
    began_at_s = max(ended.finished_at_s if ended else 0.0, failure.at_s if failure else 0.0)
    if began_at_s > facts.now_s + _CLOCK_SKEW_S:
        return facts.now_s
    at_s = 0.0
    if ended:
        is_replaced = ended.id in facts.replaced
        at_s = restart_allowed_at_s(crash_loop, ended.finished_at_s, facts.policy, is_replaced=is_replaced)
    if failure:
        delay_s = crash_loop.delay_s if crash_loop else facts.policy.first_s
        at_s = max(at_s, failure.at_s + delay_s)
    return at_s


def _apply_active_deadline(pod: Pod | None, plan: PodActionPlan, facts: PodSyncInputs) -> PodActionPlan:
    assert pod is not None
    at_s = active_deadline_s(pod, facts.began_at_s)
    if at_s is None:
        return plan
    if at_s <= facts.now_s:
        return PodActionPlan(plan.stage, is_overdue=True)
    return replace(plan, wake_at_s=min(at_s, plan.wake_at_s or at_s))


def _plan_stop(stage: PodLifecycleStage, pod: Pod | None, view: PodView, facts: PodSyncInputs) -> PodActionPlan:
    running = view.running_containers()
    sidecars = [init.name for init in (pod.spec.initContainers if pod else None) or () if is_sidecar(init)]
    # Sidecars serve the other containers: they stop last, in the reverse of the order in which they started.
    first = [container for container in running if container.name not in sidecars]
    if not first and running:
        last_name = max((container.name for container in running), key=sidecars.index)
        first = [container for container in running if container.name == last_name]
    if first:
        return PodActionPlan(
            stage, tuple(_kill_action(container, f"Stopping container {container.name}") for container in first)
        )
    if stops := _sandbox_stop_actions(view.sandboxes, facts):
        return PodActionPlan(stage, tuple(stops))
    return PodActionPlan(stage, is_finished=True)


def _plan_stop_of_finished_pod(
    stage: PodLifecycleStage, pod: Pod | None, view: PodView, facts: PodSyncInputs
) -> PodActionPlan:
    plan = _plan_stop(stage, pod, view, facts)
    return PodActionPlan(stage, plan.actions)


def _plan_sandbox_creation(
    stage: PodLifecycleStage, pod: Pod | None, view: PodView, facts: PodSyncInputs
) -> PodActionPlan:
    if lost := view.running_containers():
        # Their sandbox is gone; upstream restarts them in the new one as well.
        message = "Pod sandbox changed, it will be killed and re-created."
        return PodActionPlan(stage, tuple(_kill_action(container, message) for container in lost))
    if stops := _sandbox_stop_actions(view.sandboxes, facts):
        return PodActionPlan(stage, tuple(stops))  # The new sandbox needs their host ports.
    at_s = next_container_start_at_s("", None, facts)
    if at_s > facts.now_s:
        return PodActionPlan(stage, wake_at_s=at_s)
    attempt = view.sandboxes[0].attempt + 1 if view.sandboxes else 0
    return PodActionPlan(stage, (RunSandbox(attempt), *_old_sandbox_actions(view, facts)))


def _plan_restart_all(stage: PodLifecycleStage, pod: Pod | None, view: PodView, facts: PodSyncInputs) -> PodActionPlan:
    """Stops and removes all containers. The one that caused the restart is removed last.

    So a kubelet that is restarted meanwhile still sees the cause, and continues.
    """
    assert pod is not None
    members = [container for container in view.containers if not restarts.is_ephemeral(pod, container.name)]
    if running := [container for container in members if container.state in ("running", "unknown")]:
        why = "Stopping container"
        return PodActionPlan(
            stage, tuple(KillContainer(each.id, each.name, f"{why} {each.name}", is_abrupt=True) for each in running)
        )
    causes = {container.id for container in restarts.exits_that_restart_all(pod, view)}
    ended = sorted(members, key=lambda container: container.id in causes)
    return PodActionPlan(stage, tuple(RemoveContainer(container.id) for container in ended))


def _plan_init_containers(
    stage: PodLifecycleStage, pod: Pod | None, view: PodView, facts: PodSyncInputs
) -> PodActionPlan:
    assert pod is not None
    steps = []
    for init in pod.spec.initContainers or ():
        steps.append(_container_step(pod, init, view, facts, restarts=True))
        if not _is_init_container_satisfied(init, view, facts):
            break
    steps += _ephemeral_container_steps(pod, view, facts)
    return _plan_from_steps(stage, steps, _garbage_collection_actions(pod, view, facts))


def _plan_app_containers(
    stage: PodLifecycleStage, pod: Pod | None, view: PodView, facts: PodSyncInputs
) -> PodActionPlan:
    assert pod is not None
    sidecars = [init for init in pod.spec.initContainers or () if is_sidecar(init)]
    steps = [_container_step(pod, sidecar, view, facts, restarts=True) for sidecar in sidecars]
    for container in pod.spec.containers:
        attempt = view.latest_attempt(container.name)
        is_wanted = attempt is None or attempt.state != "exited" or will_restart(pod, attempt, facts.replaced)
        steps.append(_container_step(pod, container, view, facts, restarts=is_wanted))
    steps += _ephemeral_container_steps(pod, view, facts)
    return _plan_from_steps(stage, steps, _garbage_collection_actions(pod, view, facts))


def _ephemeral_container_steps(pod: Pod, view: PodView, facts: PodSyncInputs) -> list[_ContainerActionOrWait]:
    """Starts ephemeral containers, each once, even while the pod is initializing."""
    return [
        _container_step(pod, container, view, facts, restarts=view.latest_attempt(container.name) is None)
        for container in ephemeral_containers(pod)
    ]


def _container_step(
    pod: Pod, container: Container, view: PodView, facts: PodSyncInputs, *, restarts: bool
) -> _ContainerActionOrWait:
    """Returns what one container needs."""
    latest = view.latest_attempt(container.name)
    current = _latest_attempt_in_sandbox(view, container.name)
    if current and current.state == "running":
        return _running_container_step(pod, container, current, facts)
    if current and current.state in ("created", "unknown"):
        # An earlier kubelet exited between create and start, or the runtime lost track of the container.
        return _ContainerActionOrWait(
            RemoveContainer(current.id) if current.state == "created" else _kill_action(current, "state unknown")
        )
    if not restarts or (current and _has_init_succeeded(container, current, pod)):
        return _ContainerActionOrWait()
    at_s = next_container_start_at_s(container.name, latest, facts)
    if at_s > facts.now_s:
        failure = facts.failures.get(container.name)
        return _ContainerActionOrWait(
            at_s=failure.back_off_reported_at_s if failure and failure.back_off_reported_at_s > facts.now_s else at_s
        )
    return _ContainerActionOrWait(
        StartContainer(
            container.name,
            latest.attempt + 1 if latest else _next_attempt_from_status(pod, container.name, facts),
            latest,
        )
    )


def _running_container_step(
    pod: Pod, container: Container, running: ContainerView, facts: PodSyncInputs
) -> _ContainerActionOrWait:
    """Returns what a running container needs."""
    is_init = container in (pod.spec.initContainers or ())
    description = f"{'Init container' if is_init else 'Container'} {container.name}"
    is_other = running.definition not in ("", restarts.container_hash(container))
    if is_other and (is_sidecar(container) or not is_init) and not restarts.is_ephemeral(pod, container.name):
        return _ContainerActionOrWait(
            KillContainer(running.id, running.name, f"{description} definition changed, will be restarted", "afresh")
        )
    if message := facts.unhealthy.get(running.id):
        if message == FAILED_HOOK or not restarts.restarts_when_unhealthy(pod, container):
            return _ContainerActionOrWait(_kill_action(running, message))
        return _ContainerActionOrWait(
            KillContainer(running.id, running.name, f"{message}, will be restarted", "always")
        )
    has, due = facts.having.get(running.id), ""
    if has and (has.resources != container.resources or pod.spec.resources):
        due = resizing.required_resize_action(container, has, resizing.fully_actuated_resources(pod, container))
    if due and facts.resize_at_s > facts.now_s:
        return _ContainerActionOrWait(at_s=facts.resize_at_s)
    if due == "restart":
        return _ContainerActionOrWait(
            KillContainer(running.id, running.name, f"{description} resize requires restart", "afresh")
        )
    return _ContainerActionOrWait(ResizeContainer(running.id, running.name) if due else None)


def _next_attempt_from_status(pod: Pod, name: str, facts: PodSyncInputs) -> int:
    """Returns the number of an attempt if the runtime has no earlier one; the pod's status may have its count."""
    if removed := facts.removed.get(name):
        return removed.attempt + 1
    former = last_container_status(pod, name)
    return former.restartCount + 1 if former else 0


def last_container_status(pod: Pod, name: str) -> ContainerStatus | None:
    """Returns the status that the API has of a container that has run; None if it never ran."""
    pod_status = pod.status
    for status in (
        *((pod_status and pod_status.initContainerStatuses) or []),
        *((pod_status and pod_status.containerStatuses) or []),
    ):
        if status.name == name and (status.containerID or (status.lastState and status.lastState.terminated)):
            return status
    return None


def old_container_removal_actions(pod: Pod, view: PodView) -> list[Action]:
    """Returns the removal of old attempts whose logs cannot be requested any more."""
    names = [container.name for container in [*(pod.spec.initContainers or ()), *pod.spec.containers]]
    return [
        RemoveContainer(old.id)
        for name in names
        for old in view.container_attempts(name)[KEPT_ATTEMPTS:]
        if old.state == "exited"
    ]


def _garbage_collection_actions(pod: Pod, view: PodView, facts: PodSyncInputs) -> list[Action]:
    return [*old_container_removal_actions(pod, view), *_old_sandbox_actions(view, facts)]


def _old_sandbox_actions(view: PodView, facts: PodSyncInputs) -> list[Action]:
    """Stops the sandboxes before the newest, and then removes those without containers, whose logs would be lost."""
    old = view.sandboxes[1:]
    in_use = {container.sandbox_id for container in view.containers}
    return _sandbox_stop_actions(old, facts) or [RemoveSandbox(each.id) for each in old if each.id not in in_use]


def _sandbox_stop_actions(sandboxes: Iterable[SandboxView], facts: PodSyncInputs) -> list[Action]:
    """As upstream, a sandbox that is not ready is stopped, too: only that releases its address and its host ports."""
    return [StopSandbox(each.id) for each in sandboxes if each.is_ready or each.id not in facts.stopped_sandboxes]


def _plan_from_steps(
    stage: PodLifecycleStage, steps: Iterable[_ContainerActionOrWait], extra: Iterable[Action] = ()
) -> PodActionPlan:
    steps = list(steps)
    actions = [step.action for step in steps if step.action]
    times = [step.at_s for step in steps if step.at_s is not None]
    return PodActionPlan(stage, (*actions, *extra), wake_at_s=min(times, default=None))


def _kill_action(container: ContainerView, message: str) -> KillContainer:
    return KillContainer(container.id, container.name, message)


def _latest_attempt_in_sandbox(view: PodView, name: str) -> ContainerView | None:
    """Returns the newest attempt of a container, if it was created in the current sandbox."""
    latest = view.latest_attempt(name)
    return latest if latest and view.sandbox and latest.sandbox_id == view.sandbox.id else None


def _is_init_container_satisfied(init: Container, view: PodView, facts: PodSyncInputs) -> bool:
    attempt = _latest_attempt_in_sandbox(view, init.name)
    if attempt is None:
        return False
    if is_sidecar(init):
        return attempt.state == "running" and facts.started.get(attempt.id, True)
    return attempt.state == "exited" and attempt.exit_code == 0


def _has_init_succeeded(container: Container, current: ContainerView, pod: Pod) -> bool:
    """Returns whether an init container succeeded, and so is not run again in the same sandbox."""
    is_init = container.name in {init.name for init in pod.spec.initContainers or ()}
    return is_init and not is_sidecar(container) and current.state == "exited" and current.exit_code == 0


_Question = Callable[[Pod | None, PodView, PodSyncInputs], bool]
_Answer = Callable[[PodLifecycleStage, Pod | None, PodView, PodSyncInputs], PodActionPlan]

STAGES: tuple[tuple[PodLifecycleStage, _Question, _Answer], ...] = (
    (PodLifecycleStage.STOPPING, is_stopping, _plan_stop),
    (PodLifecycleStage.ENDED, has_pod_finished, _plan_stop_of_finished_pod),
    (PodLifecycleStage.RESTARTING, restarts_all_containers, _plan_restart_all),
    (PodLifecycleStage.STARTING, lacks_sandbox, _plan_sandbox_creation),
    (PodLifecycleStage.INITIALIZING, is_initializing, _plan_init_containers),
    (PodLifecycleStage.RUNNING, lambda pod, view, facts: True, _plan_app_containers),
)
