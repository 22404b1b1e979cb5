"""Runs many kubectl command lines for another program, each in a fork of this process, which saves the start of Python.

Standard input is a socket. For each command line it receives one byte with six file descriptors: a file with the
request as JSON, the three standard streams, the working directory, and a socket to which the process ID and then the
exit code are written.
"""

import gc
import json
import os
import signal
import socket
import sys
import time
from contextlib import suppress
from typing import NoReturn

import msgspec

from minik8s.kubectl.connection.command_line import command_name_index
from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.connection.session import GLOBAL_FLAGS
from minik8s.kubectl.root import load_command, main

FILES = 6
_USUAL_COMMANDS = ("apply", "create", "delete", "get", "run", "wait")


class CommandLine(msgspec.Struct, frozen=True):
    """The arguments of a kubectl command, and its environment variables."""

    arguments: list[str]
    environment: dict[str, str]


def serve(control: socket.socket) -> None:
    """Runs command lines until the other program closes the socket."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # This process does not wait for its children.
    on_interrupt = signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the command and the calling program.
    for name in _USUAL_COMMANDS:
        load_command(name)
    while True:
        message, files, _, _ = socket.recv_fds(control, 1, FILES)
        if not message:
            return
        with os.fdopen(files[0], "rb") as file:
            request = CommandLine(**json.load(file))  # msgspec would refuse variables that are not UTF-8.
        if (place := command_name_index(GLOBAL_FLAGS, request.arguments)) is not None:
            with suppress(CommandError):
                load_command(request.arguments[place])  # once for all forks
        gc.freeze()  # The collector of a fork would copy all pages.
        if os.fork() == 0:
            signal.signal(signal.SIGINT, on_interrupt)
            control.close()
            _run_command_line(request, files[1:4], *files[4:])
        for each in files[1:]:
            os.close(each)


def _run_command_line(request: CommandLine, streams: list[int], place: int, pipe: int) -> NoReturn:
    os.write(pipe, str(os.getpid()).encode())
    code = 1
    try:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
        sys.stdin, sys.stdout, sys.stderr = (
            os.fdopen(number, mode, closefd=False) for number, mode in enumerate("rww")
        )
        os.environ.clear()
        os.environ.update(request.environment)
        time.tzset()
        os.fchdir(place)
        code = main(request.arguments)
    except SystemExit as error:
        code = error.code if isinstance(error.code, int) else int(error.code is not None)
    except BaseException:
        sys.excepthook(*sys.exc_info())
    finally:
        with suppress(OSError):
            sys.stdout.flush()
            sys.stderr.flush()
        with suppress(OSError):
            os.write(pipe, str(code).encode())
        os._exit(code)


if __name__ == "__main__":
    with socket.socket(fileno=os.dup(0)) as connection:
        serve(connection)
