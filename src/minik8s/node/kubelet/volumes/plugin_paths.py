"""Maps the directories in which drivers of devices expect the kubelet to those of this node. Pure.

Manifests of drivers mount directories below /var/lib/kubelet, but each node of a machine has a root directory of its
own. The directory `pods` is not mapped: CSI drivers get paths in it from the kubelet, and need them as they are.
"""

import os
from pathlib import Path

_UPSTREAM_ROOT = Path("/var/lib/kubelet")
_DIRECTORIES = ("plugins", "plugins_registry", "device-plugins")


def path_on_node(path: str, root: Path) -> Path:
    """Returns where a hostPath or the socket of a driver is for the kubelet with this root directory."""
    normal = Path(os.path.normpath(path))
    if not normal.is_relative_to(root) and any(normal.is_relative_to(_UPSTREAM_ROOT / name) for name in _DIRECTORIES):
        return root / normal.relative_to(_UPSTREAM_ROOT)
    return Path(path)
