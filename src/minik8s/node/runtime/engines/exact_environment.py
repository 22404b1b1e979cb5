"""Gives a program its exact environment at the end of a chain of shells and tools, without showing it to other users.

Every user of the machine can read command lines, and variables may contain Secrets. So each NAME=VALUE travels as the
value of a carrier variable with a plain name, which no shell drops and no tool obeys. The last tool unpacks them: `env
-S`, or this file as a program where env lacks that option. It may only import the standard library.
"""

import functools
import os
import signal
import subprocess
import sys
from collections.abc import Mapping

_CARRIER = "V"


def carrier_variables(variables: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables to add to the environment of the first process in the chain."""
    return {f"{_CARRIER}{number}": f"{name}={value}" for number, (name, value) in enumerate(variables.items())}


def unpacking_prefix(env_program: str, count: int) -> list[str]:
    """Returns a command prefix that runs a program with nothing but the variables in `count` carriers."""
    if not _can_split_strings(env_program):
        return [sys.executable, "-IS", __file__, str(count)]
    references = [f"${{{_CARRIER}{number}}}" for number in range(count)]
    # uutils 0.8, as in Ubuntu 26.04, takes the string only in the same argument as the option.
    return [env_program, " ".join(["-S-i", "--", *references])]


@functools.cache
def _can_split_strings(env_program: str) -> bool:
    """Returns whether env has the option -S, and becomes the program with SIGPIPE as it was.

    That of BusyBox, and those before coreutils 8.30, lack the option. Early versions of uutils start a child.
    """
    command = [env_program, "-S-i -- ${PAIR}", "/bin/sh", "-c", 'echo "$PPID $a"; kill -PIPE $$']
    done = subprocess.run(command, env={"PAIR": "a=b c"}, capture_output=True, check=False)
    return done.stdout == b"%d b c\n" % os.getpid() and done.returncode == -signal.SIGPIPE


if __name__ == "__main__":
    pairs = [os.environ[f"{_CARRIER}{number}"].partition("=") for number in range(int(sys.argv[1]))]
    for ignored_by_python in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(ignored_by_python, signal.SIG_DFL)
    try:
        os.execve(sys.argv[2], sys.argv[2:], {name: value for name, _, value in pairs})  # noqa: S606 (as env would)
    except OSError as error:
        sys.stderr.write(f'exec: "{sys.argv[2]}": {error.strerror}\n')
        sys.exit(127 if isinstance(error, FileNotFoundError) else 126)
