"""Tells from the source of a test file whether it uses minik8s, so that the plugin can act before the import."""

import ast
import warnings
from pathlib import Path

_FIXTURES = ("minik8s", "minik8s_store")


def names_fixture(file: Path) -> bool:
    """Whether a function in the file has a fixture of ours as an argument, and the file does not define its own."""
    try:
        source = file.read_bytes()
        with warnings.catch_warnings(action="ignore"):  # The import shows them.
            nodes = list(ast.walk(ast.parse(source))) if b"minik8s" in source else []
    except (OSError, SyntaxError, ValueError):  # The import reports it.
        return False
    arguments = {node.arg for node in nodes if isinstance(node, ast.arg)}
    functions = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
    return any(fixture in arguments - functions for fixture in _FIXTURES)
