"""The examples of docs/store-programming.md run as they are printed."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

DOCS = Path(__file__).parents[3] / "docs"


@pytest.mark.slow
def test_examples_of_the_guide_run(minik8s_store, tmp_path):
    blocks = re.findall(r"^```python\n(.*?)^```", (DOCS / "store-programming.md").read_text(), re.MULTILINE | re.DOTALL)
    (tmp_path / "guide.py").write_text("\n".join(blocks))
    program = subprocess.run([sys.executable, "guide.py"], cwd=tmp_path, capture_output=True, text=True)
    assert (program.returncode, program.stdout) == (0, "mine\n"), program.stderr
    assert "Traceback" not in program.stderr
    (test,) = [block for block in blocks if block.startswith("def test_")]
    definitions = {}
    exec(test, definitions)
    definitions["test_a_watch_outlasts_a_frozen_leader"](minik8s_store)


def test_program_of_the_readme_has_at_most_25_lines():
    assert len((DOCS / "examples/watch_failover.py").read_text().splitlines()) <= 25
