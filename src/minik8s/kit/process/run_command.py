"""Runs a command to its end within an event loop, and returns its exit code and output."""

import asyncio
import contextlib
from asyncio.subprocess import DEVNULL, PIPE, STDOUT


async def run(*command: str, stdin: str = "") -> tuple[int, str]:
    """Returns the exit code and the output (stdout and stderr). Raises OSError if the program does not exist.

    If the call is cancelled, it kills the program.
    """
    # Without input there is no pipe, as it may break before it is closed.
    source = PIPE if stdin else DEVNULL
    process = await asyncio.create_subprocess_exec(*command, stdin=source, stdout=PIPE, stderr=STDOUT)
    try:
        output, _ = await process.communicate(stdin.encode() or None)
    except BaseException:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        raise
    return process.returncode or 0, output.decode(errors="replace")
