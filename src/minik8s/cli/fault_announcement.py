"""Tells the user of `minik8s fault` that a fault has begun."""

import os
from contextlib import suppress

import click


def announce(line: str) -> None:
    """Prints a line to the standard error, unless that is the pipe or file that also gets the results.

    A script that reads both streams as one then gets one line for each fault.
    """
    with suppress(OSError):  # The reader may have waited only for the first line.
        if os.isatty(2) or not os.path.sameopenfile(1, 2):
            click.echo(line, err=True)
