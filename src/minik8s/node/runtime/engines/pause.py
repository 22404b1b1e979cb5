"""The pause process of a pod with shareProcessNamespace in the engine `process`: process 1 of the shared PID namespace.

It sleeps, and ignores SIGCHLD, so that the kernel reaps orphaned processes. It survives a restart of the runtime
server. The file `pause` in the sandbox's directory identifies it.
"""

import contextlib
import functools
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

_HOLD = """\
trap '' CHLD
read -r stat </proc/self/stat
echo "$stat"
exec "$@" infinity </dev/null >/dev/null 2>&1
"""


def start(home: Path, enter: Sequence[str], drop: Sequence[str]) -> None:
    """Starts the process in new namespaces (`enter`) without the capabilities that `drop` removes. Blocks.

    Raises CriCallError, OSError.
    """
    pipe = subprocess.PIPE
    # In its own session, and not as a child of this process, as another server may be running when it ends.
    line = [shutil.which("setsid", path=TOOLS) or "setsid", "--fork", *enter, "--fork", "/bin/sh", "-c", _HOLD, "pause"]
    program = "sleep"
    if sleep := renamable_sleep():
        (home / "bin").mkdir(exist_ok=True)
        (home / "bin/pause").symlink_to(sleep)
        program = str(home / "bin/pause")
    env = {"PATH": TOOLS, MARK: str(home)}  # `down` finds it by the mark if its runtime was killed.
    with subprocess.Popen(
        [*line, *drop, program], stdin=subprocess.DEVNULL, stdout=pipe, stderr=pipe, env=env, cwd="/"
    ) as process:
        assert process.stdout and process.stderr
        if not (stat := process.stdout.readline()):
            why = process.stderr.read().decode(errors="replace").strip()
            raise operation_failed(f"cannot create a PID namespace for the pod: {why}")
    write_process_identity(home / "pause", stat)


@functools.cache
def renamable_sleep() -> str:
    """Returns the path of `sleep` if it also works by the name `pause`, which `pgrep sleep` in a pod does not find.

    Returns "" if it is one program for many commands, as in BusyBox. Blocks.
    """
    sleep = shutil.which("sleep", path=TOOLS)
    if sleep and not subprocess.run(["pause", "0"], executable=sleep, capture_output=True, check=False).returncode:
        return sleep
    return ""


def was_started(home: Path) -> bool:
    """Returns whether the pod's containers share a PID namespace. Those of earlier releases did not."""
    return (home / "pause").exists()


def find_process(home: Path) -> ProcessIdentity | None:
    """Returns the pause process if it is running."""
    first = read_process_identity(home / "pause")
    return first if first and first.is_alive() else None


def stop(home: Path) -> None:
    """Kills the pause process, and with it all processes of the namespace. Can be called twice."""
    if first := find_process(home):
        with contextlib.suppress(ProcessLookupError):
            os.kill(first.pid, signal.SIGKILL)
    (home / "pause").unlink(missing_ok=True)
