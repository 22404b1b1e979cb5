"""Decides which files of a directory stay out of an image, by the rules of Docker's `.dockerignore`.

The file of the directory itself applies, and those of the directories above it, up to the project. A file is left out
if any of them says so. A pattern that only matches the directory itself, or one above it, leaves nothing out, because
the user has named that directory.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from posixpath import normpath

import msgspec

from minik8s.node.runtime.errors import invalid_argument

_FILE_NAMES = (".dockerignore", ".containerignore")
_TOKEN = re.compile(r"\*\*/?|\[\^?(?:\\.|[^\]\\])+\]|\\.|.", re.DOTALL)
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}


class IgnorePattern(msgspec.Struct, frozen=True):
    """A line of an ignore file."""

    expression: re.Pattern[str]
    is_exception: bool  # The line begins with `!`.


class IgnoreFile(msgspec.Struct, frozen=True):
    """The patterns of one file, and the way from its directory to the one that is packed."""

    patterns: Sequence[IgnorePattern]
    way: tuple[str, ...] = ()

    def ignores(self, parts: Sequence[str]) -> bool:
        """Returns whether a path in the packed directory is left out. The last pattern that matches decides."""
        whole = (*self.way, *parts)
        prefixes = ["/".join(whole[: count + 1]) for count in range(len(whole))]
        for pattern in reversed(self.patterns):
            candidates = prefixes if pattern.is_exception else prefixes[len(self.way) :]
            if any(map(pattern.expression.fullmatch, candidates)):
                return not pattern.is_exception
        return False

    @property
    def has_exceptions(self) -> bool:
        """Whether a directory that is left out may contain files that are not."""
        return any(pattern.is_exception for pattern in self.patterns)


def read_ignore_files(directory: Path, project: Path | None) -> Iterator[IgnoreFile]:
    """Yields the files that apply within a directory. Raises CriCallError and OSError."""
    above = [parent for parent in directory.parents if project and parent.is_relative_to(project)]
    for place in (directory, *above):
        for name in _FILE_NAMES:
            if (place / name).exists():
                try:
                    patterns = parse_patterns((place / name).read_text("utf-8-sig", "surrogateescape"))
                except ValueError as error:
                    raise invalid_argument(f"{place / name}: {error}") from error
                yield IgnoreFile(patterns, directory.relative_to(place).parts)


def parse_patterns(text: str) -> list[IgnorePattern]:
    """Parses the text of an ignore file. Raises ValueError. Pure."""
    patterns = []
    for line in text.splitlines():
        if line.startswith("#") or not line.strip():
            continue
        glob = line.strip().removeprefix("!").strip()
        try:
            expression = re.compile("".join(map(_translate, _TOKEN.findall(normpath(glob).lstrip("/")))), re.DOTALL)
        except re.error as error:
            raise ValueError(f'"{line}" is not a valid pattern') from error
        patterns.append(IgnorePattern(expression, is_exception=line.strip().startswith("!")))
    return patterns


def _translate(token: str) -> str:
    """Returns the regular expression for a part of a pattern."""
    if token in _WILDCARDS:
        return _WILDCARDS[token]
    if token.startswith("[") or token == "\\":  # noqa: S105 (no password)
        return token  # A class has the same form in both. One that is not closed is an error in both.
    return re.escape(token[-1])
