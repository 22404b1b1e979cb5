"""Tells from the source of a project whether it uses minik8s, so that the plugin can act before any import.

All Python files count, whichever pytest would import. Where the source leaves a doubt, the answer is yes: a needless
isolation fails a test, but a missing one lets it change the user's cluster.
"""

import ast
import os
import re
import warnings
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path

_FIXTURES = {"minik8s", "minik8s_store"}
_FIXTURE_REQUESTS = ("usefixtures", "getfixturevalue")
_STARTERS = {"Cluster", "StoreCluster", "sweep"}  # the names of `minik8s.testing` that start a cluster or a store
_PROJECT_MARKS = {".git", "conda-meta", "pyproject.toml", "pyvenv.cfg"}
_INSTALLED_FOLDERS = (".", "node_modules", "site-packages", "__pycache__")  # the beginnings of their names
_OWN_PACKAGE = f"{Path(__file__).parents[1]}/"
_NAMESPACE_FIXTURE = re.compile(rb"""def namespace\(|name ?= ?["']namespace["']""")
_NAMESPACE_ARGUMENT = re.compile(rb"(def \w+|usefixtures|getfixturevalue)\([^)]*\bnamespace\b")
_FILES_MAX = 20_000
"""The root directory may be a whole home. Entries beyond this number are examined only when pytest collects them."""


def project_uses_minik8s(root: Path, file_patterns: Sequence[str], *, has_other_namespace: bool = False) -> bool:
    """Whether a file of the project uses minik8s. `file_patterns` are for the names of the files that have tests.

    `has_other_namespace` is true if another plugin has a fixture `namespace`.
    """
    sources: dict[Path, bytes] = {}
    for file in _python_files(root):
        sources[file] = _read_source(file)
        if _names_minik8s(sources[file]):
            return True
    if has_other_namespace or any(_defines_namespace(file, source) for file, source in sources.items()):
        return False
    return any(_requests_namespace(source) for file, source in sources.items() if any(map(file.match, file_patterns)))


def uses_minik8s(file: Path) -> bool:
    """Whether the code in a file asks for a fixture of ours, or starts a cluster or a store of ours by itself."""
    return _names_minik8s(_read_source(file))


def _names_minik8s(source: bytes) -> bool:
    if b"minik8s" not in source:
        return False
    nodes = _parse(source)
    return not nodes or _requests_fixture(nodes) or _names_starter(nodes)


def _read_source(file: Path) -> bytes:
    try:
        return file.read_bytes() if file.is_file() else b""
    except OSError:  # The import reports it.
        return b""


def _parse(source: bytes) -> list[ast.AST]:
    try:
        with warnings.catch_warnings(action="ignore"):  # The import shows them.
            return list(ast.walk(ast.parse(source)))
    except SyntaxError, ValueError, RecursionError:  # The import reports it.
        return []


def _python_files(root: Path) -> Iterator[Path]:
    """Without a configuration file, pytest's root is the current directory, which may be only a part of the project."""
    marked = (
        folder for folder in (root, *root.parents) if any(os.path.lexists(folder / mark) for mark in _PROJECT_MARKS)
    )
    for top in dict.fromkeys([root, next(marked, root)]):
        for entry in islice(_project_files(top), _FILES_MAX):
            if entry.name.endswith(".py") and not entry.path.startswith(_OWN_PACKAGE):
                yield Path(entry)


def _project_files(root: Path) -> Iterator[os.DirEntry[str]]:
    """Yield the folders and Python files below `root`, the nearest first, without other projects and environments."""
    folders = deque([str(root)])
    while folders:
        folder = folders.popleft()
        try:
            entries = list(os.scandir(folder))
        except OSError:
            continue
        if folder != str(root) and any(entry.name in _PROJECT_MARKS for entry in entries):
            continue
        for entry in entries:
            if entry.name.endswith(".py"):
                yield entry
            elif entry.is_dir(follow_symlinks=False) and not entry.name.startswith(_INSTALLED_FOLDERS):
                folders.append(entry.path)
                yield entry


def _requests_fixture(nodes: Sequence[ast.AST]) -> bool:
    requested = {node.arg for node in nodes if isinstance(node, ast.arg)} | _requested_by_name(nodes)
    return not _FIXTURES.isdisjoint(requested)


def _requested_by_name(nodes: Sequence[ast.AST]) -> set[str]:
    requested: set[str] = set()
    for node in nodes:
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in _FIXTURE_REQUESTS:
            requested.update(str(argument.value) for argument in node.args if isinstance(argument, ast.Constant))
    return requested


def _names_starter(nodes: Sequence[ast.AST]) -> bool:
    """A project that only records its calls to a store starts none, and may mean its own."""
    names = {text for node in nodes for _, text in ast.iter_fields(node) if isinstance(text, str)}
    has_package = names >= {"minik8s", "testing"} or any(name.startswith("minik8s.testing") for name in names)
    return has_package and not _STARTERS.isdisjoint(names)


def _defines_namespace(file: Path, source: bytes) -> bool:
    """Many projects have a fixture `namespace` of their own."""
    if file.name == "conftest.py" and b"namespace" in source and _supplies_namespace(_parse(source)):
        return True
    return b"fixture" in source and bool(_NAMESPACE_FIXTURE.search(source))


def _supplies_namespace(nodes: Sequence[ast.AST]) -> bool:
    """Whether an import or a parametrization has this name."""
    names = [node.asname or node.name for node in nodes if isinstance(node, ast.alias)]
    for node in nodes:
        if isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "parametrize":
            for argument in node.args[:1] or [keyword.value for keyword in node.keywords if keyword.arg == "argnames"]:
                names += ",".join(_texts_in(argument)).replace(" ", "").split(",")
    return "namespace" in names


def _requests_namespace(source: bytes) -> bool:
    """Whether a test or a fixture asks for `namespace`, and its file does not supply it."""
    nodes = _parse(source) if _NAMESPACE_ARGUMENT.search(source) else []
    functions = [node for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
    requested = _requested_by_name(nodes).union(*map(_fixture_arguments, functions))
    return "namespace" in requested and not _supplies_namespace(nodes)


def _fixture_arguments(function: ast.FunctionDef | ast.AsyncFunctionDef) -> list[str]:
    """Return the arguments that pytest may fill in."""
    is_fixture = any("fixture" in ast.unparse(decorator) for decorator in function.decorator_list)
    if not (is_fixture or function.name.startswith("test")):
        return []
    signature = function.args
    positional = signature.args[: len(signature.args) - len(signature.defaults)]
    keywords = [name for name, default in zip(signature.kwonlyargs, signature.kw_defaults, strict=True) if not default]
    return [argument.arg for argument in (*positional, *keywords)]


def _texts_in(node: ast.AST) -> list[str]:
    return [part.value for part in ast.walk(node) if isinstance(part, ast.Constant) and isinstance(part.value, str)]
