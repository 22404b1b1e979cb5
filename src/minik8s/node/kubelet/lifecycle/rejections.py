"""The reasons for which the kubelet itself fails a pod, whatever its containers do. Pure."""

import msgspec

from minik8s.api.core_v1 import Pod


class PodRejection(msgspec.Struct, frozen=True):
    """Why the kubelet fails a pod: the reason and message in the pod's status."""

    reason: str
    message: str
    is_disruption: bool = False  # adds the condition DisruptionTarget: the pod itself is not the cause
    disruption: str = ""  # the message of that condition, if it differs


DEADLINE_EXCEEDED = PodRejection("DeadlineExceeded", "Pod was active on the node longer than the specified deadline")


def active_deadline_s(pod: Pod, began_at_s: float) -> float | None:
    """Returns when the pod's activeDeadlineSeconds are over; None if it has none."""
    allowed_s = pod.spec.activeDeadlineSeconds
    return None if allowed_s is None else began_at_s + allowed_s
