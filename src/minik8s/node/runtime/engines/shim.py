"""The shim: a short shell script that starts a container's program and records its exit code.

It survives a restart of the runtime server.

A shim needs 1.7 MB of memory and 4 ms to start; in Python it would need 15 MB. It uses these files in the container's
private directory:

    out, err    FIFOs for the output. The shim keeps them open for reading and writing, so that output waits (64 KiB
                each) while no server reads it.
    done        FIFO to which the shim writes the exit code at the end, which works on a full disk, too. This blocks
                until a server has read `out` and `err` and opens it, so that the data in them is not lost.
    shim, pid   the shim's and the program's process, each with its start time and boot ID, which detect reused PIDs
    exit        the program's exit code, 128+n for signal n
    fault       the error message of the tool that failed to start the program
    in          FIFO for the program's input, if it has any. A subshell keeps it open until a line is written to
                `eof`. With a terminal, terminal.py reads it, and `size`.

The container's program is not affected by the shell: `setsid` gives it its own session, exact_environment.py its
variables (a shell would drop those with unusual names and add PWD), and it only gets the file descriptors 0, 1 and 2.
In a PID namespace the program is process 1; the shim reads its PID on the host from /proc/self, as /proc is still the
host's.
"""

import contextlib
import functools
import os
import shlex
import shutil
import sys
from pathlib import Path
from typing import IO, Any

import msgspec

from minik8s.kit.linux import system_calls
from minik8s.node.runtime.engines import exact_environment, signal_guard, terminal
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.errors import operation_failed

TOOLS = "/usr/sbin:/usr/bin:/sbin:/bin"

# $1 is the container's directory; the other arguments are for CHILD. Messages of the shell itself ("Killed") are
# dropped. With a terminal, it is on the descriptors 0 to 2, and 5 to 8 are for terminal.py. The same process continues
# as WATCH in the namespaces; its next child is their first process.
_SHIM = """\
dir=$1
read -r stat </proc/self/stat
echo "$stat boot=$BOOT_ID" >"$dir/shim"
exec 4>&2 2>/dev/null
if [ -p "$dir/size" ]; then
    "$PYTHON" -IS "$TERMINAL" <&5 >&6 3>&- 4>&- 5>&- 6>&- &
    exec 5>&- 6>&- 7>&- 8>&-
    export set_terminal=-c
elif [ -p "$dir/eof" ]; then
    { exec 0<>"$dir/eof" 5<>"$dir/in" >&2 3>&- 4>&-; read -r _; } &
fi
eval "exec $ENTER" '/bin/sh -c "$WATCH" minik8s-shim "$@" 2>"$dir/fault"'
"""

# It cannot start another child: a PID namespace accepts no new processes after its first one has ended. The word on
# descriptor 3 tells a server that still waits for the start that there will be none.
# When the machine shuts down, all processes get SIGTERM, and those of a login also SIGHUP. The shim then ends after its
# program, whose container would otherwise count as ended, and does not wait for a server.
_WATCH = """dir=$1
exec 2>/dev/null
trap is_stopping=1 TERM HUP
"$SETSID" $set_terminal /bin/sh -c "$CHILD" container "$@" 2>"$dir/fault"
code=$?
trap '' PIPE
echo "$code" >"$dir/exit"
echo ended >&3
trap - TERM HUP
[ "$is_stopping" ] || echo "$code" >"$dir/done"
"""

# Arguments: the container's directory, the working directory, the program and its arguments. An empty line on
# descriptor 3 reports that the program starts now.
_CHILD = """\
dir=$1 cwd=$2
shift 2
[ -p "$dir/eof" ] && exec <"$dir/in"
read -r stat </proc/self/stat
echo "$stat boot=$BOOT_ID" >"$dir/pid"
eval "$ARRANGE"
cd -- "$cwd" || exit 126
exec 2>&4 4>&-
echo >&3 || exit
eval "exec 3>&- $UNPACK" '"$@"'
"""


class ProcessIdentity(msgspec.Struct, frozen=True):
    """A process, identified by PID and start time, so that a later process with the same PID is not mistaken for it."""

    pid: int
    start_ticks: int  # field 22 of /proc/PID/stat: clock ticks since boot

    def is_alive(self) -> bool:
        """Returns whether the process is running. Zombies do not count."""
        return read_process_identity(Path(f"/proc/{self.pid}/stat")) == self


def read_process_identity(path: Path) -> ProcessIdentity | None:
    """Reads a process from a file with a line of /proc/PID/stat, which "boot=ID" may follow.

    Returns None if the file does not exist, or if the process is a zombie or ran before the machine restarted.
    """
    try:
        text = path.read_text(errors="replace")
    except OSError:
        return None
    # The command name in parentheses may contain any bytes.
    head, _, tail = text.rpartition(")")
    fields = tail.split()
    if len(fields) < 20 or fields[0] in ("Z", "X"):
        return None
    if fields[-1].startswith("boot=") and fields[-1] != f"boot={_boot_id()}":
        return None
    return ProcessIdentity(int(head.split(" ", 1)[0]), int(fields[19]))


def write_process_identity(path: Path, stat: bytes) -> None:
    """Records the process with this line of /proc/PID/stat. Raises OSError."""
    path.write_bytes(stat + f"boot={_boot_id()}\n".encode())


@functools.cache
def _boot_id() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def make_pipes(home: Path, *, has_stdin: bool, has_terminal: bool) -> None:
    """Creates the FIFOs of a container in its directory `home`. Raises OSError."""
    inputs = ("in", "size") if has_terminal else ("in", "eof") if has_stdin else ()
    for name in ("out", "err", "done", *inputs):
        os.mkfifo(home / name, 0o600)


def open_reader(home: Path, name: str) -> IO[bytes]:
    """Opens the FIFO `name` for reading, even if it has no writer. Raises OSError."""
    return open(home / name, "rb", 0, opener=_open_nonblocking)


def open_writer(home: Path, name: str) -> IO[bytes]:
    """Opens the FIFO `name` for writing. Raises OSError if it has no reader or does not exist."""
    return open(home / name, "wb", 0, opener=_open_nonblocking)


def write_control_fifo(home: Path, name: str, what: bytes) -> None:
    """Writes to `eof` or `size`. Does nothing if the FIFO has no reader."""
    with contextlib.suppress(OSError), open_writer(home, name) as pipe:
        pipe.write(what)


def spawn(home: Path, task: ExecSpec, started_fd: int, *, has_terminal: bool) -> int:
    """Starts a shim in a new session and returns its PID. An empty line on `started_fd` reports the program's start.

    Raises CriCallError or OSError.
    """
    tools = {name.upper(): shutil.which(name, path=TOOLS) for name in ("setsid", "env")}
    if missing := [name.lower() for name, path in tools.items() if not path]:
        raise operation_failed(f"{', '.join(missing)} not found on the host; containers cannot start without it")
    own_environment = {name: path for name, path in tools.items() if path}
    own_environment |= {"PATH": TOOLS, "ENTER": shlex.join(task.enter), "ARRANGE": task.arrange}
    own_environment |= {"WATCH": _WATCH, "CHILD": _CHILD, "PYTHON": sys.executable, "TERMINAL": terminal.__file__}
    own_environment["BOOT_ID"] = _boot_id()
    own_environment["UNPACK"] = shlex.join(exact_environment.unpacking_prefix(own_environment["ENV"], len(task.env)))
    own_environment |= exact_environment.carrier_variables(task.env)
    master, slave = os.openpty() if has_terminal else (-1, -1)
    streams = _terminal_file_actions(home, master, slave) if has_terminal else _pipe_file_actions(home)

    def start() -> int:
        return system_calls.spawn_in_new_session(
            ["/bin/sh", "-c", _SHIM, "minik8s-shim", str(home), str(task.cwd), *task.argv],
            own_environment,
            # Duplicate the existing descriptor first, as its number may be overwritten by the following ones.
            [(os.POSIX_SPAWN_DUP2, started_fd, 3), *streams],
            setsid=own_environment["SETSID"],
        )

    try:
        return signal_guard.call_with_seccomp_filter(start) if task.is_guarded else start()
    finally:
        if has_terminal:
            os.close(master)
            os.close(slave)


def _pipe_file_actions(home: Path) -> list[tuple[Any, ...]]:
    return [
        (os.POSIX_SPAWN_OPEN, 0, "/dev/null", os.O_RDONLY, 0),
        (os.POSIX_SPAWN_OPEN, 1, str(home / "out"), os.O_RDWR, 0),
        (os.POSIX_SPAWN_OPEN, 2, str(home / "err"), os.O_RDWR, 0),
    ]


def _terminal_file_actions(home: Path, master: int, slave: int) -> list[tuple[Any, ...]]:
    # The shim is a session leader: without O_NOCTTY the terminal would become the shim's instead of the program's.
    place, flags = os.ttyname(slave), os.O_RDWR | os.O_NOCTTY
    pipes = {6: "out", terminal.INPUTS: "in", terminal.SIZES: "size"}
    return [
        (os.POSIX_SPAWN_DUP2, master, 5),
        *((os.POSIX_SPAWN_OPEN, fd, place, flags, 0) for fd in (0, 1, 2)),
        # Read-write, so that opening does not block, and a FIFO without writers does not end.
        *((os.POSIX_SPAWN_OPEN, fd, str(home / name), os.O_RDWR, 0) for fd, name in pipes.items()),
    ]


def _open_nonblocking(path: str, flags: int) -> int:
    return os.open(path, flags & ~(os.O_CREAT | os.O_TRUNC) | os.O_NONBLOCK | os.O_CLOEXEC)
