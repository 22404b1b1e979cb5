"""Looks into the places of a repository where projects usually keep something."""

import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from minik8s.api.documents import Document
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.manifest_rendering import render

_NO_INSTALLATION = re.compile(
    r"(^|/)(tests?|testdata|e2e|examples?|samples?|hack|bundle|bindata|assets|templates)(/|$)"
)


def matching_paths(root: Path, patterns: Iterable[str]) -> Iterator[Path]:
    """Yield the paths that some patterns match, in the order of the patterns, without those of dependencies."""
    for pattern in patterns:
        yield from (path for path in sorted(root.glob(pattern)) if {"vendor", "venv", ".venv"}.isdisjoint(path.parts))


def read_objects(path: Path) -> list[Document]:
    """Return the objects of a path; none if it cannot be rendered."""
    try:
        return render(path)
    except InstallError:
        return []


def is_for_installation(root: Path, file: Path) -> bool:
    """Whether a file lies outside of the folders for tests, examples and templates."""
    return not _NO_INSTALLATION.search(str(file.parent.relative_to(root)))
