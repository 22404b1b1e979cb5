"""Matches the tolerations of pods against the taints of nodes."""

from minik8s.api.core_v1 import Taint, Toleration
from minik8s.api.resource_v1 import DeviceTaint, DeviceToleration


def tolerates(toleration: Toleration | DeviceToleration, taint: Taint | DeviceTaint) -> bool:
    """Whether a toleration matches a taint. As upstream's ToleratesTaint: empty fields match any value."""
    if toleration.effect and toleration.effect != taint.effect:
        return False
    if toleration.key and toleration.key != taint.key:
        return False
    if toleration.operator == "Exists":
        return True
    # An empty key matches all taints, and is only valid with Exists.
    return bool(toleration.key) and (toleration.value or "") == (taint.value or "")
