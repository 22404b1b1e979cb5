"""An ordinary user measures the files of the subordinate IDs."""

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.kit.linux.file_trees import delete_tree_or_raise
from tests.e2e.harness import NOBODY, granting_ids, interpreter_of_anyone

pytestmark = [
    pytest.mark.long,
    pytest.mark.skipif(os.getuid() != 0, reason="needs root: becomes another user"),
    pytest.mark.skipif(not shutil.which("newuidmap"), reason="needs newuidmap (Debian: uidmap)"),
]

SUBORDINATE_ID = 301_000
MEASURE = """
import sys
from pathlib import Path
from minik8s.kit.linux.tree_usage import MeasuredTree
from minik8s.kit.rootless.usage_of_other_users import measure_trees_of_any_owner

usages = measure_trees_of_any_owner({name: [MeasuredTree(Path(name))] for name in sys.argv[1:]})
print(*(usage.inodes for usage in usages.values()))
"""


@pytest.fixture
def home() -> Iterator[Path]:
    path = Path(tempfile.mkdtemp(prefix="m8s-"))
    os.chown(path, NOBODY, NOBODY)
    yield path
    delete_tree_or_raise(path)


def test_files_in_closed_directories_count(home: Path) -> None:
    interpreter = interpreter_of_anyone()
    if interpreter is None:
        pytest.skip("no interpreter and packages here that another user can read")
    modes = {"open/db": 0o755, "private/db": 0o700, "listable/db": 0o744, "closed-root": 0o700}
    trees = [Path(name).parts[0] for name in modes]
    for tree, (name, mode) in zip(trees, modes.items(), strict=True):
        (home / tree / "db").mkdir(parents=True)
        (home / tree / "db/file").touch()
        os.chown(home / name, SUBORDINATE_ID, SUBORDINATE_ID)
        (home / name).chmod(mode)

    line, environment = interpreter
    argv = [*granting_ids(home), *line[:-1], MEASURE, *trees, "missing"]
    assert subprocess.check_output(argv, env=environment, cwd=home, text=True).split() == ["2", "2", "2", "2", "0"]
