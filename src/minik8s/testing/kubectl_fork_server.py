"""Runs kubectl for tests in forks of one helper process, so that a command does not have to import Python modules."""

import atexit
import json
import os
import signal
import socket
import subprocess
import threading
from contextlib import suppress

from minik8s.kit.linux import system_calls
from minik8s.kit.process.python_command import PYTHON


class _ForkServer:
    """The helper process that forks a process for each kubectl command. It ends with this process."""

    def __init__(self) -> None:
        self.asked, theirs = socket.socketpair()
        with theirs:
            self._process = subprocess.Popen([*PYTHON, "-m", "minik8s.kubectl.fork_server"], stdin=theirs.fileno())

    def stop(self) -> None:
        with suppress(OSError):  # The helper may have been killed.
            self.asked.shutdown(socket.SHUT_RDWR)  # Closing is not enough: forks of this process hold the socket, too.
        self.asked.close()
        self._process.wait()


_lock = threading.Lock()
_servers: list[_ForkServer] = []


def prepare() -> None:
    """Start the helper process, so that it has imported its modules when the first command comes."""
    with _lock:
        if not _servers:
            _servers.append(_ForkServer())


def run(arguments: list[str], stdin: str = "") -> "subprocess.CompletedProcess[str]":
    """Run a kubectl command line in the current directory and environment, and return its exit code and output."""
    request = {"arguments": arguments, "environment": dict(os.environ)}
    files = [system_calls.memfd_create(name) for name in ("request", "stdin", "stdout", "stderr")]
    files.append(os.open(".", os.O_PATH))
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    try:
        with theirs:
            for file, text in zip(files, (json.dumps(request).encode(), stdin.encode()), strict=False):
                os.write(file, text)
                os.lseek(file, 0, os.SEEK_SET)
            _send_to_server([*files, theirs.fileno()])
        code = _wait_for_exit_code(ours)
        outputs = [_read_output(file) for file in files[2:4]]
        return subprocess.CompletedProcess(["kubectl", *arguments], code, *outputs)
    finally:
        ours.close()
        for file in files:
            os.close(file)


@atexit.register
def dismiss() -> None:
    """End the helper process."""
    with _lock:
        while _servers:
            _servers.pop().stop()


def _send_to_server(files: list[int]) -> None:
    with _lock:
        if _servers:
            with suppress(OSError):  # The helper may have been killed.
                socket.send_fds(_servers[0].asked, [b"?"], files)
                return
            _servers.pop().stop()
        _servers.append(_ForkServer())
        socket.send_fds(_servers[0].asked, [b"?"], files)


def _wait_for_exit_code(connection: socket.socket) -> int:
    """Wait for the command at the other end of the socket, and return its exit code. Kill it on an exception."""
    if not (pid := connection.recv(32)):
        return -signal.SIGKILL
    try:
        return int(connection.recv(32) or -signal.SIGKILL)
    except BaseException:
        with suppress(ProcessLookupError):
            os.kill(int(pid), signal.SIGKILL)
        raise


def _read_output(file: int) -> str:
    os.lseek(file, 0, os.SEEK_SET)
    with os.fdopen(os.dup(file), encoding="utf-8", errors="replace") as text:
        return text.read()
