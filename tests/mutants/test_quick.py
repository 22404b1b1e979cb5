"""The checks are not blind: they find the quick part of the kept bugs."""

import subprocess
import sys

import pytest

from tests.mutants.catalog import KEPT, read_mutants

pytestmark = pytest.mark.long


def plant(*arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, KEPT.parents[1] / "scripts" / "mutants", *arguments]
    return subprocess.run(command, capture_output=True, text=True)


@pytest.mark.parametrize("mutant", [bug for bug in read_mutants() if bug.is_quick], ids=lambda mutant: mutant.name)
def test_first_check_of_a_bug_finds_it(mutant):
    done = plant(mutant.name, f"--check={mutant.checks[0]}")
    assert done.returncode == 0, done.stdout + done.stderr


def test_harmless_change_survives(tmp_path):
    (tmp_path / "own.toml").write_text(
        '[same]\nfile = "store/member.py"\nold = "class Member("\nnew = "class  Member("'
    )
    done = plant(f"--list={tmp_path}", "--check=sim store --seeds=1")
    assert (done.returncode, done.stdout.split()[:2]) == (1, ["same", "SURVIVED"])
