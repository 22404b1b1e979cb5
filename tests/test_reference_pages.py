"""The generated references are current."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.reference_pages import DOCS, PAGES


@pytest.mark.long
def test_generated_reference_docs_are_up_to_date(tmp_path: Path) -> None:
    # In a new process: a command keeps the help option of its first use, which may be that of another test.
    subprocess.run([sys.executable, "-m", "tests.reference_pages", tmp_path], cwd=DOCS.parent, check=True)
    outdated = [name for name in PAGES if (tmp_path / name).read_text() != (DOCS / "reference" / name).read_text()]
    assert outdated == [], "run scripts/gen-reference"
