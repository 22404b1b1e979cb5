"""The phases after which a pod never runs again. Pure."""

from minik8s.api.core_v1 import Pod
from minik8s.api.documents import FINAL_PHASES


def has_ended(pod: Pod) -> bool:
    """Whether a pod has succeeded or failed."""
    return pod.status is not None and pod.status.phase in FINAL_PHASES
