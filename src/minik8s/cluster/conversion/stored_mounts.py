"""Decides which paths of the machine a stored cluster keeps as mounts. It only reads the machine's files."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from minik8s.cluster.conversion.used_paths import PathUse
from minik8s.cluster.directory.volume_inventory import HOST_PATHS
from minik8s.kit.linux.node_mounts import MachinePaths, NodeMount, is_always_on_machine, is_within
from minik8s.node.kubelet.logs import log_links
from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from minik8s.node.kubelet.volumes.plugin_paths import path_on_node

_TEMPORARY = Path("/tmp")  # noqa: S108


def stored_machine_paths(uses: Sequence[PathUse], directory: Path, home: Path, chosen: MachinePaths) -> MachinePaths:
    """Return what gives each use the files that it has had in the cluster in `directory`.

    What the user has `chosen` stays. `home` is the user's home directory.
    """
    is_written: dict[Path, bool] = {}
    is_withheld_written: dict[Path, bool] = {}
    of_nodes = set()
    for use in uses:
        path = use.path
        if _needs_no_mount(use, directory) or chosen.mount_around(path) or str(path) in chosen.own:
            if not os.access(path, os.F_OK) and _is_among_files_of_nodes(path, directory):
                of_nodes.add(path)
        elif not _was_on_machine(use, directory):
            of_nodes.add(path)
        elif _is_too_wide(path, home):
            is_withheld_written[path] = is_withheld_written.get(path, False) or use.is_written
        else:
            is_written[path] = is_written.get(path, False) or use.is_written

    mounts = [*chosen.mounts, *_mounts_for(is_written)]
    mounted = MachinePaths(mounts=mounts)
    own = {str(path) for path in of_nodes if path not in is_written and _would_be_lost(path, mounted, directory)}

    # The mounts that the user is advised to add must leave all other paths as they are.
    advised = _mounts_for(is_withheld_written)
    as_advised = MachinePaths(mounts=[*mounts, *advised], own=chosen.own)
    written_in_place = {use.path for use in uses if use.is_written and _needs_no_mount(use, directory)}
    own |= {str(path) for path in of_nodes | written_in_place if as_advised.mount_around(path) in advised}
    return MachinePaths(
        mounts=sorted(mounts, key=lambda mount: mount.node_path),
        own=sorted({*chosen.own, *own}),
        withheld=sorted(mount.node_path for mount in advised),
        only_read=sorted(mount.node_path for mount in advised if mount.is_read_only),
    )


def _mounts_for(is_written: Mapping[Path, bool]) -> list[NodeMount]:
    mounts = []
    for path, is_path_written in is_written.items():
        # A read-only mount would also bind the pods that write to it through a directory around it.
        is_writable = is_path_written or any(is_written.get(parent) for parent in path.parents)
        mounts.append(NodeMount(node_path=str(path), machine_path=str(path), is_read_only=not is_writable))
    return mounts


def _needs_no_mount(use: PathUse, directory: Path) -> bool:
    """Whether every node has a path at the place where it was."""
    is_for_drivers = not use.volume and path_on_node(str(use.path), directory) != use.path
    is_of_cluster = is_within(use.path, [directory, *log_links.DIRECTORIES])
    return is_for_drivers or is_of_cluster or is_always_on_machine(use.path)


def _was_on_machine(use: PathUse, directory: Path) -> bool:
    """Whether the machine has a path, or has had it on a disk that is missing now."""
    if os.access(use.path, os.F_OK):
        return True
    records = HostPathRecords(directory / "kubelet-node-0")
    if use.is_created_again or not records.has("machine", use.path):
        return False
    return not _is_among_files_of_nodes(use.path, directory)


def _is_too_wide(path: Path, home: Path) -> bool:
    """Whether a path is /tmp, the home or a directory around it, by its name or through a link."""
    real_path = Path(os.path.realpath(path))
    return real_path == _TEMPORARY.resolve() or home.is_relative_to(path) or home.resolve().is_relative_to(real_path)


def _would_be_lost(path: Path, paths: MachinePaths, directory: Path) -> bool:
    """Whether a mount would cover the files of nodes at a path, or keep them from creating it."""
    mount = paths.mount_around(path)
    if mount is None or mount.node_path == str(path):
        return False
    nearest = next(parent for parent in path.parents if os.access(parent, os.F_OK))
    return mount.is_read_only or not os.access(nearest, os.W_OK) or _is_among_files_of_nodes(path, directory)


def _is_among_files_of_nodes(path: Path, directory: Path) -> bool:
    folders = directory.glob(f"volumes/{HOST_PATHS}*")
    return any(os.path.lexists(f"{folder}{os.path.realpath(path)}") for folder in folders)
