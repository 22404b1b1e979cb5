"""Tells from the source of a project's tests whether it uses minik8s, so that the plugin can act before any import."""

import ast
import os
import warnings
from collections import deque
from collections.abc import Iterator, Sequence
from fnmatch import fnmatch
from itertools import islice
from pathlib import Path

_FIXTURES = {"minik8s", "minik8s_store"}
_FIXTURE_REQUESTS = ("usefixtures", "getfixturevalue")
_STARTERS = {"Cluster", "StoreCluster", "sweep"}  # the names of `minik8s.testing` that start a cluster or a store
_PROJECT_MARKS = {".git", "conda-meta", "pyproject.toml", "pytest.ini", "pyvenv.cfg", "setup.py"}
_FILES_MAX = 20_000
"""The root directory may be a whole home. Files beyond this number are examined only when pytest collects them."""


def project_uses_minik8s(root: Path, file_patterns: Sequence[str], skipped_folders: Sequence[str]) -> bool:
    """Whether one of the files with these names uses minik8s, whichever of them are selected."""
    for file in islice(_project_files(root, skipped_folders), _FILES_MAX):
        is_test_file = file.name.endswith(".py") and any(map(Path(file).match, file_patterns))
        if is_test_file and uses_minik8s(Path(file)):
            return True
    return False


def uses_minik8s(file: Path) -> bool:
    """Whether the code in a file asks for a fixture of ours, or starts a cluster or a store of ours by itself."""
    try:
        source = file.read_bytes() if file.is_file() else b""
        with warnings.catch_warnings(action="ignore"):  # The import shows them.
            nodes = list(ast.walk(ast.parse(source))) if b"minik8s" in source else []
    except (OSError, SyntaxError, ValueError):  # The import reports it.
        return False
    return _requests_fixture(nodes) or _imports_starter(nodes)


def _project_files(root: Path, skipped_folders: Sequence[str]) -> Iterator[os.DirEntry[str]]:
    """Yield the entries below `root`, the nearest first, without those of other projects and of environments."""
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
            yield entry
            if entry.is_dir(follow_symlinks=False) and not any(fnmatch(entry.name, name) for name in skipped_folders):
                folders.append(entry.path)


def _requests_fixture(nodes: Sequence[ast.AST]) -> bool:
    """A file that defines a function with the name of a fixture has a fixture of its own."""
    requested = {node.arg for node in nodes if isinstance(node, ast.arg)}
    for node in nodes:
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr in _FIXTURE_REQUESTS:
            requested.update(str(argument.value) for argument in node.args if isinstance(argument, ast.Constant))
    functions = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
    return not _FIXTURES.isdisjoint(requested - functions)


def _imports_starter(nodes: Sequence[ast.AST]) -> bool:
    """A project that only records its calls to a store starts none, and may mean its own."""
    imported = {node.name for node in nodes if isinstance(node, ast.alias)}
    modules = {node.module or "" for node in nodes if isinstance(node, ast.ImportFrom)}
    attributes = {node.attr for node in nodes if isinstance(node, ast.Attribute)}
    has_package = any(name.startswith("minik8s.testing") for name in imported | modules) or (
        "minik8s" in modules and "testing" in imported
    )
    return has_package and not _STARTERS.isdisjoint(imported | attributes)
