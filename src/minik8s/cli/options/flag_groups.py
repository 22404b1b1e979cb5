"""A command whose help lists its flags by topic."""

from collections.abc import Mapping, Sequence
from typing import Any

import click

_OTHERS = "Other options"
_IS_SHORT = "minik8s.is_help_short"


class CommandWithFlagGroups(click.Command):
    """A command with `groups`: headings, each with the names of its flags. Flags of no group are listed last.

    With `summaries`, the help of `-h` is short: it has one line for each of these flags, and only names the others.
    """

    def __init__(
        self,
        *args: Any,
        groups: Mapping[str, Sequence[str]],
        summaries: Mapping[str, str] | None = None,
        **settings: Any,
    ) -> None:
        super().__init__(*args, **settings)
        self.groups = groups
        self.summaries = summaries or {}

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.meta[_IS_SHORT] = bool(self.summaries) and "-h" in args and "--help" not in args
        return super().parse_args(ctx, args)

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        headings = {flag: heading for heading, flags in self.groups.items() for flag in flags}
        if ctx.meta.get(_IS_SHORT):
            self._format_summaries(ctx, formatter, headings)
            return
        sections: dict[str, list[tuple[str, str]]] = {heading: [] for heading in (*self.groups, _OTHERS)}
        for parameter in self.get_params(ctx):
            if record := parameter.get_help_record(ctx):
                sections[headings.get(parameter.opts[0], _OTHERS)].append(record)
        for heading, records in sections.items():
            with formatter.section(heading):
                formatter.write_dl(records)

    def _format_summaries(
        self, ctx: click.Context, formatter: click.HelpFormatter, headings: Mapping[str, str]
    ) -> None:
        summarized = {usage.partition(" ")[0] for usage in self.summaries}
        others: dict[str, list[str]] = {heading: [] for heading in (*self.groups, _OTHERS)}
        for parameter in self.params:
            flag = parameter.opts[0]
            if isinstance(parameter, click.Option) and not parameter.hidden and flag not in summarized:
                others[headings.get(flag, _OTHERS)].append(flag)
        with formatter.section("Common options"):
            formatter.write_dl(list(self.summaries.items()))
        with formatter.section(f"Further options, which `{ctx.command_path} --help` explains"):
            for flags in filter(None, others.values()):
                formatter.write(f"{'':>{formatter.current_indent}}{' '.join(flags)}\n")
