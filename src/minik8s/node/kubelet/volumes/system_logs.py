"""Composes a node's /var/log from its own or the machine's, and from its directories `pods` and `containers`.

These two need mount points. If the node has the machine's /var/log, root creates them there. Other users get a
directory of the node instead, which leads to each entry of the machine's, and in which log collectors can also save
their positions.
"""

import os
from contextlib import suppress
from pathlib import Path

from minik8s.node.kubelet.logs import log_links
from minik8s.node.kubelet.volumes.host_path_records import HostPathRecords
from minik8s.node.kubelet.volumes.node_files import NodeFiles

SYSTEM_LOGS = Path("/var/log")
_MACHINE = ".machine"


def system_logs_place(files: NodeFiles | None) -> Path:
    """Returns where `NodeFiles.locate` puts /var/log, unless a mount of the node replaces it."""
    return files.own_path(SYSTEM_LOGS) if files and not _has_logs_of_machine(files) else SYSTEM_LOGS


def compose_system_logs(files: NodeFiles, machine: Path = SYSTEM_LOGS) -> dict[str, Path]:
    """Returns what to mount, by its name in /var/log; "" is the directory itself.

    Blocking. Raises ContainerConfigError or OSError.
    """
    parts = {upstream.name: files.root / name for upstream, name in log_links.DIRECTORIES.items()}
    outer = machine
    if not _has_logs_of_machine(files):
        outer = files.create_directory(machine)
    elif not os.access(machine, os.W_OK):
        outer = files.create_directory(machine)
        if os.access(machine, os.R_OK | os.X_OK):
            parts = _lead_to_machine(outer, machine) | parts
            # Otherwise a mount point or link would stand in for an entry that vanishes.
            HostPathRecords(files.root).add("hidden", machine.iterdir())
    for name in parts:
        (outer / name).mkdir(exist_ok=True)
    return {"": outer} | parts


def _has_logs_of_machine(files: NodeFiles) -> bool:
    return files.isolation is None or files.isolation.machine_path(SYSTEM_LOGS) == SYSTEM_LOGS


def _lead_to_machine(outer: Path, machine: Path) -> dict[str, Path]:
    """Links the machine's files, and returns its directories. A mounted file would not follow a rotation."""
    directories = {_MACHINE: machine}
    (outer / _MACHINE).mkdir(exist_ok=True)
    for entry in machine.iterdir():
        if os.path.isdir(entry):  # noqa: PTH112 (Path's raises for a link that the user may not follow)
            directories[entry.name] = entry
            continue
        with suppress(FileExistsError):
            (outer / entry.name).symlink_to(Path(_MACHINE, entry.name))
            # Runtimes look for the mount point of a further volume before they mount anything.
            (outer / _MACHINE / entry.name).touch(exist_ok=False)
    for placeholder in (outer / _MACHINE).iterdir():
        link = outer / placeholder.name
        if link.is_symlink() and (link.name in directories or not os.path.lexists(machine / link.name)):
            link.unlink(missing_ok=True)
    return directories
