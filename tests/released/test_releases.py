"""Each release is recorded whole, and the package describes itself without the repository."""

import re
import tomllib

from tests.released.releases import RELEASES, ROOT


def test_each_release_has_a_section_of_the_changelog() -> None:
    sections = re.findall(r"^## ([\d.]+) ", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert {release.version for release in RELEASES} <= set(sections)


def test_description_of_the_package_has_no_relative_link() -> None:
    """A package index shows it without the files of the repository."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    description = (ROOT / project["readme"]).read_text()
    assert re.findall(r"\]\((?!https://)[^)]*\)", description) == []
