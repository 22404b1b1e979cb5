"""Follows a page of docs/tutorials as a reader does.

A block marked `shell` is run. The block marked `text` after it is its output. A block marked `diff` is an edit of the
file that its first line names. Other blocks are left to the reader.
"""

import os
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.e2e.harness import ROOT

FOLDER = ROOT / "docs/tutorials"
_BLOCK = re.compile(r"^```(shell|diff)\n(.*?)^```\n(?:```text\n(.*?)^```\n)?", re.MULTILINE | re.DOTALL)
_VARYING_WORDS = re.compile(r"\bweb-\w+(-\w+)?|\d+(\.\d+)?|(?<=disturbance)s|(?<=\brun)s")  # also some plurals
_FURTHER_LOOKS = 4
_COMMAND = re.compile(r"\b(?:minik8s kubectl|kubectl|minik8s) ([a-z]+(?: status)?)")
_READING = {"get", "describe", "logs", "exec", "wait", "rollout status", "status", "why", "history", "verify", "env"}
_CHANGES_FILES = re.compile(r"\./|\b(mv|rm|mkdir|python3?|kill)\b")


def follow(
    name: str,
    home: Path,
    *,
    shortcuts: Mapping[str, str] = {},
    unchecked: tuple[str, ...] = (),
    prefix: Sequence[str] = (),
) -> Path:
    """Do all steps in an empty home directory, and return the directory in which they end.

    `shortcuts` replace parts of commands. Lines of output that contain a text of `unchecked` need not appear.
    `prefix` is a command that starts each shell.
    """
    (home / "bin").mkdir()
    (home / "bin/kubectl").write_text('#!/bin/sh\nexec minik8s kubectl "$@"\n')
    (home / "bin/kubectl").chmod(0o755)
    directory = home
    for language, block, shown in _BLOCK.findall((FOLDER / f"{name}.md").read_text()):
        if language == "diff":
            _edit(directory, block)
            continue
        for long, short in shortcuts.items():
            block = block.replace(long, short)
        expected = [line for line in shown.splitlines() if not any(text in line for text in unchecked)]
        outputs, ended_in = run(block, directory, home, prefix)
        # A reader looks again if a cluster has not reacted yet, but changes nothing twice.
        looks = reading_lines(block)
        for _ in range(_FURTHER_LOOKS if looks else 0):
            if not missing_lines(expected, outputs.replace(str(home), "/home/you")):
                break
            outputs += "\n" + run(looks, ended_in, home, prefix)[0]
        missing = missing_lines(expected, outputs.replace(str(home), "/home/you"))
        assert not missing, f"{name}.md shows {missing}, but the output is:\n$ {block}{outputs}"
        directory = ended_in
    return directory


def reading_lines(block: str) -> str:
    """The lines of a block that look at a cluster, and change nothing."""

    def only_reads(line: str) -> bool:
        verbs = set(_COMMAND.findall(line))
        return verbs <= _READING and bool(verbs or "curl " in line) and not _CHANGES_FILES.search(line)

    return "".join(filter(only_reads, block.splitlines(keepends=True)))


def run(commands: str, directory: Path, home: Path, prefix: Sequence[str] = ()) -> tuple[str, Path]:
    """The output of commands, and the shell's directory after them. Exit codes do not count: a finding gives 1."""
    path = f"{home}/bin:{Path(sys.executable).parent}:{os.defpath}"
    done = subprocess.run(
        [*prefix, "bash", "-c", f"{commands}\necho; pwd"],
        cwd=directory,
        env={"HOME": str(home), "PATH": path},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        encoding="utf-8",
    )
    output, _, last_line = done.stdout.rstrip("\n").rpartition("\n")
    return output, Path(last_line)


def steps_of(page: Path) -> list[tuple[str, str, str]]:
    """The language, the text and the shown output of each block that a reader follows."""
    return _BLOCK.findall(page.read_text())


def missing_lines(expected: list[str], output: str) -> list[str]:
    """The expected lines that the output lacks, apart from numbers, names of pods, and the width of columns."""

    def shape(line: str) -> str:
        return " ".join(_VARYING_WORDS.sub("", line).split())

    printed = {"", "…", *map(shape, output.splitlines())}
    return [line for line in expected if shape(line) not in printed]


def _edit(directory: Path, diff: str) -> None:
    header, *lines = diff.splitlines(keepends=True)
    file = directory / header.removeprefix("--- ").strip()
    before, after = ("".join(line[1:] for line in lines if line[0] != mark) for mark in "+-")
    assert file.read_text().count(before) == 1, f"{file.name} does not have these lines once:\n{before}"
    file.write_text(file.read_text().replace(before, after))
