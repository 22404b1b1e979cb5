"""Computes the status of a pod for its worker, and passes each one to the pod's StatusReporter, which sends it.

It also emits the events for containers in CrashLoopBackOff and ImagePullBackOff, once for each attempt.
"""

import asyncio
from collections.abc import Callable, Mapping

from msgspec.structs import replace

from minik8s.api.core_v1 import Pod
from minik8s.api.documents import FINAL_PHASES, Document
from minik8s.client.events import NORMAL, WARNING
from minik8s.kit.time.clock import Clock, rfc3339
from minik8s.node.kubelet.lifecycle.plan import PodSyncInputs, StartFailure
from minik8s.node.kubelet.pods.launcher import PodLauncher
from minik8s.node.kubelet.pods.status import has_reported_status, pod_status, with_previous_transition_times
from minik8s.node.kubelet.pods.status_manager import StatusReporter
from minik8s.node.kubelet.probes.probes import ContainerHealth
from minik8s.node.kubelet.runtime.runtime_view import PodView


class StatusUpdater:
    """Keeps the reported status of one pod up to date."""

    def __init__(
        self,
        launcher: PodLauncher,
        health: ContainerHealth,
        clock: Clock,
        *,
        runtime_name: Callable[[], str],
        make_reporter: Callable[[Pod], StatusReporter],
        event: Callable[[str, str, str, str], None],
    ) -> None:
        self._launcher = launcher
        self._health = health
        self._clock = clock
        self._runtime_name = runtime_name
        self._make_reporter = make_reporter
        self._event = event
        self._back_offs = BackOffEventEmitter(event)
        self._reporter: StatusReporter | None = None
        self._reporter_task: asyncio.Task[None] | None = None
        # The inputs of the newest status; None before the first one.
        self._view: PodView | None = None
        self._sync_inputs: PodSyncInputs | None = None
        self._newest: Document = {}

    @property
    def running_containers(self) -> int:
        """The number of running containers in the last status."""
        if self._view is None:
            return 0
        return sum(container.state == "running" for container in self._view.containers)

    @property
    def newest(self) -> Document:
        """The last status; empty before the first one."""
        return self._newest

    def is_last_status_in_pod(self, pod: Pod) -> bool:
        """Returns whether a pod from the API has the phase and conditions of the last status, and no earlier start."""
        started_at = pod.status.startTime if pod.status else None
        if started_at and rfc3339(started_at.timestamp()) < self._newest.get("startTime", ""):
            return False  # A static pod learns only from its mirror pod that an earlier kubelet has started it.
        return has_reported_status(pod, self._newest)

    def resend_if_restored(self, before: Pod, after: Pod) -> None:
        """Sends the last status again if the pod's resourceVersion has fallen, as after a restore of the store."""
        if self._reporter and int(after.metadata.resourceVersion or 0) < int(before.metadata.resourceVersion or 0):
            self._reporter.resend_status()

    def resend_if_missing(self, pod: Pod) -> None:
        """Sends the last status again if a pod from the API lacks it."""
        if self._reporter and self._newest and not self.is_last_status_in_pod(pod):
            self._reporter.resend_status()

    def start_reporter(self, pod: Pod, group: asyncio.TaskGroup) -> None:
        """Starts the pod's StatusReporter, unless it runs."""
        if self._reporter is None:
            self._reporter = self._make_reporter(pod)
            self._reporter_task = group.create_task(self._reporter.run())

    def report(
        self,
        pod: Pod,
        view: PodView,
        facts: PodSyncInputs,
        *,
        failures: Mapping[str, StartFailure],
        pod_text: str,
        is_final: bool,
    ) -> None:
        """Reports the current status. `is_final`: everything of the pod has stopped."""
        assert self._reporter is not None, "start_reporter comes first"
        if not view.containers and pod.status and pod.status.phase in FINAL_PHASES:
            return  # The containers were removed after their end had been reported.
        if exited_names := self._unreported_exits(view, facts):
            # As upstream, the exit of a container is shown before the back-off that follows it.
            other_loops = {name: loop for name, loop in facts.crash_loops.items() if name not in exited_names}
            without_back_off = replace(facts, crash_loops=other_loops)
            self._reporter.set_status(self._compute_status(pod, view, without_back_off, is_final=is_final))

        self._view = view
        self._sync_inputs = facts
        status = self._compute_status(pod, view, facts, is_final=is_final)
        self._reporter.set_status(status)
        self._reporter.reconcile(pod)
        self._back_offs.emit_for_status(status, failures, pod_text)

    def report_health_change(self, pod: Pod) -> None:
        """Reports the result of a probe, without what else has changed since the last status."""
        if self._reporter is None or self._view is None or self._sync_inputs is None:
            return
        started = {**self._sync_inputs.started, **self._health.started}
        # As upstream, a container that passes its startup probe is shown as started before it is ready.
        starting = {
            container_id: False for container_id, has_started in self._sync_inputs.started.items() if not has_started
        }
        ready = {**starting, **self._sync_inputs.ready, **self._health.ready}
        self._sync_inputs = replace(self._sync_inputs, now_s=self._clock.now_s(), started=started, ready=ready)
        self._reporter.set_status(self._compute_status(pod, self._view, self._sync_inputs))

    def delete_pod(self) -> None:
        """Deletes the pod from the API after the last status was sent, and ends."""
        if self._reporter:
            self._reporter.request_deletion()

    def cancel(self) -> None:
        """Ends without sending anything more."""
        if self._reporter_task:
            self._reporter_task.cancel()

    def _unreported_exits(self, view: PodView, facts: PodSyncInputs) -> set[str]:
        """Returns the names of containers in a crash loop that have exited since the last status."""
        if self._view is None:
            return set()
        reported_ids = {container.id for container in self._view.containers if container.state == "exited"}
        reported_ids.update(facts.replaced)
        names = set()
        for name in facts.crash_loops:
            attempt = view.latest_attempt(name)
            if attempt and attempt.state == "exited" and attempt.id not in reported_ids:
                names.add(name)
        return names

    def _compute_status(self, pod: Pod, view: PodView, facts: PodSyncInputs, *, is_final: bool = False) -> Document:
        node_ips = self._launcher.node_ips
        runtime_name = self._runtime_name()
        facts = replace(facts, reported_phase=self._newest.get("phase", ""))
        status = pod_status(pod, view, facts, node_ips=node_ips, runtime_name=runtime_name, is_final=is_final)
        if not (self._reporter and self._reporter.is_status_in_api(pod)):
            # The pod does not have the last status yet, from which `pod_status` takes the times of conditions.
            status = with_previous_transition_times(status, self._newest)
        self._newest = status
        return status


class BackOffEventEmitter:
    """Emits the back-off events of one pod by calling `event` with (type, reason, message, container)."""

    def __init__(self, event: Callable[[str, str, str, str], None]) -> None:
        self._event = event
        self._last_events: dict[str, float] = {}
        """Container name → restart count, or time of the failure, at the last event."""

    def emit_for_status(self, status: Document, failures: Mapping[str, StartFailure], pod: str) -> None:
        """Emits events for containers that now wait for a restart or an image. `pod` is the pod's name in messages."""
        for container in [*(status["initContainerStatuses"] or ()), *(status["containerStatuses"] or ())]:
            name = container["name"]
            restarts = container["restartCount"]
            reason = container["state"].get("waiting", {}).get("reason")
            if reason == "CrashLoopBackOff" and self._last_events.get(name) != restarts:
                self._last_events[name] = restarts
                self._event(WARNING, "BackOff", f"Back-off restarting failed container {name} in pod {pod}", name)
            elif reason == "ImagePullBackOff" and self._last_events.get(name) != failures[name].at_s:
                self._last_events[name] = failures[name].at_s
                self._event(NORMAL, "BackOff", f'Back-off pulling image "{failures[name].image}"', name)
                self._event(WARNING, "Failed", "Error: ImagePullBackOff", name)
