"""The path of the driver's socket for a kubelet."""

from pathlib import Path


def driver_socket_path(kubelet: Path) -> Path:
    """Returns the path of the socket for the kubelet with this root directory."""
    return kubelet / "plugins_registry/disks.sock"
