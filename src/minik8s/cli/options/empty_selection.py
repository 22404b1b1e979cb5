"""Refuses an empty --name or --data-dir in commands that destroy something.

An empty value comes from an unset variable in a script. It would select `default`, or the current directory.
"""

from pathlib import Path
from typing import Any

import click

_IS_EMPTY = "minik8s.is_data_dir_empty"


class DataDirectoryType(click.Path):
    """The type of --data-dir. It notes an empty value, which a Path cannot tell from "."."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if value == "" and ctx:
            ctx.meta[_IS_EMPTY] = True
        return super().convert(value, param, ctx)


DATA_DIRECTORY = DataDirectoryType(path_type=Path)


def refuse_empty_selection(name: str | None = None) -> None:
    """Raises UsageError if the cluster's name, or the --data-dir of the current command, is empty."""
    if name == "" or click.get_current_context().meta.get(_IS_EMPTY):
        flag = "--name" if name == "" else "--data-dir"
        raise click.UsageError(f"{flag} is empty, so nothing was changed: give it a value, or leave it out")
