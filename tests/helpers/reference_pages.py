"""Renders the pages of docs/reference: the help of every command, and what docs/python-api.md names."""

import ast
import inspect
import pkgutil
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

import click

from minik8s.cli.main import _COMPONENTS, COMMANDS, GROUPS, main

DOCS = Path(__file__).parents[2] / "docs"
_GENERATED = "`scripts/gen-reference` writes this page from the source."
_FLAG = re.compile(r"^  (?:-\w, )?(--[\w-]+).*\n(?:   .*\n)*", re.MULTILINE)
_CREATED_BY_MINIK8S = ("Watch", "Lease", "Lock", "Leadership", "Reconciliation", "Writes", "Compacted")
_CALLED_BY_MINIK8S = ("Cluster.attach", "Informer.clear", "LeaderElection.lost_lease_error")
_EMPTY_GROUP = re.compile(r"^\n\S.*:\n(?! )", re.MULTILINE)


def commands() -> str:
    names = [name for name in COMMANDS if name not in GROUPS[_COMPONENTS]]
    head = f"# Commands\n{_GENERATED} [The components](components.md) have their own page.\n"
    return _page(head, [_root(), *_contexts(_root(), names)])


def components() -> str:
    head = f"# Components\n{_GENERATED} [The other commands](commands.md) start these for you.\n"
    return _page(head, _contexts(_root(), GROUPS[_COMPONENTS]))


def _root() -> click.Context:
    return click.Context(main, info_name="minik8s", terminal_width=120, **main.context_settings)


def _contexts(parent: click.Context, names: Iterable[str]) -> Iterator[click.Context]:
    """These commands of a group, each followed by its own commands."""
    for name in names:
        if (command := parent.command.get_command(parent, name)) and not command.hidden:
            context = click.Context(command, parent=parent, info_name=name, **command.context_settings)
            yield context
            if isinstance(command, click.Group) and name != "kubectl":
                yield from _contexts(context, command.list_commands(context))


def _page(head: str, contexts: Iterable[click.Context]) -> str:
    sections = [f"{head}A flag that several commands share is described at the first of them. All have `--help`.\n"]
    described: dict[str, str] = {}
    for context in contexts:
        if context.info_name == "kubectl":
            text = "It has most commands and flags of kubectl. `minik8s kubectl --help` lists them.\n"
        else:
            text = without_repeated_flags(context.command_path, context.get_help() + "\n", described)
        sections.append(f"## {context.command_path}\n{text}")
    return "\n".join(sections)


def without_repeated_flags(command: str, text: str, described: dict[str, str]) -> str:
    """A command's help, with links in place of repeated flags. `described` gets the first command of each flag."""
    shared: dict[str, list[str]] = {}
    for flag in _FLAG.finditer(text):
        first = described.setdefault("".join(flag[0].split()), command)
        if first != command:
            text = text.replace(flag[0], "")
            if flag[1] != "--help":
                shared.setdefault(first, []).append(f"`{flag[1]}`")
    lines = [f"```\n{_EMPTY_GROUP.sub('', text)}```\n"]
    for first, flags in shared.items():
        lines.append(f"- As in [{first}](#{first.replace(' ', '-')}): {', '.join(flags)}\n")
    return "".join(lines)


def listed_names() -> list[str]:
    return list(dict.fromkeys(re.findall(r"`(minik8s(?:\.\w+)+)`", (DOCS / "python-api.md").read_text())))


def shown_members(target: type) -> list[ast.FunctionDef | ast.AsyncFunctionDef]:
    """The methods of a class that users call."""
    members: dict[str, list[ast.FunctionDef | ast.AsyncFunctionDef]] = {}
    for owner in target.__mro__:
        if owner.__module__.startswith("minik8s."):
            own: dict[str, list[ast.FunctionDef | ast.AsyncFunctionDef]] = {}
            for member in _parse(owner).body:
                if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef) and _is_for_users(target, member.name):
                    own.setdefault(member.name, []).append(member)
            members |= {name: overloads for name, overloads in own.items() if name not in members}
    return [method for overloads in members.values() for method in overloads]


def _is_for_users(owner: type, method: str) -> bool:
    if method == "__init__":
        return owner.__name__.removeprefix("Async") not in _CREATED_BY_MINIK8S
    return not method.startswith("_") and f"{owner.__name__}.{method}" not in _CALLED_BY_MINIK8S


def python_api() -> str:
    sections = [f"# Python API\n{_GENERATED} [python-api.md](../python-api.md) says what each name is for.\n"]
    described: dict[tuple[str, str], str] = {}
    for name in listed_names():
        target = pkgutil.resolve_name(name)
        if inspect.ismodule(target):
            sections.append(f"## {name}\n{inspect.getdoc(target)}\n")
        else:
            sections.append(f"## {name}\n```python\n{_declaration(target, described)}\n```\n")
    formatter = [sys.executable, "-m", "ruff", "format", "--stdin-filename", str(DOCS / "reference/python.md")]
    return subprocess.check_output(formatter, input="\n".join(sections), text=True)


def _declaration(target: object, described: dict[tuple[str, str], str]) -> str:
    """The signature and docstring of a function; for a class, also its public fields and methods."""
    node = _parse(target)
    if not isinstance(node, ast.ClassDef):
        return _without_body(node, "")
    members = [_without_repeated_docstring(node.name, method, described) for method in shown_members(target)]
    methods = (_without_body(method, "    ") for method in members)
    fields = [f"    {ast.unparse(each)}" for each in node.body if isinstance(each, ast.AnnAssign)]
    public_fields = "\n".join(field for field in fields if not field.startswith("    _"))
    return "\n\n".join([f"class {node.name}:\n{_docstring(node, '    ')}", public_fields, *methods])


def _without_repeated_docstring(
    owner: str, method: ast.FunctionDef | ast.AsyncFunctionDef, described: dict[tuple[str, str], str]
) -> ast.FunctionDef | ast.AsyncFunctionDef:
    """The method, with a reference in place of a docstring that an earlier class in `described` has."""
    text = ast.get_docstring(method)
    if text and (first := described.setdefault((method.name, text), owner)) != owner:
        method.body[0] = ast.Expr(ast.Constant(f"As in `{first}`."))
    return method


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


PAGES = {"commands.md": commands, "components.md": components, "python.md": python_api}

if __name__ == "__main__":
    for name, render in PAGES.items():
        Path(sys.argv[1], name).write_text(render())
