"""The pause process of a pod with shareProcessNamespace in the engine `process`: process 1 of the shared PID namespace.

It sleeps, and ignores SIGCHLD, so that the kernel reaps orphaned processes. It survives a restart of the runtime
server. The file `pause` in the sandbox's directory identifies it.
"""

import contextlib
import os
import shutil
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from minik8s.node.runtime.engines.container_processes import MARK
from minik8s.node.runtime.engines.process_records import ProcessIdentity, read_process_identity, write_process_identity
from minik8s.node.runtime.engines.shim import TOOLS
from minik8s.node.runtime.errors import operation_failed

# The process is `sleep`, by the name `pause` if that works, so that `pgrep sleep` in the pod does not find it. A
# program for many commands, as in uutils and BusyBox, refuses that name, each by other rules. So the very file is tried
# in its very place. A trap cannot replace the option of env, as dash does not let SIGCHLD be ignored.
# It does not redirect to /dev/null, which a shell may not open in the /dev of a rootless pause container.
CHOOSE_COMMAND = """\
ignoring='env --ignore-signal=CHLD'
$ignoring true || { ignoring=; trap '' CHLD; }
$ignoring "$pause" 0 || pause=sleep
"""
"""Shell commands that take a path of `sleep` in $pause. After them, `$ignoring "$pause" infinity` is the command."""

# This runs outside of the pod's PID namespace, so that the pod's first program is process 2.
_CHOOSE_SCRIPT = f"""\
pause=$1
shift
{{ {CHOOSE_COMMAND}}} >/dev/null 2>&1
trap - CHLD
exec "$@" $ignoring "$pause"
"""

# It prints its /proc/PID/stat, which identifies it, and then becomes the command.
_PAUSE_SCRIPT = """\
trap '' CHLD
read -r stat </proc/self/stat
echo "$stat"
exec "$@" infinity </dev/null >/dev/null 2>&1
"""


def start(home: Path, enter: Sequence[str], drop: Sequence[str]) -> None:
    """Starts the process. Blocks. Raises CriCallError, OSError.

    `enter` is the command prefix that creates its namespaces, and `drop` the one that removes its capabilities.
    """
    # In its own session, and not as a child of this process, as another server may be running when it ends.
    setsid = shutil.which("setsid", path=TOOLS) or "setsid"
    link = home / "bin/pause"
    link.parent.mkdir(exist_ok=True)
    link.symlink_to(find_sleep())
    choose = ["/bin/sh", "-c", _CHOOSE_SCRIPT, "pause", str(link)]
    argv = [setsid, "--fork", *choose, *enter, "--fork", "/bin/sh", "-c", _PAUSE_SCRIPT, "pause", *drop]
    env = {"PATH": TOOLS, MARK: str(home)}  # `down` finds it by the mark if its runtime was killed.

    with subprocess.Popen(
        argv, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=env, cwd="/"
    ) as process:
        assert process.stdout and process.stderr
        if not (stat := process.stdout.readline()):
            reason = process.stderr.read().decode(errors="replace").strip()
            raise operation_failed(f"cannot create a PID namespace for the pod: {reason}")
    write_process_identity(home / "pause", stat)


def find_sleep() -> str:
    """Returns the path of the machine's program `sleep`. Raises CriCallError."""
    if path := shutil.which("sleep", path=TOOLS):
        return path
    raise operation_failed("sleep not found on the host; a pod cannot share its processes without it")


def was_started(home: Path) -> bool:
    """Returns whether the pod's containers share a PID namespace. Those of earlier releases did not."""
    return (home / "pause").exists()


def find_process(home: Path) -> ProcessIdentity | None:
    """Returns the pause process if it is running."""
    process = read_process_identity(home / "pause")
    return process if process and process.is_alive() else None


def stop(home: Path) -> None:
    """Kills the pause process, and with it all processes of the namespace. Can be called twice."""
    if process := find_process(home):
        with contextlib.suppress(ProcessLookupError):
            os.kill(process.pid, signal.SIGKILL)
    (home / "pause").unlink(missing_ok=True)
