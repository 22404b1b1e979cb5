"""Keeps the connections of pods from using up the runtime's file descriptors.

Without them, it could not start or follow containers, and would take a process whose record it cannot open for ended.
"""

from minik8s.kit.process.descriptor_reserve import FROM_CLIENTS, DescriptorReserve

_RESERVE = DescriptorReserve(2 * FROM_CLIENTS)  # The kubelet, which is a client, is still served.


def require_spare_descriptors() -> None:
    """Raises ConnectionRefusedError if the runtime cannot afford to relay a further connection."""
    if not _RESERVE.admits():
        raise ConnectionRefusedError("the runtime has too many open files")
