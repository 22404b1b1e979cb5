"""A command whose help lists its flags by topic."""

from collections.abc import Mapping, Sequence
from typing import Any

import click

_OTHERS = "Other options"


class CommandWithFlagGroups(click.Command):
    """A command with `groups`: headings, each with the names of its flags. Flags of no group are listed last."""

    def __init__(self, *args: Any, groups: Mapping[str, Sequence[str]], **settings: Any) -> None:
        super().__init__(*args, **settings)
        self.groups = groups

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        headings = {flag: heading for heading, flags in self.groups.items() for flag in flags}
        sections: dict[str, list[tuple[str, str]]] = {heading: [] for heading in (*self.groups, _OTHERS)}
        for parameter in self.get_params(ctx):
            if record := parameter.get_help_record(ctx):
                sections[headings.get(parameter.opts[0], _OTHERS)].append(record)
        for heading, records in sections.items():
            with formatter.section(heading):
                formatter.write_dl(records)
