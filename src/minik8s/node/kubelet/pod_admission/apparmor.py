"""Which pods a node rejects because the kernel of its machine has no AppArmor. Pure.

The profile RuntimeDefault is no reason: it is whatever the container runtime has, which may be none.
"""

from minik8s.api.core_v1 import Pod
from minik8s.node.kubelet.lifecycle.rejections import PodRejection
from minik8s.node.kubelet.spec.pod_containers import all_containers
from minik8s.node.kubelet.spec.security import apparmor_profile

KERNEL_SETTING = "/sys/module/apparmor/parameters/enabled"
"""This file contains `Y` if AppArmor is enabled."""


def apparmor_rejection(pod: Pod, *, is_enabled: bool) -> PodRejection | None:
    """Returns why the node rejects the pod; None if it needs no profile of the machine, or if there can be some."""
    profiles = (apparmor_profile(pod, container) for container in all_containers(pod))
    if is_enabled or not any(profile and profile.type == "Localhost" for profile in profiles):
        return None
    return PodRejection("AppArmor", "Cannot enforce AppArmor: AppArmor is not enabled on the host")
