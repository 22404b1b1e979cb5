"""Mounts tmpfs for volumes that must not reach a disk: Secrets, other API data, and emptyDirs of medium Memory.

As upstream, their size is limited to the memory limit of the pod. They stay mounted while the kubelet restarts, and are
unmounted when the pod ends. All functions block.
"""

from pathlib import Path

from minik8s.api.core_v1 import Pod, Volume
from minik8s.api.syntax import quantity
from minik8s.kit.linux import kernel
from minik8s.node.kubelet.spec.resources import HostResources, pod_cgroup_resources


def needs_tmpfs(volume: Volume) -> bool:
    """Returns whether a volume belongs in memory."""
    return bool(volume.secret or volume.downwardAPI or volume.projected) or (
        volume.emptyDir is not None and volume.emptyDir.medium == "Memory"
    )


def size_limit_bytes(pod: Pod, volume: Volume, host: HostResources) -> int:
    """Returns the size limit of a volume: the least of its own, the pod's and the node's; 0 for the kernel's
    default.
    """
    own = quantity.integer_value(str((volume.emptyDir and volume.emptyDir.sizeLimit) or "0"))
    limits = (
        own,
        pod_cgroup_resources(pod).memory_limit_in_bytes,
        quantity.integer_value(host.capacity.get("memory", "0")),
    )
    return min(filter(None, limits), default=0)


def ensure_mounted(directory: Path, size_bytes: int) -> bool:
    """Mounts a tmpfs at a directory; returns False if it was mounted already. Raises OSError."""
    directory.mkdir(parents=True, exist_ok=True)
    if kernel.is_mounted(directory):
        return False
    kernel.mount("tmpfs", directory, "tmpfs", data=f"size={size_bytes}" if size_bytes else "")
    return True
