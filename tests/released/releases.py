"""The releases that `releases.toml` names, and their files from the repository's history."""

import subprocess
import tomllib
from dataclasses import dataclass
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Release:
    """A commit that users have got. Some of the early ones share a version."""

    version: str
    commit: str

    def __str__(self) -> str:
        return f"{self.version}-{self.commit[:8]}"

    def is_before(self, *version: int) -> bool:
        return tuple(map(int, self.version.split("."))) < version

    def unpack(self, folder: Path, *paths: str) -> None:
        """Writes these files or folders of the release into `folder`. Skips the test in a clone without history."""
        if not (ROOT / ".git").exists() or (ROOT / ".git/shallow").exists():
            pytest.skip("needs a clone with its history")
        archive = subprocess.check_output(["git", "-C", ROOT, "archive", self.commit, *paths])
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)


RELEASES = [Release(**each) for each in tomllib.loads((ROOT / "tests/released/releases.toml").read_text())["release"]]
"""Oldest first."""

RELEASE_OF_VERSION = {release.version: release for release in RELEASES}
