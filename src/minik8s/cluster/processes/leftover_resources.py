"""Finds what a cluster's state does not list: processes, mounts and cgroups of containers, and supervisors.

Normally there is nothing to do, as a container runtime that is stopped also stops its containers.
"""

import contextlib
from pathlib import Path

from minik8s.cluster.processes import pod_cgroups
from minik8s.cluster.processes.process_identity import Process, find_process
from minik8s.cluster.processes.supervisor_pool import LOCK_FILE
from minik8s.kit.linux import kernel
from minik8s.node.disks import loop_devices

CGROUPS = Path("/sys/fs/cgroup")
_SUPERVISOR = b"minik8s.cluster.processes.supervisor"


def find_container_processes(directory: Path, node: str = "") -> list[Process]:
    """Return the processes of containers whose runtime has its state below `directory`; only those of `node`, if given.

    Containers of the engine `process` are recognized by their environment, those of `oci` by their cgroup, and the
    processes that wait for them by their arguments.
    """
    place = f"runtime-{node}/" if node else ""
    mark, names = f"\0MINIK8S_CONTAINER={directory}/{place}".encode(), _container_cgroup_names(directory, node or "*")
    waiting = f"\0{directory}/{place or 'runtime-'}".encode()
    processes = []
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            own = {line.rpartition("/")[2] for line in (path / "cgroup").read_text().splitlines()}
            is_waiting = waiting in (path / "cmdline").read_bytes()
            if own & names or is_waiting or mark in b"\0" + (path / "environ").read_bytes():
                processes.append(find_process(int(path.name)))
    return [process for process in processes if process]


def release_mounts_and_cgroups(directory: Path) -> None:
    """Release mounts and disks below `directory`, and delete the cgroups of its containers. Raises OSError."""
    kernel.unmount_below(directory)  # The directory itself may be a mount of the user, and stays.
    loop_devices.detach_all(directory)
    # Containers of kubelets without pod cgroups are directly below /minik8s.
    for name in _container_cgroup_names(directory):
        for cgroup in (*CGROUPS.glob(f"minik8s/{name}"), *CGROUPS.glob(f"*/minik8s/{name}")):
            with contextlib.suppress(OSError):
                cgroup.rmdir()
                cgroup.parent.rmdir()
    pod_cgroups.remove_cgroups(directory)


def _container_cgroup_names(directory: Path, node: str = "*") -> set[str]:
    """Return the names of containers and sandboxes, as used for cgroups."""
    return {path.name for kind in ("containers", "sandboxes") for path in directory.glob(f"runtime-{node}/{kind}/*")}


def find_supervisors(directory: Path) -> list[Process]:
    """Find the supervisors of a cluster without its state, which a full disk can prevent: by their open lock file."""
    place = directory.resolve()
    lock, supervisors = place / LOCK_FILE, []
    for entry in Path("/proc").glob("[0-9]*") if lock.exists() else ():
        with contextlib.suppress(OSError):  # It has ended, or belongs to another user.
            is_candidate = (entry / "cwd").readlink() == place and _SUPERVISOR in (entry / "cmdline").read_bytes()
            if is_candidate and any(file.resolve() == lock for file in (entry / "fd").iterdir()):
                supervisors.append(find_process(int(entry.name)))
    return [process for process in supervisors if process]
