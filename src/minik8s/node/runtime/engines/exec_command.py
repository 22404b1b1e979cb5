"""Runs additional commands in a container, for exec, exec probes and lifecycle hooks, with pipes or on a terminal.

The command has its own session. As with containerd, it continues when its client disconnects: its input ends, and
writing output fails with a broken pipe. On a terminal it gets SIGHUP, which ends shells.
"""

import asyncio
import fcntl
import os
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import IO, Any

import msgspec

from minik8s.kit.linux import system_calls
from minik8s.kit.linux.search_paths import followed_by_own_path
from minik8s.node.runtime.engines import terminal
from minik8s.node.runtime.engines.kill import kill_command, kill_group, parent_pid
from minik8s.node.runtime.engines.pipes import PipeReader, PipeWriter, wait_readable
from minik8s.node.runtime.errors import CriCallError, operation_failed

OUTPUT_BYTES_MAX = 16 * 1024 * 1024  # the limit of `run_to_completion` for stdout and for stderr; as containerd
_TIOCSPTLCK = 0x40045431  # The module `termios` lacks these two requests.
_TIOCGPTPEER = 0x5441


class ExecSpec(msgspec.Struct, frozen=True):
    """The process to start on the node for a container's command: the command itself, or a helper such as runc.

    The working directory and environment are those of this process. A helper sets those of the container.
    """

    argv: Sequence[str]  # begins with the absolute path of the program
    cwd: Path
    env: Mapping[str, str]
    pid_file: Path | None = None
    """If `argv` starts the command as a child process, as runc does: the file to which it writes the command's PID."""
    ptmx: Path | None = None
    """The file that creates terminals in the container. Programs find the name only of such a terminal."""


class CommandResult(msgspec.Struct, frozen=True):
    """The output and the exit code of a command that has ended."""

    stdout: bytes
    stderr: bytes
    exit_code: int


class RunningCommand:
    """A running command with its pipes or its terminal. The caller must call `close` and `wait`."""

    def __init__(
        self,
        task: ExecSpec,
        process: subprocess.Popen[bytes],
        stdin: IO[bytes] | None,
        stdout: IO[bytes],
        stderr: IO[bytes] | None,
    ) -> None:
        self.stdin = PipeWriter(stdin) if stdin else None
        self.stdout = PipeReader(stdout)
        self.stderr = PipeReader(stderr) if stderr else None
        """None on a terminal, which has a single output."""
        self.was_started = True
        """Valid after `wait`. If it is False, stderr contains the reason why the command could not be started."""
        self._spec = task
        self._process = process
        self._terminal = stdout
        self._pidfd = system_calls.pidfd_open(process.pid)
        self._is_killed = False

    async def wait_without_reaping(self) -> None:
        """Waits for the end of the command. Its PID is not reused until `wait`."""
        await wait_readable(self._pidfd)

    async def wait(self) -> int:
        """Waits for the end and returns the exit code; 128+n for signal n.

        Without this call the process remains a zombie.
        """
        if self._process.returncode is None:
            await self.wait_without_reaping()
            if self._is_killed:
                kill_group(self._process.pid)
            self._process.wait()
            os.close(self._pidfd)
            if self._spec.pid_file:
                self.was_started = self._spec.pid_file.exists()
                self._spec.pid_file.unlink(missing_ok=True)
        code = self._process.returncode  # -n if signal n has ended it
        return 128 - code if code < 0 else code

    def resize_terminal(self, size: bytes) -> None:
        """Sets the size of the terminal, in the format of `terminal.pack_window_size`."""
        with suppress(OSError, ValueError):  # the terminal is closed
            terminal.resize(self._terminal.fileno(), size)

    def kill(self) -> None:
        """Sends SIGKILL to the command's session. Do not call it after `wait`."""
        with suppress(OSError, ValueError):
            if self._spec.pid_file:
                pid = int(self._spec.pid_file.read_text())
                if parent_pid(pid) == self._process.pid:
                    os.kill(pid, signal.SIGKILL)
                    return  # Its parent process ends with it and reaps it.
        self._is_killed = True
        kill_command(self._process.pid)

    def close(self) -> None:
        """Closes the pipes or the terminal."""
        for pipe in (self.stdin, self.stdout, self.stderr):
            if pipe:
                pipe.close()


def start(task: ExecSpec, *, has_stdin: bool) -> RunningCommand:
    """Starts a command with pipes. Without `has_stdin`, its input is empty. Raises CriCallError."""
    stdin = subprocess.PIPE if has_stdin else subprocess.DEVNULL
    process = _spawn(task, stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True)
    assert process.stdout
    return RunningCommand(task, process, process.stdin, process.stdout, process.stderr)


def start_on_terminal(task: ExecSpec, size: bytes = b"") -> RunningCommand:
    """Starts a command on a new terminal, optionally with an initial size. Raises CriCallError."""
    setsid = shutil.which("setsid", path=followed_by_own_path("/usr/bin:/bin"))
    if setsid is None:
        raise operation_failed("setsid is not installed on the host; it is needed for terminals")
    master, slave = _open_terminal(task.ptmx)
    if size:
        terminal.resize(master, size)
    with os.fdopen(slave, "rb", 0):
        # Two files, so that closing the input does not close the terminal.
        output = os.fdopen(master, "rb", 0)
        stdin = os.fdopen(os.dup(master), "wb", 0)
        try:
            streams = dict.fromkeys(("stdin", "stdout", "stderr"), slave)
            process = _spawn(task, setsid, "--wait", "-c", **streams)
        except CriCallError:
            output.close()
            stdin.close()
            raise
    return RunningCommand(task, process, stdin, output, None)


async def run_to_completion(task: ExecSpec, timeout_s: float) -> CommandResult:
    """Runs a command to its end. `timeout_s` 0 means no timeout. Raises CriCallError.

    As with containerd, background processes of the command continue: some hooks start servers in this way.
    """
    command = start(task, has_stdin=False)
    assert command.stderr
    try:
        async with asyncio.timeout(timeout_s or None):
            stdout, stderr = await asyncio.gather(
                _read_output_up_to_limit(command.stdout), _read_output_up_to_limit(command.stderr)
            )
            await command.wait_without_reaping()
    except BaseException as error:
        command.kill()
        if isinstance(error, TimeoutError):
            message = f"the command timed out after {timeout_s:g} s"
            raise CriCallError("DEADLINE_EXCEEDED", message) from error
        raise
    finally:
        exit_code = await command.wait()
        command.close()
    if not command.was_started:
        raise operation_failed(f"failed to exec in container: {stderr.decode(errors='replace').strip()}")
    return CommandResult(stdout=stdout, stderr=stderr, exit_code=exit_code)


def _open_terminal(ptmx: Path | None) -> tuple[int, int]:
    """Returns master and slave. They are the machine's if `ptmx` does not work, as with a hostPath at /dev."""
    flags = os.O_RDWR | os.O_NOCTTY | os.O_CLOEXEC
    if ptmx:
        with suppress(OSError), ExitStack() as on_failure:
            master = os.open(ptmx, flags | os.O_NOFOLLOW)
            on_failure.callback(os.close, master)
            fcntl.ioctl(master, _TIOCSPTLCK, bytes(4))  # unlocks the slave
            slave = fcntl.ioctl(master, _TIOCGPTPEER, flags)
            on_failure.pop_all()
            return master, slave
    return os.openpty()


def _spawn(task: ExecSpec, *prefix: str, **popen_options: Any) -> subprocess.Popen[bytes]:
    # Not asyncio's subprocesses: uvloop runs Python code between fork and exec, which occasionally crashes if gRPC has
    # threads. subprocess.Popen runs none here, and returns after the program was loaded.
    try:
        return subprocess.Popen([*prefix, *task.argv], bufsize=0, cwd=task.cwd, env=task.env, **popen_options)
    except OSError as error:
        raise operation_failed(f'exec: "{task.argv[0]}": {error.strerror}') from error


async def _read_output_up_to_limit(source: PipeReader) -> bytes:
    """Reads all output, and drops what exceeds the limit, so that the command can end."""
    output = bytearray()
    while data := await source.read():
        output += data[: OUTPUT_BYTES_MAX - len(output)]
    return bytes(output)
