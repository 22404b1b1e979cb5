"""Keeps the files of a running pod up to date: its tokens, ConfigMaps and Secrets, and the size of its volumes."""

from minik8s.api.core_v1 import Pod
from minik8s.kit.process.log import get_logger
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.lifecycle.launch_error import LaunchError
from minik8s.node.kubelet.lifecycle.plan import (
    PodLifecycleStage,
)
from minik8s.node.kubelet.pods.launcher import PodLauncher
from minik8s.node.kubelet.pods.tracked_pod import TrackedPod
from minik8s.node.kubelet.runtime.runtime_view import PodView

log = get_logger(__name__)


class VolumeRefresher:
    """Sets up the volumes of one pod again, once in each period. The pod's worker calls it."""

    def __init__(self, tracked: TrackedPod, launcher: PodLauncher, clock: Clock) -> None:
        self.due_at_s: float | None = None
        """The time of the next refresh; None if the pod needs none."""
        self._scheduled_at_s = 0.0
        self._tracked = tracked
        self._launcher = launcher
        self._clock = clock

    def start(self, pod: Pod, delay_s: float) -> None:
        """Schedules the first refresh, if any volume can change."""
        if any(not (volume.emptyDir or volume.hostPath or volume.image) for volume in pod.spec.volumes or ()):
            self._schedule(delay_s)

    async def refresh_if_due(self, stage: PodLifecycleStage, view: PodView) -> None:
        """Refreshes the volumes. After a failure the pod keeps its files until the next period."""
        # Tokens from before the clock was set back are not valid yet.
        if self.due_at_s is None or self._scheduled_at_s <= self._clock.now_s() < self.due_at_s:
            return
        self._schedule(self._launcher.refresh_s)
        pod = self._tracked.pod
        is_running = stage in (PodLifecycleStage.INITIALIZING, PodLifecycleStage.RUNNING)
        if pod is None or view.sandbox is None or not is_running:
            return
        with self._tracked.continuing_after_errors("refresh the volumes"):
            try:
                await self._launcher.set_up_volumes(pod, view.sandbox.ips, is_refresh=True)
            except LaunchError as error:
                log.warning("volumes not refreshed", pod=self._tracked.key, error=error.message)

    def _schedule(self, delay_s: float) -> None:
        self._scheduled_at_s = self._clock.now_s()
        self.due_at_s = self._scheduled_at_s + delay_s
