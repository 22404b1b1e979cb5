"""The shim: a short shell script that starts a container's program and records its exit code.

It survives a restart of the runtime server. It needs 1.7 MB of memory and 4 ms to start; in Python it would need 15 MB.

    spawn ─▶ _SHIM ──exec──▶ _WATCH ──fork──▶ _CHILD ──exec──▶ the program

It uses these files in the container's private directory:

    out, err    FIFOs for the output. The shim keeps them open for reading and writing, so that output waits (64 KiB
                each) while no server reads it.
    done        FIFO to which the shim writes the exit code at the end, which works on a full disk, too. This blocks
                until a server has read `out` and `err` and opens it, so that the data in them is not lost.
    shim, pid   the shim's and the program's process (process_records.py)
    exit        the program's exit code, 128+n for signal n
    fault       the error message of the tool that failed to start the program
    in          FIFO for the program's input, if it has any. A subshell keeps it open until a line is written to
                `eof`. With a terminal, terminal.py reads it, and `size`.

The container's program is not affected by the shell: `setsid` gives it its own session, exact_environment.py its
variables (a shell would drop those with unusual names and add PWD), and it only gets the file descriptors 0, 1 and 2.
"""

import contextlib
import os
import shlex
import shutil
import sys
from pathlib import Path
from typing import IO, Any

from minik8s.kit.linux import system_calls
from minik8s.kit.linux.search_paths import followed_by_own_path
from minik8s.kit.process.python_command import LIBRARY_PATH
from minik8s.node.runtime.engines import exact_environment, terminal
from minik8s.node.runtime.engines.exec_command import ExecSpec
from minik8s.node.runtime.engines.process_records import boot_id
from minik8s.node.runtime.errors import operation_failed

TOOLS = followed_by_own_path("/usr/sbin:/usr/bin:/sbin:/bin")

# The scripts use these file descriptors beside 0 to 2, and 7 and 8 for terminal.py, and 9 for the directory.
_STARTED_FD = 3  # An empty line tells the server that the program starts, and a word that it will not.
# 4 keeps the program's stderr, while the shell's own messages, such as "Killed", are dropped.
_TERMINAL_FD = 5  # the master side
_TERMINAL_OUTPUT_FD = 6  # the FIFO `out`

_FileAction = tuple[Any, ...]  # as `spawn_in_new_session` takes them

# Starts the helper for the terminal or the input. All three scripts get the same arguments:
# the container's directory, the working directory, the program and its arguments.
_SHIM = """\
dir=$1
read -r stat </proc/self/stat
echo "$stat boot=$BOOT_ID" >"$dir/shim"
exec 4>&2 2>/dev/null
if [ -p "$dir/size" ]; then
    LD_LIBRARY_PATH=$LIBRARY_PATH "$PYTHON" -IS "$TERMINAL" <&5 >&6 3>&- 4>&- 5>&- 6>&- &
    exec 5>&- 6>&- 7>&- 8>&-
    export set_terminal=-c
elif [ -p "$dir/eof" ]; then
    { exec 0<>"$dir/eof" 5<>"$dir/in" >&2 3>&- 4>&-; read -r _; } &
fi
exec 9<"$dir"
exec /bin/sh -c "$WATCH" minik8s-shim "$@" 2>"$dir/fault"
"""

# Waits for the program, and records its end.
# When the machine shuts down, all processes get SIGTERM, and those of a login also SIGHUP. The shim then ends after its
# program, whose container would otherwise count as ended, and does not wait for a server.
_WATCH = """\
cd /proc/self/fd/9 || exit
exec 2>/dev/null 9<&-
trap is_stopping=1 TERM HUP
(exec 2>fault; cd / && exec "$SETSID" $set_terminal /bin/sh -c "$CHILD" container "$@")
code=$?
trap '' PIPE
echo "$code" >exit
echo ended >&3
trap - TERM HUP
[ "$is_stopping" ] || echo "$code" >done
"""

# Records its own process, and becomes the program.
_CHILD = """\
dir=$1 cwd=$2
shift 2
[ -p "$dir/eof" ] && exec <"$dir/in"
read -r stat </proc/self/stat
echo "$stat boot=$BOOT_ID" >"$dir/pid"
cd -- "$cwd" || exit 126
exec 2>&4 4>&-
echo >&3 || exit
eval "exec 3>&- $UNPACK" '"$@"'
"""


def spawn(home: Path, task: ExecSpec, started_fd: int, *, has_terminal: bool) -> int:
    """Starts a shim in a new session and returns its PID. An empty line on `started_fd` reports the program's start.

    Raises CriCallError or OSError.
    """
    argv = ["/bin/sh", "-c", _SHIM, "minik8s-shim", str(home), str(task.cwd), *task.argv]
    environment = _shim_environment(task)
    # This action comes first, as the following ones may overwrite the number of `started_fd`.
    file_actions: list[_FileAction] = [(os.POSIX_SPAWN_DUP2, started_fd, _STARTED_FD)]

    with contextlib.ExitStack() as cleanup:
        if has_terminal:
            master, slave = os.openpty()
            cleanup.callback(os.close, master)
            cleanup.callback(os.close, slave)
            file_actions += _terminal_file_actions(home, master, slave)
        else:
            file_actions += _pipe_file_actions(home)
        return system_calls.spawn_in_new_session(argv, environment, file_actions, setsid=environment["SETSID"])


def make_pipes(home: Path, *, has_stdin: bool, has_terminal: bool) -> None:
    """Creates the FIFOs of a container in its directory `home`. Raises OSError."""
    names = ["out", "err", "done"]
    if has_terminal:
        names += ["in", "size"]
    elif has_stdin:
        names += ["in", "eof"]
    for name in names:
        os.mkfifo(home / name, 0o600)


def open_reader(home: Path, name: str) -> IO[bytes]:
    """Opens the FIFO `name` for reading, even if it has no writer. Raises OSError."""
    return open(home / name, "rb", buffering=0, opener=_open_nonblocking)


def open_writer(home: Path, name: str) -> IO[bytes]:
    """Opens the FIFO `name` for writing. Raises OSError if it has no reader or does not exist."""
    return open(home / name, "wb", buffering=0, opener=_open_nonblocking)


def write_control_fifo(home: Path, name: str, what: bytes) -> None:
    """Writes to `eof` or `size`. Does nothing if the FIFO has no reader."""
    with contextlib.suppress(OSError), open_writer(home, name) as pipe:
        pipe.write(what)


def _shim_environment(task: ExecSpec) -> dict[str, str]:
    """Returns the variables of the scripts, and those that carry the program's own. Raises CriCallError."""
    unpacking_prefix = exact_environment.unpacking_prefix(_find_tool("env"), len(task.env))
    return {
        "PATH": TOOLS,
        "SETSID": _find_tool("setsid"),
        "PYTHON": sys.executable,
        "LIBRARY_PATH": LIBRARY_PATH,
        "TERMINAL": terminal.__file__,
        "BOOT_ID": boot_id(),
        "WATCH": _WATCH,
        "CHILD": _CHILD,
        "UNPACK": shlex.join(unpacking_prefix),
        **exact_environment.carrier_variables(task.env),
    }


def _find_tool(name: str) -> str:
    if path := shutil.which(name, path=TOOLS):
        return path
    raise operation_failed(f"{name} not found on the host; containers cannot start without it")


def _pipe_file_actions(home: Path) -> list[_FileAction]:
    return [_open_as(0, os.devnull, os.O_RDONLY), _open_as(1, home / "out"), _open_as(2, home / "err")]


def _terminal_file_actions(home: Path, master: int, slave: int) -> list[_FileAction]:
    # The shim is a session leader: without O_NOCTTY the terminal would become the shim's instead of the program's.
    standard_streams = [_open_as(fd, os.ttyname(slave), os.O_RDWR | os.O_NOCTTY) for fd in (0, 1, 2)]
    return [
        (os.POSIX_SPAWN_DUP2, master, _TERMINAL_FD),
        *standard_streams,
        _open_as(_TERMINAL_OUTPUT_FD, home / "out"),
        _open_as(terminal.INPUTS, home / "in"),
        _open_as(terminal.SIZES, home / "size"),
    ]


def _open_as(fd: int, path: Path | str, flags: int = os.O_RDWR) -> _FileAction:
    """The default is for FIFOs: opening one for reading and writing does not block, and it never ends."""
    return (os.POSIX_SPAWN_OPEN, fd, str(path), flags, 0)


def _open_nonblocking(path: str, flags: int) -> int:
    flags &= ~(os.O_CREAT | os.O_TRUNC)  # A missing FIFO must not become a file.
    return os.open(path, flags | os.O_NONBLOCK | os.O_CLOEXEC)
