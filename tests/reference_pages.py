"""Renders the pages of docs/reference: the help of every command, and what docs/python-api.md names."""

import ast
import inspect
import pkgutil
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import click

from minik8s.cli.main import main

DOCS = Path(__file__).parent.parent / "docs"
_GENERATED = "`scripts/gen-reference` writes this page from the source."


def commands() -> str:
    context = click.Context(main, info_name="minik8s", terminal_width=120, **main.context_settings)
    return "\n".join([f"# Commands\n{_GENERATED}\n", *_help(context)])


def _help(context: click.Context) -> Iterator[str]:
    command = context.command
    if context.info_name == "kubectl":
        yield "## minik8s kubectl\nIt has most commands and flags of kubectl. `minik8s kubectl --help` lists them.\n"
        return
    yield f"## {context.command_path}\n```\n{context.get_help()}\n```\n"
    for name in command.list_commands(context) if isinstance(command, click.Group) else ():
        if (child := command.get_command(context, name)) and not child.hidden:
            yield from _help(click.Context(child, parent=context, info_name=name, **child.context_settings))


def python_api() -> str:
    sections = [f"# Python API\n{_GENERATED} [python-api.md](../python-api.md) says what each name is for.\n"]
    for name in dict.fromkeys(re.findall(r"`(minik8s(?:\.\w+)+)`", (DOCS / "python-api.md").read_text())):
        target = pkgutil.resolve_name(name)
        if inspect.ismodule(target):
            sections.append(f"## {name}\n{inspect.getdoc(target)}\n")
        else:
            sections.append(f"## {name}\n```python\n{_declaration(target)}\n```\n")
    formatter = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(DOCS / "reference/python.md")]
    return subprocess.check_output(formatter, input="\n".join(sections), text=True)


def _declaration(target: object) -> str:
    """The signature and docstring of a function; for a class, also its public fields and methods."""
    node = _parse(target)
    if not isinstance(node, ast.ClassDef):
        return _without_body(node, "")
    members: dict[str, list[str]] = {}
    for owner in target.__mro__:
        if owner.__module__.startswith("minik8s."):
            own: dict[str, list[str]] = {}
            for member in _parse(owner).body:
                name = getattr(member, "name", "_")
                if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef) and (
                    name == "__init__" or name[0] != "_"
                ):
                    own.setdefault(name, []).append(_without_body(member, "    "))
            members |= {name: texts for name, texts in own.items() if name not in members}
    methods = (text for texts in members.values() for text in texts)
    fields = [f"    {ast.unparse(each)}" for each in node.body if isinstance(each, ast.AnnAssign)]
    public_fields = "\n".join(field for field in fields if not field.startswith("    _"))
    return "\n\n".join([f"class {node.name}:\n{_docstring(node, '    ')}", public_fields, *methods])


def _parse(target: object) -> ast.stmt:
    return ast.parse(inspect.getsource(target)).body[0]


def _without_body(function: ast.FunctionDef | ast.AsyncFunctionDef, indent: str) -> str:
    keyword = "async def" if isinstance(function, ast.AsyncFunctionDef) else "def"
    result = f" -> {ast.unparse(function.returns)}" if function.returns else ""
    lines = [f"@{ast.unparse(decorator)}" for decorator in function.decorator_list]
    lines.append(f"{keyword} {function.name}({ast.unparse(function.args)}){result}:")
    return "".join(f"{indent}{line}\n" for line in lines) + _docstring(function, indent + "    ")


def _docstring(node: ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef, indent: str) -> str:
    text = ast.get_docstring(node)
    lines = f'"""{text}"""'.splitlines() if text else ["..."]
    return "\n".join(f"{indent}{line}".rstrip() for line in lines)


PAGES = {"commands.md": commands, "python.md": python_api}

if __name__ == "__main__":
    for name, render in PAGES.items():
        Path(sys.argv[1], name).write_text(render())
