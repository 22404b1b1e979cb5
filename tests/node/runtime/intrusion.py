"""What root in a pod tries on processes and files that are not its own. Harmless where it succeeds."""

from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

_PROCESSES = """\
for pid in {pids}; do
  test -e /proc/$pid && echo sees $pid
  kill -0 $pid && echo may signal $pid
  kill -CONT $pid && echo signals $pid
  touch /proc/$pid/root/tmp/minik8s-intruder && echo writes to files of $pid
done 2>/dev/null
"""
_MACHINE = """\
mknod /memory c 1 1 2>/dev/null && head -c 1 /memory >/dev/null 2>&1 && echo reads memory
mkdir -p /there
for what in proc sysfs devtmpfs; do mount -t $what there /there 2>/dev/null && echo mounts $what; done
"""


def script(pids: Iterable[int]) -> str:
    """For `sh`: it prints what succeeds, and then `done`."""
    return _PROCESSES.format(pids=" ".join(map(str, pids))) + _MACHINE + "echo done"


def processes_with(argument: str) -> list[int]:
    """This machine's, by a word of their command line."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            if argument.encode() in path.read_bytes().split(b"\0"):
                found.append(int(path.parent.name))
    return found
