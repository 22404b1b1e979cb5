"""Ends the back-off of a container whose image has come onto the node without its pull, as by `minik8s image load`.

As upstream, the back-off delays pulls, and not the use of an image that is present. The pod's worker calls this.
"""

from minik8s.api.core_v1 import Container, Pod
from minik8s.kit.time.clock import Clock
from minik8s.node.kubelet.lifecycle.container_attempts import ContainerStartHistory
from minik8s.node.kubelet.lifecycle.plan import PULL_ERRORS
from minik8s.node.kubelet.pods.tracked_pod import TrackedPod
from minik8s.node.kubelet.runtime.cri import CriClient, CriError
from minik8s.node.kubelet.spec.pod_containers import all_containers

CHECK_INTERVAL_S = 10.0  # as upstream's delay after a failed sync of a pod
_MISSING_IMAGE_REASONS = (*PULL_ERRORS, "ErrImageNeverPull")


class ImageArrivalCheck:
    """Asks the runtime for the images that the containers of one pod wait for."""

    def __init__(self, tracked: TrackedPod, attempts: ContainerStartHistory, cri: CriClient, clock: Clock) -> None:
        self.due_at_s: float | None = None
        """The time of the next check; None if no container waits for an image."""
        self._tried_ids: dict[str, str] = {}  # by container name
        self._tracked = tracked
        self._attempts = attempts
        self._cri = cri
        self._clock = clock

    async def check_if_due(self) -> None:
        """Wakes the worker if an image has arrived.

        Each image ends the back-off once, because the pod may lack the credentials to use it.
        """
        awaited = self._awaited_images()
        if not awaited:
            self.due_at_s = None
            return
        now_s = self._clock.now_s()
        if self.due_at_s is None:  # The failed attempt has just looked for the image.
            self.due_at_s = now_s + CHECK_INTERVAL_S
        if now_s < self.due_at_s:
            return
        self.due_at_s = now_s + CHECK_INTERVAL_S

        for name, reference in awaited.items():
            try:
                image = await self._cri.image_status(reference)
            except CriError:
                continue  # The worker reports a runtime that fails, and the next check follows.
            if image.id and image.id != self._tried_ids.get(name):
                self._tried_ids[name] = image.id
                self._attempts.record_image_arrival(name)
                self._tracked.changed.set()

    def _awaited_images(self) -> dict[str, str]:
        """Returns the missing images that containers would take from the node, by the container's name."""
        pod = self._tracked.pod
        failures = self._attempts.failures
        missing = {
            name: failure.image for name, failure in failures.items() if failure.reason in _MISSING_IMAGE_REASONS
        }
        if pod is None or not missing:
            return {}
        awaited = {}
        for container in all_containers(pod):
            image = missing.get(container.name)
            if image and _pull_policy(pod, container, image) != "Always":
                awaited[container.name] = image
        return awaited


def _pull_policy(pod: Pod, container: Container, image: str) -> str | None:
    """Returns the policy for the image of a container, or for that of a volume."""
    if image == container.image:
        return container.imagePullPolicy
    sources = (volume.image for volume in pod.spec.volumes or ())
    return next((source.pullPolicy for source in sources if source and source.reference == image), None)
