"""The cgroups in which a cluster's pods run: their names, and their removal with the cluster.

Several clusters and nodes share a machine, so each node has its own: `/minik8s/CLUSTER-DIGEST/NODE`.
"""

from contextlib import suppress
from hashlib import sha256
from pathlib import Path

HIERARCHIES = Path("/sys/fs/cgroup")

_TOP = "minik8s"  # The runtime gives it the cpu weight of the machine's cpus.
_DIGEST_LENGTH = 8


def cgroup_root(directory: Path, node: str) -> str:
    """Return the --cgroup-root of a node of the cluster in `directory`."""
    return f"/{_cluster_cgroup_path(directory)}/{node}"


def remove_cgroups(directory: Path, hierarchies: Path = HIERARCHIES) -> None:
    """Remove the empty cgroups of the cluster in `directory`."""
    for pattern in ("", "*/"):  # cgroups of version 2, and the controllers of version 1
        for cgroup in hierarchies.glob(pattern + _cluster_cgroup_path(directory)):
            inner = sorted(path for path in cgroup.rglob("*") if path.is_dir())
            for path in (*reversed(inner), cgroup, cgroup.parent):
                with suppress(OSError):
                    path.rmdir()


def _cluster_cgroup_path(directory: Path) -> str:
    return f"{_TOP}/{directory.name}-{sha256(str(directory).encode()).hexdigest()[:_DIGEST_LENGTH]}"
