"""The path of the driver's socket for a kubelet, and whether it is short enough."""

import os
from pathlib import Path

_PATH_BYTES_MAX = 107  # of a unix socket
_LONGEST = "kubelet-node-249"  # the longest kubelet directory of a cluster, which may get more nodes


def driver_socket_path(kubelet: Path) -> Path:
    """Returns the path of the socket for the kubelet with this root directory."""
    return kubelet / "plugins_registry/disks.sock"


def socket_path_error(directory: Path) -> str:
    """Returns why the driver cannot listen for a cluster in this directory; "" if it can."""
    excess_bytes = len(os.fsencode(driver_socket_path(directory / _LONGEST))) - _PATH_BYTES_MAX
    return f"{directory} is {excess_bytes} bytes too long for the path of a Unix socket" if excess_bytes > 0 else ""
