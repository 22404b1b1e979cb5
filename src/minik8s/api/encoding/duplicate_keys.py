"""Decoded objects that contain a key twice.

They are in a module with few imports, because kubectl also loads it through `yaml_body`.
"""

from collections.abc import Iterator
from typing import Any


class ObjectWithDuplicateKeys(dict):
    """An object whose document contained some keys twice; the last value counts. `names` are these keys."""

    names: tuple[str, ...] = ()
    lines: tuple[int, ...] = ()  # for YAML: the line in which each key is repeated


def find_duplicate_keys(node: Any, path: str = "") -> Iterator[tuple[str, ObjectWithDuplicateKeys]]:
    """Yields the objects of a document that contain a key twice, each with its path, which ends in a dot."""
    if isinstance(node, ObjectWithDuplicateKeys):
        yield path, node
    if isinstance(node, dict):
        for name, value in node.items():
            yield from find_duplicate_keys(value, f"{path}{name}.")
    elif isinstance(node, list):
        for index, value in enumerate(node):
            yield from find_duplicate_keys(value, f"{path.removesuffix('.')}[{index}].")
