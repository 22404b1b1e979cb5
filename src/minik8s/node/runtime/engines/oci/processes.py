"""Lists and kills the processes of containers that have no cgroup, by their mount namespaces.

A container has the namespace of its first process, and those that its processes create, as `unshare -m` does.
"""

import os
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress

from minik8s.kit.linux.proc_files import read_mount_namespace
from minik8s.node.runtime.engines.kill import kill_processes, parent_pid


def kill(first: int) -> None:
    """Sends SIGKILL to all processes of the container."""
    with suppress(OSError):
        kill_processes(list_pids({"": first})[""])


def list_pids(first_pids: Mapping[str, int]) -> dict[str, Sequence[int]]:
    """Returns the processes of each container. It reads /proc once for all of them."""
    pids = _pids_by_mount_namespace() if first_pids else {}
    namespaces = {container: _mount_namespace(first_pid) for container, first_pid in first_pids.items()}
    for created, creator in _creators(pids, namespaces.values()).items():
        pids[creator] += pids[created]
    return {container: pids.get(namespace, ()) for container, namespace in namespaces.items()}


def _creators(pids: Mapping[str, Sequence[int]], containers: Iterable[str]) -> dict[str, str]:
    """Returns the further mount namespaces whose processes all descend from one of `containers`, each with that one.

    One such process is not enough: a container becomes the parent of the orphans of all that share its PID namespace.
    """
    namespace_of = {pid: namespace for namespace, members in pids.items() for pid in members}
    owners = {namespace: namespace for namespace in containers if namespace}
    origins = {
        namespace: {namespace_of.get(parent, "") for parent in _parents(members)} - {namespace}
        for namespace, members in pids.items()
        if namespace not in owners
    }
    while found := [namespace for namespace, sources in origins.items() if sources <= owners.keys()]:
        for namespace in found:
            candidates = {owners[source] for source in origins.pop(namespace)}
            if len(candidates) == 1:
                owners[namespace] = candidates.pop()
    return {namespace: owner for namespace, owner in owners.items() if namespace != owner}


def _parents(pids: Iterable[int]) -> set[int]:
    parents = set()
    for pid in pids:
        with suppress(OSError):  # It has ended.
            parents.add(parent_pid(pid))
    return parents


def _pids_by_mount_namespace() -> dict[str, list[int]]:
    """Leaves out our own namespace: one of our processes may have got the PID of a container that has ended."""
    own_namespace = _mount_namespace(os.getpid())
    pids: dict[str, list[int]] = {}
    for entry in os.scandir("/proc"):
        if not own_namespace or not entry.name.isdigit():
            continue
        namespace = _mount_namespace(int(entry.name))
        if namespace and namespace != own_namespace:
            pids.setdefault(namespace, []).append(int(entry.name))
    return pids


def _mount_namespace(pid: int) -> str:
    """Returns "" if the process has ended, or belongs to another user."""
    try:
        return read_mount_namespace(pid)
    except OSError:
        return ""
