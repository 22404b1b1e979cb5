"""Reads lists of bugs for `scripts/mutants`, and applies a bug to the text of the source.

A list is a TOML file with a table for each bug:

    checks = ["sim store", "tests/store"]   # parts of scripts/sim, or arguments of pytest; a bug may have its own

    [snapshot-not-synced]
    about = "A snapshot is renamed without a sync."
    quick = true                            # CI plants it
    beside = ["the store was restored"]     # the excuses of the cluster's rules that must not hide it
    file = "store/raft/snapshots.py"        # below src/minik8s
    old = "os.fsync(self._file)"            # must occur once; a short text survives more edits
    new = "pass"

Further edits of a bug are tables `[[NAME.also]]` with `file`, `old` and `new`. A file NAME.patch is a list of one bug.
"""

import re
import tomllib
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

KEPT = Path(__file__).resolve().parent
SOURCE = KEPT.parents[1] / "src" / "minik8s"


class Edit(NamedTuple):
    """Replaces a text in a file."""

    file: str
    old: str
    new: str


class Mutant(NamedTuple):
    """A bug, and the checks to try on it, in their order."""

    name: str
    edits: list[Edit]
    checks: list[str]
    is_quick: bool = False
    beside: Sequence[str] = ()

    def mutated_files(self, source: Path = SOURCE) -> dict[str, str]:
        """Return the new text of each file. Raises ValueError if the bug does not apply."""
        texts: dict[str, str] = {}
        try:
            for file, old, new in self.edits:
                text = texts.get(file) or (source / file).read_text()
                if text.count(old) != 1:
                    raise ValueError(f"{file} has {text.count(old)} places with {old!r}")
                texts[file] = text.replace(old, new)
            for file, text in texts.items():
                compile(text, file, "exec")
        except (OSError, SyntaxError) as error:
            raise ValueError(str(error)) from error
        return texts


def read_mutants(paths: Iterable[Path] = (KEPT,)) -> Iterator[Mutant]:
    """Read lists, and folders of lists."""
    for path in paths:
        if path.is_dir():
            yield from read_mutants(sorted([*path.glob("*.toml"), *path.glob("*.patch")]))
        elif path.suffix == ".patch":
            yield Mutant(path.stem, list(_edits_of_patch(path.read_text())), [])
        else:
            tables = tomllib.loads(path.read_text())
            checks = tables.pop("checks", [])
            for name, table in tables.items():
                edits = [Edit(edit["file"], edit["old"], edit["new"]) for edit in (table, *table.get("also", ()))]
                own_checks = table.get("checks", checks)
                yield Mutant(name, edits, own_checks, table.get("quick", False), table.get("beside", ()))


def _edits_of_patch(patch: str) -> Iterator[Edit]:
    for section in re.split(r"^--- .*\n\+\+\+ \S*?src/minik8s/", patch, flags=re.MULTILINE)[1:]:
        head, *hunks = re.split(r"^@@.*\n", section, flags=re.MULTILINE)
        for hunk in hunks:
            lines = [line or " " for line in hunk.splitlines()]
            old, new = ("".join(f"{line[1:]}\n" for line in lines if line[0] in marks) for marks in (" -", " +"))
            yield Edit(head.split()[0], old, new)
