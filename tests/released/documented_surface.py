"""Lists the commands, flags, names and arguments that the manual shows. `scripts/release` saves them in `FILE`.

The lines are `command WORDS`, `flag WORDS FLAG`, `name MODULE.NAME` and `argument MODULE.NAME(ARGUMENT)`.
"""

import ast
import inspect
import pkgutil
import re
from collections.abc import Iterator
from pathlib import Path

import click

from minik8s.api.kind import Kind
from minik8s.cli.main import main
from tests.helpers.reference_pages import DOCS, listed_names, shown_members

FILE = Path(__file__).with_name("documented.txt")
_IMPORT = re.compile(r"^ *from (minik8s[\w.]*) import ([\w, ]+)$", re.MULTILINE)


def documented_lines() -> list[str]:
    return sorted({*_command_lines("minik8s", main), *_listed_lines(), *_imported_lines(), *_kind_lines()})


def _command_lines(words: str, command: click.Command) -> Iterator[str]:
    yield f"command {words}"
    for option in command.params:
        if isinstance(option, click.Option) and not option.hidden:
            yield from (f"flag {words} {flag}" for flag in (*option.opts, *option.secondary_opts))
    context = click.Context(command)
    for name in command.list_commands(context) if isinstance(command, click.Group) else ():
        yield from _command_lines(f"{words} {name}", command.get_command(context, name))


def _listed_lines() -> Iterator[str]:
    for name in listed_names():
        yield f"name {name}"
        target = pkgutil.resolve_name(name)
        if inspect.isclass(target):
            for method in shown_members(target):
                yield f"name {name}.{method.name}"
                yield from _argument_lines(f"{name}.{method.name}", method)
        elif inspect.isfunction(target):
            yield from _argument_lines(name, ast.parse(inspect.getsource(target)).body[0])


def _argument_lines(name: str, function: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[str]:
    arguments = (argument.arg for argument in (*function.args.args, *function.args.kwonlyargs))
    yield from (f"argument {name}({argument})" for argument in arguments if argument not in ("self", "cls"))


def _imported_lines() -> Iterator[str]:
    """The names that the manual's code blocks and examples import."""
    for file in (*DOCS.rglob("*.md"), *DOCS.rglob("*.py"), DOCS.parent / "README.md"):
        for module, names in _IMPORT.findall(file.read_text()) if "contributing" not in file.parts else ():
            yield from (f"name {module}.{name.split()[0]}" for name in names.split(","))


def _kind_lines() -> Iterator[str]:
    """The kinds of each API group, and their models."""
    for group in (DOCS.parent / "src/minik8s/api").glob("*_v[0-9]*.py"):
        module = f"minik8s.api.{group.stem}"
        members = vars(pkgutil.resolve_name(module))
        for name, kind in members.items():
            if isinstance(kind, Kind):
                yield from (f"name {module}.{shown}" for shown in (name, kind.model.__name__) if shown in members)


if __name__ == "__main__":
    FILE.write_text("".join(f"{line}\n" for line in documented_lines()))
