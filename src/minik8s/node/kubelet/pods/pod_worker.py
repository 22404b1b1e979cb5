"""The worker of one pod: observes it, decides (pod_actions.py), acts and reports, each time something changes.

The kubelet notifies it of changes in the API (`update`) and in the runtime (`wake`); both only wake it. There is one
worker for each pod uid, and it carries out actions one after another, so a pod is never changed by two tasks at a time.

An exception that no step expects stays with its pod: it becomes an event, and the step is tried again.
"""

import asyncio
import contextlib
import math
from asyncio import sleep
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping
from pathlib import Path

from minik8s.api.core_v1 import Pod
from minik8s.api.documents import Document
from minik8s.client.events import NORMAL, WARNING
from minik8s.kit.data.lightweight_event import LightweightAsyncEvent
from minik8s.kit.process.error_text import describe_error
from minik8s.kit.process.log import get_logger
from minik8s.kit.time import cluster_timers
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.lifecycle import pod_actions, restarts
from minik8s.node.kubelet.lifecycle.container_attempts import ContainerStartHistory
from minik8s.node.kubelet.lifecycle.crash_loop import CrashLoopPolicy
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.lifecycle.lost_containers import with_lost_containers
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
from minik8s.node.kubelet.lifecycle.rejections import DEADLINE_EXCEEDED, PodRejection
from minik8s.node.kubelet.lifecycle.resizing import DeferredResize
from minik8s.node.kubelet.logs import log_rotation
from minik8s.node.kubelet.pods.launcher import PodLauncher
from minik8s.node.kubelet.pods.report_policy import StatusReportPolicy
from minik8s.node.kubelet.pods.resizer import PodResizer
from minik8s.node.kubelet.pods.status import is_unchanged_for_kubelet
from minik8s.node.kubelet.pods.status_manager import StatusReporter
from minik8s.node.kubelet.pods.status_updater import StatusUpdater
from minik8s.node.kubelet.pods.termination import PodTerminator
from minik8s.node.kubelet.probes.handlers import HandlerRunner, HandlerTargetContainer, HookError, hook_failure_message
from minik8s.node.kubelet.probes.prober import Prober
from minik8s.node.kubelet.probes.probes import ContainerHealth
from minik8s.node.kubelet.runtime.cri import CriError
from minik8s.node.kubelet.runtime.runtime_view import PodView, RuntimeHandlerView
from minik8s.node.kubelet.spec.pod_containers import (
    container_field_path,
    event_reference,
    find_container,
    target_container_name,
)

log = get_logger(__name__)

RUNTIME_RETRY_S = 0.5  # while the runtime does not respond
UNEXPECTED_RETRY_S = 10.0  # after an unexpected error, unless something changes earlier
SEEN_S = 1.0  # An event older than this has another cause: the runtime's clock was changed.


class PodWorker:
    """Brings one pod to its desired state, until nothing of it is left."""

    def __init__(
        self,
        uid: str,
        *,
        launcher: PodLauncher,
        handlers: HandlerRunner,
        policy: CrashLoopPolicy,
        reports: StatusReportPolicy,
        clock: Clock,
        runtime_name: Callable[[], str],
        network_is_ready: Callable[[], bool],
        make_reporter: Callable[[Pod], StatusReporter],
        admit: Callable[[Pod], Awaitable[PodRejection | None]],
        room: Callable[[Pod], Awaitable[str]],
    ) -> None:
        self.uid = uid
        self.pod: Pod | None = None  # as the node has granted it; None: the API does not have it, or has deleted it
        self._last_pod: Pod | None = None
        self._launcher = launcher
        self._cri = launcher.cri
        self._handlers = handlers
        self._policy = policy
        self._report_policy = reports
        self._clock = clock
        self._network_is_ready = network_is_ready
        self._admit = admit
        self._is_admitted = False
        self.stopped = LightweightAsyncEvent()
        """Set when all containers of a pod that was ended for good have stopped."""
        self._wake = LightweightAsyncEvent()
        self._health = ContainerHealth()
        self._prober = Prober(
            handlers,
            self._health,
            clock,
            on_change=self._on_health_changed,
            event=lambda *details: self._emit_event(WARNING, *details),
            is_ending=lambda: self._is_deleted_or_ending,
        )
        self._attempts = ContainerStartHistory(policy, clock)
        self._refresh_at_s = 0.0
        self._refreshed_at_s = 0.0
        self._first_seen_at_s = clock.now_s()
        self._verdict: PodRejection | None = None
        self._ending = PodTerminator(self._cri, handlers, self._health, clock, self._emit_event)
        self._resizer = PodResizer(
            self._cri,
            launcher.host,
            clock=clock,
            room=room,
            event=self._emit_event,
            set_cgroup=launcher.set_up_cgroup if launcher.cgroups else None,
        )
        self._status = StatusUpdater(
            launcher,
            self._health,
            clock,
            runtime_name=runtime_name,
            make_reporter=make_reporter,
            event=self._emit_event,
        )
        self._seen_at_s = 0.0  # the time of the newest view of the runtime, by its clock; 0: not known
        self._last_ips: tuple[str, ...] = ()  # of the last sandbox that was ready
        self._stopped_sandboxes: tuple[str, ...] = ()
        self._has_killed = False  # whether containers were stopped for good since the last decision
        self._is_start_blocked = False  # whether the pod has had to wait for its volumes
        self._is_done = False
        self.has_left_something = False
        """Whether the worker has ended although the runtime may still have a part of the pod."""

    def update(self, pod: Pod | None) -> None:
        """Takes the API's newest state of the pod; None when it was deleted."""
        before, self._last_pod = self._last_pod, pod or self._last_pod
        self.pod = pod
        if pod:
            try:
                self.pod = self._resizer.update_pod(pod)
            except Exception as error:
                self.report_unexpected_error("read the pod's resources", error)
        self._ending.update_pod(pod)
        if before and pod:
            self._status.resend_if_restored(before, pod)
        if not (before and pod and is_unchanged_for_kubelet(before, pod) and self._status.is_last_status_in_pod(pod)):
            self._wake.set()
        if self._is_done and self.pod_restored_in_api:
            self._status.cancel()  # It would delete the pod that was created again.

    def resend_missing_status(self) -> None:
        """Sends the last status again if the pod lacks it in a new list, as after a restore of the store."""
        if self.pod:
            self._status.resend_if_missing(self.pod)

    @property
    def uses_node_resources(self) -> bool:
        """Whether the pod uses resources of the node."""
        pod = self.pod  # Read once, as threads call this.
        phase = pod.status.phase if pod and pod.status else None
        return pod is not None and self._is_admitted and not self._verdict and phase not in pod_actions.FINAL_PHASES

    @property
    def deferred_resize(self) -> DeferredResize | None:
        """The pod's resize that waits for resources of the node."""
        return self._resizer.deferred_resize if self.uses_node_resources else None

    @property
    def is_kubelet_terminating_pod(self) -> bool:
        """Whether the kubelet is ending the pod, and has not finished."""
        phase = self.pod.status.phase if self.pod and self.pod.status else None
        return self.pod is not None and self._verdict is not None and phase not in pod_actions.FINAL_PHASES

    @property
    def running_containers(self) -> int:
        """The number of running containers in the last reported status."""
        return self._status.running_containers

    @property
    def newest_status(self) -> Document:
        """The last reported status, which the API may not have yet; empty before the first one."""
        return self._status.newest

    @property
    def probe_counts(self) -> Mapping[tuple[str, str, str], int]:
        """The number of checks by container name, kind of probe and result."""
        return self._health.checks

    @property
    def pod_restored_in_api(self) -> Pod | None:
        """The pod of a finished worker, if it is in the API again, as after a cluster was restored from a backup."""
        is_deleted = self.pod is None or self.pod.metadata.deletionTimestamp is not None
        return None if is_deleted else self._last_pod

    def evict(self, verdict: PodRejection, grace_s_max: int) -> None:
        """Ends the pod for good, within a limited grace period."""
        self._emit_event(WARNING, verdict.reason, verdict.message)
        self._verdict = verdict
        self._ending.limit_grace_period(grace_s_max)
        self._wake.set()

    def report_unexpected_error(self, step: str, error: Exception, container: str = "") -> str:
        """Logs the traceback of the exception that is being handled, and emits an event. Returns its message."""
        log.error("unexpected error of a pod", pod=self._pod_key, step=step, exc_info=True)
        message = f"failed to {step}: {describe_error(error)}"
        self._emit_event(WARNING, "FailedSync", message, container)
        return message

    @contextlib.contextmanager
    def _continuing_after_errors(self, step: str) -> Iterator[None]:
        """Surrounds a step without which the pod can still run, and be deleted."""
        try:
            yield
        except Exception as error:
            self.report_unexpected_error(step, error)

    def wake(self, at_s: float = math.inf) -> None:
        """Wakes the worker after a change in the runtime or on the node.

        `at_s` is its time by the clock of the runtime: changes that the worker has just seen do not wake it.
        """
        if not 0 < self._seen_at_s - at_s < SEEN_S:
            self._wake.set()

    async def run(self) -> None:
        """Works until nothing of the pod is left. If it is cancelled, the containers keep running."""
        async with asyncio.TaskGroup() as group:
            await self._run_sync_loop(group)
            self._prober.stop()
            self._is_done = True
            if self.pod is not None and not self.pod_restored_in_api:
                self._status.delete_pod()
            else:
                self._status.cancel()
        with self._continuing_after_errors("remove what is left of the pod"):
            await self._clean_up_pod()

    async def _run_sync_loop(self, group: asyncio.TaskGroup) -> None:
        while True:
            self._wake.clear()
            try:
                view = await self._read_pod_view()
                self._prober.sync_probe_tasks(self.pod, view, self._pod_ip(view), group)
                await self.check_admission(view)
                facts = self._pod_sync_inputs()
                if (
                    self.pod
                    and not self._is_deleted_or_ending
                    and not pod_actions.has_pod_finished(self.pod, view, facts)
                ):
                    if (
                        granted := await self._resizer.grant_pending_resize()
                    ) and self.pod:  # Otherwise it was deleted meanwhile.
                        self.pod = granted
                    if self.pod:
                        await self._resizer.update_progress(self.pod, view)
                    facts = self._pod_sync_inputs()
                plan = pod_actions.compute_pod_actions(self.pod, view, facts)
                if plan.is_overdue:
                    self._emit_event(NORMAL, DEADLINE_EXCEEDED.reason, DEADLINE_EXCEEDED.message)
                    self._verdict = DEADLINE_EXCEEDED
                    continue
                settled_at_s = None
                with self._continuing_after_errors("report the status"):
                    settled_at_s = self._report_status(self.pod, view, plan, facts, group) if self.pod else None
                if plan.stage in (PodLifecycleStage.STOPPING, PodLifecycleStage.ENDED) and not plan.actions:
                    # As upstream, a pod exists until its volumes are unmounted.
                    await self._launcher.release_volumes(self.uid)
                    self.stopped.set()
                if plan.is_finished:
                    return
                if plan.actions and await self._execute_plan(plan, view):
                    continue
            except CriError as error:
                # A restart of the runtime is not worth a warning; the node's status reports a longer outage.
                write_log = log.debug if error.code == "UNAVAILABLE" else log.warning
                write_log("runtime call failed", pod=self._pod_key, code=error.code, error=error.message)
                if error.code not in ("UNAVAILABLE", "NOT_FOUND"):
                    self._emit_event(WARNING, "FailedSync", f"runtime call failed: {error.message}")
                await sleep(RUNTIME_RETRY_S)
                continue
            except LaunchError as error:
                self._emit_event(WARNING, error.reason, error.message)
                await sleep(RUNTIME_RETRY_S)
                continue
            except Exception as error:
                self.report_unexpected_error("sync the pod", error)
                await sleep(RUNTIME_RETRY_S)
                await self._wait_for_change(self._clock.now_s() + UNEXPECTED_RETRY_S)
                continue
            await self._refresh_volumes(plan, view)
            is_over = plan.stage in (PodLifecycleStage.STOPPING, PodLifecycleStage.ENDED)
            resize_at_s = None if is_over else self._resizer.retry_at_s
            await self._wait_for_change(plan.wake_at_s, settled_at_s, resize_at_s, self._refresh_at_s)

    def _report_status(
        self, pod: Pod, view: PodView, plan: PodActionPlan, facts: PodSyncInputs, group: asyncio.TaskGroup
    ) -> float | None:
        """Reports the state before this plan, if clients should see it. Returns when to ask again if it is too new."""
        self._status.start_reporter(pod, group)
        is_replacing, has_killed, self._has_killed = (
            self._attempts.plan_replaces_killed_container(plan),
            self._has_killed,
            False,
        )
        if plan.stage is PodLifecycleStage.RUNNING and (
            settled_at_s := restarts.quick_exit_window_end_s(pod, view, facts.now_s, self._report_policy.settling_s)
        ):
            return settled_at_s
        is_blocked = plan.stage is PodLifecycleStage.STARTING and (
            self._is_start_blocked or not self._is_network_ready_for_pod()
        )
        if is_blocked or not (
            is_replacing or self._report_policy.skips_report(pod, view, plan, facts, has_killed=has_killed)
        ):
            failures = self._attempts.failures
            self._status.report(
                pod, view, facts, failures=failures, pod_text=self._pod_name_for_messages, is_final=plan.is_finished
            )
        return None

    async def _read_pod_view(self) -> PodView:
        """Returns the runtime's view of the pod. Raises CriError."""
        view = await self._cri.pod_view(self.uid)
        self._seen_at_s = view.at_s
        if view.ready_sandbox:
            self._last_ips = self._pod_ips(view)
        if (pod := self.pod) is None:
            return view
        if any(container.state == "exited" for container in view.containers):
            with self._continuing_after_errors("read the termination messages"):
                view = await self._launcher.with_termination_messages(pod, view)
        return with_lost_containers(pod, view, removed=self._attempts.removed)

    async def check_admission(self, view: PodView) -> None:
        """Checks once whether the node admits the pod. One that has a sandbox already stays."""
        if self._is_admitted or (pod := self.pod) is None:
            return
        facts = self._pod_sync_inputs()
        is_new = not view.sandboxes and not pod_actions.is_stopping(pod, view, facts)
        if is_new and not pod_actions.has_pod_finished(pod, view, facts):
            try:
                verdict = await self._admit(pod)
            except (CriError, LaunchError):
                raise
            except Exception as error:
                verdict = PodRejection("UnexpectedAdmissionError", self.report_unexpected_error("admit the pod", error))
            if verdict:
                self._reject_pod(verdict)
        if view.sandboxes:  # The sandbox is from an earlier kubelet, so the age of the pod's tokens is unknown.
            self._schedule_volume_refresh(pod, 0.0)
        self._is_admitted = True

    def _reject_pod(self, verdict: PodRejection) -> None:
        self._emit_event(WARNING, verdict.reason, verdict.message)
        self._verdict = PodRejection(verdict.reason, f"Pod was rejected: {verdict.message}")

    async def _wait_for_change(self, *until_s: float | None) -> None:
        """Waits for a change, or until the first of these times."""
        times = [at_s for at_s in until_s if at_s and at_s < math.inf]
        delay_s = max(0.0, min(times) - self._clock.now_s()) if times else None
        alarm = cluster_timers.recheck_later(delay_s, self._wake.set) if delay_s is not None else None
        try:
            await self._wake.wait()
        finally:
            if alarm:
                alarm.cancel()

    async def _execute_plan(self, plan: PodActionPlan, view: PodView) -> bool:
        """Carries out the plan. Returns False if there is nothing to do but wait. Raises CriError."""
        if kills := [action for action in plan.actions if isinstance(action, KillContainer)]:
            is_last = plan.stage in (PodLifecycleStage.STOPPING, PodLifecycleStage.ENDED)
            self._attempts.record_kills(kills)
            await self._ending.kill_containers(kills, self._pod_ip(view), is_last=is_last)
            self._has_killed = is_last
        for action in plan.actions:
            pod = self.pod
            try:
                match action:
                    case KillContainer():
                        pass
                    case StopSandbox():
                        await self._stop_sandbox(action, view)
                    case RemoveSandbox():
                        await self._cri.remove_sandbox(action.id)
                    case RemoveContainer():
                        await self._remove_container(action, view)
                    # The pod has changed since the plan was made, so a new plan follows.
                    case _ if pod is None or self._is_deleted_or_ending:
                        return True
                    case RunSandbox():
                        if not self._is_network_ready_for_pod():
                            return False
                        with self._failing_only_this_start(action):
                            await self._run_sandbox(pod, action, view)
                    case StartContainer():
                        with self._failing_only_this_start(action):
                            await self._start_container(pod, action, view)
                    case ResizeContainer():
                        if container := find_container(pod, action.name):
                            await self._resizer.resize(pod, container, action.id)
            except LaunchError as error:
                if error.verdict:
                    self._reject_pod(error.verdict)
                    return True
                if error.awaits_wake:
                    # The short lifecycle has not reported the pod yet: the next plan does.
                    is_new, self._is_start_blocked = not self._is_start_blocked, True
                    return is_new and self._report_policy.is_short
                if error.is_passing:
                    await sleep(RUNTIME_RETRY_S)
                    return True
                self._attempts.record_failure(action, error)
            except CriError:
                # Something old that the runtime can never remove must not let the pod's tokens expire.
                await self._refresh_volumes(plan, view)
                raise
        return True

    @contextlib.contextmanager
    def _failing_only_this_start(self, action: Action) -> Iterator[None]:
        """Turns an unexpected exception into a LaunchError, which the status shows and which has a back-off."""
        try:
            yield
        except (CriError, LaunchError):
            raise
        except Exception as error:
            if isinstance(action, StartContainer):
                message = self.report_unexpected_error("create the container", error, action.name)
                raise LaunchError("CreateContainerError", message) from error
            raise LaunchError("ContainerCreating", self.report_unexpected_error("create the sandbox", error)) from error

    async def _stop_sandbox(self, action: StopSandbox, view: PodView) -> None:
        await self._cri.stop_sandbox(action.id)
        stopped = {action.id, *self._stopped_sandboxes}
        self._stopped_sandboxes = tuple(sandbox.id for sandbox in view.sandboxes if sandbox.id in stopped)

    async def _remove_container(self, action: RemoveContainer, view: PodView) -> None:
        await self._cri.remove_container(action.id)
        self._attempts.record_removal(action.id, view)
        for container in view.containers:
            if container.id == action.id and container.log_path:
                with self._continuing_after_errors("delete the log of a container"):
                    await asyncio.to_thread(log_rotation.remove_log_files, Path(container.log_path))

    async def _run_sandbox(self, pod: Pod, action: RunSandbox, view: PodView) -> None:
        if view.containers:
            self._emit_event(NORMAL, "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.")
        await self._launcher.run_sandbox(pod, action.attempt)
        self._attempts.record_success()
        self._schedule_volume_refresh(pod, self._launcher.refresh_s)

    async def _start_container(self, pod: Pod, action: StartContainer, view: PodView) -> None:
        assert view.sandbox is not None
        container = find_container(pod, action.name)
        assert container is not None, f"decide named a container the pod does not have: {action.name}"
        if action.replaces and (container.volumeMounts or container.volumeDevices):
            # Waiting for a driver is no restart, so it must not lengthen the back-off.
            await self._launcher.ensure_mounted(pod, container, self._pod_ips(view))
        self._attempts.record_start(action)
        target_id = ""
        if target_name := target_container_name(pod, action.name):
            target_container = view.latest_attempt(target_name)
            if target_container is None:
                raise LaunchError("CreateContainerConfigError", f"unable to find target container {target_name}")
            target_id = target_container.id
        container_id = await self._launcher.start_container(
            pod, container, action.attempt, view.sandbox.id, self._pod_ips(view), target_id=target_id
        )
        self._attempts.record_success(action.name)
        if container.lifecycle and (hook := container.lifecycle.postStart):
            try:
                await self._await_unless_pod_terminates(
                    self._handlers.run_hook(hook, HandlerTargetContainer(container, container_id, self._pod_ip(view)))
                )
            except HookError as error:
                # The reason is left out: responses of servers may contain secrets.
                self._emit_event(WARNING, "FailedPostStartHook", "PostStartHook failed", container.name)
                self._health.unhealthy[container_id] = FAILED_HOOK
                self._attempts.failed_hooks[container_id] = hook_failure_message(
                    hook, container.name, self._pod_name_for_messages, error
                )
                log.info("hook failed", pod=self._pod_key, container=container.name, error=str(error))

    async def _await_unless_pod_terminates(self, work: Coroutine[None, None, None]) -> None:
        """Waits until the work is done, or until the pod is ending."""
        work_task = asyncio.ensure_future(work)
        try:
            while not work_task.done() and not self._is_deleted_or_ending:
                self._wake.clear()
                wake_task = asyncio.ensure_future(self._wake.wait())
                await asyncio.wait({work_task, wake_task}, return_when=asyncio.FIRST_COMPLETED)
                wake_task.cancel()
            if work_task.done():
                work_task.result()
        finally:
            work_task.cancel()

    @property
    def _is_deleted_or_ending(self) -> bool:
        """Whether the pod is deleted, or ended by the kubelet."""
        is_deleted = self.pod is None or self.pod.metadata.deletionTimestamp is not None
        return is_deleted or self._verdict is not None

    async def _clean_up_pod(self) -> None:
        """Removes what is left in the runtime and on disk."""
        self.has_left_something = True
        try:
            view = await self._cri.pod_view(self.uid)
            for container in view.containers:
                await self._cri.remove_container(container.id)
            for sandbox in view.sandboxes:
                await self._cri.remove_sandbox(sandbox.id)
            self.has_left_something = False
        except CriError as error:
            log.warning("pod not removed from the runtime", pod=self._pod_key, error=error.message)
        if self._last_pod:
            await self._launcher.clean_up(self._last_pod)
        else:
            await self._launcher.clean_up_orphan(self.uid)

    def _schedule_volume_refresh(self, pod: Pod, delay_s: float) -> None:
        """Schedules the next refresh, if any volume can change: those made of API objects, and those that can grow."""
        volumes = pod.spec.volumes or ()
        if any(not (volume.emptyDir or volume.hostPath or volume.image) for volume in volumes):
            self._refreshed_at_s = self._clock.now_s()
            self._refresh_at_s = self._refreshed_at_s + delay_s

    async def _refresh_volumes(self, plan: PodActionPlan, view: PodView) -> None:
        if not self._refresh_at_s or self._refreshed_at_s <= self._clock.now_s() < self._refresh_at_s:
            return
        self._refreshed_at_s = self._clock.now_s()
        self._refresh_at_s = self._refreshed_at_s + self._launcher.refresh_s
        if self.pod and plan.stage in (PodLifecycleStage.INITIALIZING, PodLifecycleStage.RUNNING) and view.sandbox:
            try:
                await self._launcher.set_up_volumes(self.pod, view.sandbox.ips, is_refresh=True)
            except LaunchError as error:
                log.warning("volumes not refreshed", pod=self._pod_key, error=error.message)
            except Exception as error:
                self.report_unexpected_error("refresh the volumes", error)

    def _pod_sync_inputs(self) -> PodSyncInputs:
        started_at = self.pod.status.startTime if self.pod and self.pod.status else None
        return PodSyncInputs(
            now_s=self._clock.now_s(),
            began_at_s=started_at.timestamp() if started_at else self._first_seen_at_s,
            verdict=self._verdict,
            pod_ips=self._last_ips,
            policy=self._policy,
            crash_loops=dict(self._attempts.crash_loops),
            failures=dict(self._attempts.failures),
            unhealthy=self._health.unhealthy,
            started=dict(self._health.started),
            ready=dict(self._health.ready),
            failed_hooks=dict(self._attempts.failed_hooks),
            replaced=frozenset(self._attempts.replaced),
            stopped_sandboxes=self._stopped_sandboxes,
            removed=dict(self._attempts.removed),
            having=self._resizer.having,
            resizes=self._resizer.resize_conditions,
            whole=self._resizer.whole,
            devices=self._launcher.device_statuses(self.pod) if self.pod else {},
            resize_at_s=self._resizer.retry_at_s,
            has_recursive_readonly=self._launcher.runtime()
            .handlers.get("", RuntimeHandlerView())
            .has_recursive_readonly,
        )

    def _on_health_changed(self) -> None:
        """Reports the result of a probe at once: the worker may be busy for long, for example while containers stop."""
        self._wake.set()
        if self.pod:
            with self._continuing_after_errors("report the status"):
                self._status.report_health_change(self.pod)

    def _pod_ip(self, view: PodView) -> str:
        return self._pod_ips(view)[0]

    def _pod_ips(self, view: PodView) -> tuple[str, ...]:
        return (view.sandbox.ips if view.sandbox else ()) or self._launcher.node_ips

    def _is_network_ready_for_pod(self) -> bool:
        uses_node = bool(self.pod and self.pod.spec.hostNetwork)
        return uses_node or self._network_is_ready()

    def _emit_event(self, type_: str, reason: str, message: str, container: str = "") -> None:
        """Emits an event about the pod, or one of its containers."""
        if pod := self._last_pod:
            path = container_field_path(pod, container) if container else ""
            self._launcher.events.event(event_reference(pod), type_, reason, message, field_path=path)

    @property
    def _pod_name_for_messages(self) -> str:
        """The pod's name as upstream's messages show it."""
        meta = self._last_pod.metadata if self._last_pod else None
        return f"{meta.name}_{meta.namespace}({meta.uid})" if meta else self.uid

    @property
    def _pod_key(self) -> str:
        meta = self._last_pod.metadata if self._last_pod else None
        return f"{meta.namespace}/{meta.name}" if meta else self.uid
