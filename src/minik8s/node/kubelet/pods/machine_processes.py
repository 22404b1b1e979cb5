"""Finds the containers on a node with its own files that could write to the machine's files through its processes.

In kind, process 1 belongs to the node, and scripts enter it to set the node up. Here it is the machine's,
or the supervisor's. The kernel guards all ways into a process with one check: its links in /proc, its namespaces, and
tracing. Without CAP_SYS_PTRACE, that check fails for a process that has this capability or another user. Lists of
processes and their statistics need no such check.
"""

import os
from pathlib import Path

from minik8s.api.core_v1 import Pod
from minik8s.wire.cri.api_pb2 import ContainerConfig

WITHOUT_PTRACE = "minik8s.io/without-ptrace"  # an annotation, as CRI drops no capability of a privileged container
WARNING = (
    "Process 1 is not the node's, so entering it would change the machine's files. The container runs without "
    "CAP_SYS_PTRACE: it sees all processes, but nsenter -t 1 and /proc/1/root are denied, and so is tracing the "
    "processes of other users. To change the node's files, mount a hostPath"
)
_PROC = Path("/proc")


def can_enter(pod: Pod, config: ContainerConfig) -> bool:
    """Returns whether a container sees the machine's processes, and has the capability to enter them."""
    context = config.linux.security_context
    added = {name.upper().removeprefix("CAP_") for name in context.capabilities.add_capabilities}
    if not context.privileged and not added & {"SYS_PTRACE", "ALL"}:
        return False
    sources = [Path(os.path.normpath(mount.host_path)) for mount in config.mounts if mount.host_path]
    return bool(pod.spec.hostPID) or any(_shows_processes(source) for source in sources)


def _shows_processes(source: Path) -> bool:
    """Whether a mount has /proc or the directory of a process, and not just a part such as /proc/sys."""
    if _PROC.is_relative_to(source):
        return True
    return source.is_relative_to(_PROC) and source.relative_to(_PROC).parts[0].isdecimal()
