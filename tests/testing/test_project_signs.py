"""A project uses minik8s if any of its own test files starts a cluster or a store."""

from pathlib import Path

import pytest

from minik8s.testing.project_signs import project_uses_minik8s

WITH_FIXTURE = "def test_it(minik8s): pass"


@pytest.mark.parametrize(
    ("files", "is_used"),
    [
        ({"tests/e2e/test_a.py": WITH_FIXTURE}, True),
        ({"tests/conftest.py": "from minik8s.testing import Cluster as Local"}, True),
        ({"test_a.py": "import minik8s.testing\nminik8s.testing.StoreCluster()"}, True),
        ({"test_a.py": "from minik8s import testing\ntesting.sweep('operator')"}, True),
        ({"test_a.py": "from minik8s.testing import verified_calls"}, False),
        ({"test_a.py": "from cassandra.cluster import Cluster  # not minik8s.testing"}, False),
        ({"test_a.py": "def test_it(minik8s"}, False),
        ({"script.py": WITH_FIXTURE}, False),
        ({"build/test_a.py": WITH_FIXTURE}, False),
        ({"other/tests/test_a.py": WITH_FIXTURE, "other/pyproject.toml": ""}, False),
        ({"env/lib/test_a.py": WITH_FIXTURE, "env/pyvenv.cfg": ""}, False),
    ],
)
def test_only_the_test_files_of_the_project_itself_count(tmp_path: Path, files: dict[str, str], is_used: bool) -> None:
    for name, text in {"pyproject.toml": "", **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert project_uses_minik8s(tmp_path, ["conftest.py", "test_*.py"], ["build"]) == is_used
