"""The pause container of a pod with shareProcessNamespace: process 1 of the shared PID namespace.

It sleeps, and ignores SIGCHLD, so that the kernel reaps orphaned processes. It runs `sleep` of the host in a container
with only the host's programs and libraries, read-only, as other containers of the pod can access its root directory.
"""

import json
import shutil
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.kit.linux import kernel
from minik8s.kit.linux.search_paths import path_with_system_programs, unusual_system_directories
from minik8s.node.runtime.engines.oci.runc import Runc
from minik8s.node.runtime.engines.process_records import read_process_identity, write_process_identity
from minik8s.node.runtime.engines.shim import TOOLS
from minik8s.node.runtime.errors import failed_precondition, operation_failed

_PROGRAMS = ("/bin", "/lib", "/lib64", "/usr", "/nix")  # those that exist on the host
_UNPRIVILEGED_ID = 65535  # of the user and the group that run the process

# The process is `sleep`, by the name `pause` if that works, so that `pgrep sleep` in the pod does not find it. A
# program for many commands, as in uutils and BusyBox, refuses that name, each by other rules. So the very file is tried
# in its very place. A trap cannot replace the option of env, as dash does not let SIGCHLD be ignored.
# It does not redirect to /dev/null, which a shell may not open in the /dev of a rootless pause container.
_PAUSE_SCRIPT = """\
pause=/pause
ignoring='env --ignore-signal=CHLD'
$ignoring true || { ignoring=; trap '' CHLD; }
$ignoring "$pause" 0 || pause=sleep
exec $ignoring "$pause" infinity"""


def start(runc: Runc, container_id: str, home: Path, cgroup: str) -> None:
    """Starts the pause container in the directory `home`; without a cgroup if `cgroup` is "".

    Raises CriCallError, OSError.
    """
    (home / "rootfs").mkdir(parents=True)
    (home / "config.json").write_text(json.dumps(_render_spec(cgroup)))
    runc.run_detached(container_id, home)
    pid = (home / "init").read_text()  # runc has written it.
    write_process_identity(home / "pid", Path(f"/proc/{pid}/stat").read_bytes())


def _render_spec(cgroup: str) -> Document:
    linux: Document = {"namespaces": [{"type": kind} for kind in ("pid", "mount", "ipc", "network")]}
    if cgroup:
        linux["cgroupsPath"] = cgroup
    return {
        "ociVersion": "1.0.2",
        "process": {
            # A user without subordinate IDs has only the ID 0.
            "user": {kind: min(_UNPRIVILEGED_ID, kernel.mapped_id_count(kind) - 1) for kind in ("uid", "gid")},
            "capabilities": {kind: [] for kind in ("bounding", "effective", "permitted")},
            "args": ["/bin/sh", "-c", _PAUSE_SCRIPT],
            "env": [f"PATH={path_with_system_programs('/usr/bin:/bin')}"],
            "cwd": "/",
            "noNewPrivileges": True,
        },
        "root": {"path": "rootfs", "readonly": True},
        "mounts": _render_mounts(),
        "linux": linux,
    }


def _render_mounts() -> list[Document]:
    """Returns the mounts, with the program `sleep` at /pause."""
    mounts: list[Document] = [
        {"destination": "/proc", "type": "proc", "source": "proc", "options": ["nosuid", "noexec", "nodev"]},
        # crun requires /dev in every container.
        {"destination": "/dev", "type": "tmpfs", "source": "tmpfs", "options": ["nosuid", "noexec", "size=64k"]},
    ]
    sources = {path: path for path in (*_PROGRAMS, *unusual_system_directories()) if Path(path).is_dir()}
    sources["/pause"] = _find_sleep()
    options = ["rbind", "rprivate", "ro", "nosuid", "nodev"]
    for destination, source in sources.items():
        mounts.append({"destination": destination, "type": "bind", "source": source, "options": options})
    return mounts


def _find_sleep() -> str:
    """Returns the path of the machine's program `sleep`. Raises CriCallError."""
    if path := shutil.which("sleep", path=TOOLS):
        return path
    raise operation_failed("sleep not found on the host; a pod cannot share its processes without it")


def stop(runc: Runc, container_id: str, home: Path) -> None:
    """Ends the pause container, and with it all processes of the namespace. Raises CriCallError."""
    runc.delete(container_id)
    (home / "init").unlink(missing_ok=True)


def pid_namespace_path(home: Path) -> str:
    """Returns the path of the PID namespace. Raises CriCallError if the process has ended, as its PID may be reused."""
    if not is_running(home):
        raise failed_precondition("the first process of the pod's shared PID namespace has ended")
    return f"/proc/{(home / 'init').read_text()}/ns/pid"


def is_running(home: Path) -> bool:
    """Returns whether the process is running."""
    process = read_process_identity(home / "pid")
    return process is not None and process.is_alive()
