"""The phases after which a pod never runs again. Pure."""

from minik8s.api.core_v1 import Pod
from minik8s.api.documents import FINAL_PHASES


def has_ended(pod: Pod) -> bool:
    """Whether a pod has succeeded or failed."""
    return pod.status is not None and pod.status.phase in FINAL_PHASES


def is_done_with_volumes(pod: Pod) -> bool:
    """Whether a pod has finished, or is being deleted and has no running container."""
    if has_ended(pod):
        return True
    if not pod.metadata.deletionTimestamp:
        return False
    status = pod.status
    if status is None:
        return True
    groups = (status.initContainerStatuses, status.containerStatuses, status.ephemeralContainerStatuses)
    return not any(container.state and container.state.running for group in groups for container in group or ())
