"""Limits the pods of a rootless cluster with the cgroup that systemd has delegated to the user (cgroup version 2).

`systemd-run --user --scope -p Delegate=yes minik8s up …` runs in such a cgroup. The kernel only limits the children of
a cgroup that contains no processes itself. So all its processes move into the child `own` first.
"""

import os
from collections.abc import Callable
from pathlib import Path

ROOT = Path("/sys/fs/cgroup")
_OWN = "own"  # the child cgroup of the cluster's components


def delegated_cgroup() -> Path | None:
    """Returns the delegated cgroup of this process, ready for pods. If it returns None, pods have no limits."""
    try:
        if place := find_delegated_cgroup():
            prepare_cgroup_for_pods(place)
        return place
    except OSError:
        return None


def find_delegated_cgroup(
    root: Path = ROOT,
    *,
    membership: str | None = None,
    may_write: Callable[[Path], bool] = lambda path: os.access(path, os.W_OK),
) -> Path | None:
    """Returns the cgroup of this process if it is delegated: writable, and without processes other than this one and
    its parent.

    `membership` replaces the text of /proc/self/cgroup.
    """
    text = Path("/proc/self/cgroup").read_text() if membership is None else membership
    path = next((line.removeprefix("0::/") for line in text.splitlines() if line.startswith("0::/")), "")
    place = root / path
    if not path or not (root / "cgroup.controllers").exists():
        return None
    if not all(map(may_write, (place, place / "cgroup.procs", place / "cgroup.subtree_control"))):
        return None
    members = {int(pid) for pid in (place / "cgroup.procs").read_text().split()}
    return place if members <= {os.getpid(), os.getppid()} else None


def missing_cgroup_controllers(place: Path) -> list[str]:
    """Returns the resources (cpu, memory, pids) that cannot be limited in this cgroup. Raises OSError."""
    return sorted({"cpu", "memory", "pids"} - {*(place / "cgroup.controllers").read_text().split()})


def prepare_cgroup_for_pods(place: Path) -> None:
    """Moves the processes of the cgroup to a child, and enables all its controllers for the pods. Raises OSError."""
    own = place / _OWN
    own.mkdir(exist_ok=True)
    for pid in (place / "cgroup.procs").read_text().split():
        (own / "cgroup.procs").write_text(pid)
    for controller in (place / "cgroup.controllers").read_text().split():
        (place / "cgroup.subtree_control").write_text(f"+{controller}")
