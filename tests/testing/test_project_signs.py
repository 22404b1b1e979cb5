"""A project uses minik8s if any of its own files starts a cluster or a store."""

from pathlib import Path

import pytest

from minik8s.testing import project_signs
from minik8s.testing.project_signs import project_uses_minik8s

WITH_FIXTURE = "def test_it(minik8s): pass"
WITH_NAMESPACE = "def test_it(namespace): pass"
HELPER = "@pytest.fixture\ndef cluster(minik8s): pass"


@pytest.mark.parametrize(
    ("files", "is_used"),
    [
        ({"tests/e2e/test_a.py": WITH_FIXTURE}, True),
        ({"tests/conftest.py": "from minik8s.testing import Cluster as Local"}, True),
        ({"test_a.py": "import minik8s.testing\nminik8s.testing.StoreCluster()"}, True),
        ({"test_a.py": "from minik8s import testing\ntesting.sweep('operator')"}, True),
        ({"test_a.py": "from minik8s.testing import *\nCluster()"}, True),
        ({"test_a.py": "pytest.importorskip('minik8s.testing').Cluster()"}, True),
        ({"conftest.py": "@pytest.fixture(autouse=True)\ndef minik8s(minik8s): pass"}, True),
        ({"test_a.py": "from minik8s.testing import verified_calls"}, False),
        ({"test_a.py": "from cassandra.cluster import Cluster  # not minik8s.testing"}, False),
        ({"test_a.py": "def test_it(minik8s"}, True),
        ({"script.py": WITH_FIXTURE}, True),
        ({"tests/build/test_a.py": WITH_FIXTURE}, True),
        ({"e2e/test_a.py": WITH_FIXTURE, "e2e/setup.py": ""}, True),
        ({"e2e/test_a.py": WITH_FIXTURE, "e2e/pytest.ini": ""}, True),
        ({".cache/test_a.py": WITH_FIXTURE, "lib/site-packages/test_a.py": WITH_FIXTURE}, False),
        ({"other/tests/test_a.py": WITH_FIXTURE, "other/pyproject.toml": ""}, False),
        ({"env/lib/test_a.py": WITH_FIXTURE, "env/pyvenv.cfg": ""}, False),
        ({"conftest.py": "pytest_plugins = ['tests.shared']", "tests/shared.py": HELPER}, True),
        ({"conftest.py": "from shared import *", "shared/__init__.py": HELPER}, True),
        (
            {"t/test_a.py": "from . import base", "t/base.py": "from .shared import cluster", "t/shared.py": HELPER},
            True,
        ),
        ({"test_a.py": WITH_NAMESPACE}, True),
        ({"test_a.py": "class TestA:\n @pytest.mark.slow\n async def test_it(self, namespace): pass"}, True),
        ({"conftest.py": "@pytest.fixture\ndef web(namespace): pass"}, True),
        ({"test_a.py": WITH_NAMESPACE, "shared.py": "@pytest.fixture\ndef namespace(): pass"}, False),
        ({"test_a.py": WITH_NAMESPACE, "conftest.py": "@pytest.fixture(name='namespace')\ndef new(): pass"}, False),
        ({"test_a.py": WITH_NAMESPACE, "conftest.py": "pytest_plugins = ['of_a_library']"}, True),
        ({"test_a.py": WITH_NAMESPACE, "conftest.py": "from library import *"}, True),
        ({"test_a.py": WITH_NAMESPACE, "conftest.py": "from library import (\n pod,\n namespace)"}, False),
        ({"test_a.py": WITH_NAMESPACE, "conftest.py": "def pytest_generate_tests(metafunc): pass"}, True),
        ({"test_a.py": f"@pytest.mark.parametrize('pod,namespace', [])\n{WITH_NAMESPACE}"}, False),
        ({"test_a.py": f"@pytest.mark.parametrize(NAMES, [])\n{WITH_NAMESPACE}"}, True),
        ({"test_a.py": f"@pytest.mark.parametrize('pod', PODS)\n{WITH_NAMESPACE}"}, True),
        ({"test_a.py": f"@pytest.mark.parametrize('file', ['namespace.yaml'])\n{WITH_NAMESPACE}"}, True),
        ({"test_a.py": f"@pytest.mark.parametrize(('pod', 'namespace'), [])\n{WITH_NAMESPACE}"}, False),
        ({"test_a.py": f"@pytest.mark.parametrize(argvalues=[], argnames='namespace')\n{WITH_NAMESPACE}"}, False),
        ({"test_a.py": WITH_NAMESPACE, "conftest.py": "def hook(meta): meta.parametrize('namespace', [])"}, False),
        ({"test_a.py": "pytestmark = pytest.mark.usefixtures('namespace')"}, True),
        ({"test_a.py": "def test_it(*, namespace): pass"}, True),
        ({"test_a.py": "def test_it(*, namespace='shop'): pass"}, False),
        ({"test_a.py": f"from library import namespace\n{WITH_NAMESPACE}"}, False),
        ({"test_a.py": f"@mock.patch('shop.current')\n{WITH_NAMESPACE}"}, True),
        ({"test_a.py": "def create_pod(namespace): pass\ndef test_it(namespace='shop'): pass"}, False),
    ],
)
def test_only_the_files_of_the_project_itself_count(tmp_path: Path, files: dict[str, str], is_used: bool) -> None:
    for name, text in {"pyproject.toml": "", **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert project_uses_minik8s(tmp_path, ["conftest.py", "test_*.py"]) == is_used


@pytest.mark.parametrize(("mark", "is_used"), [("README.md", True), ("pytest.ini", True), ("pyproject.toml", False)])
def test_project_reaches_up_to_its_repository_if_pytest_starts_in_a_folder(
    tmp_path: Path, mark: str, is_used: bool
) -> None:
    for folder in (".git", "unit", "e2e"):
        (tmp_path / folder).mkdir()
    (tmp_path / "unit" / mark).touch()
    (tmp_path / "e2e/test_a.py").write_text(WITH_FIXTURE)
    assert project_uses_minik8s(tmp_path / "unit", ["test_*.py"]) == is_used


def test_data_files_do_not_use_up_the_search(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(project_signs, "_FILES_MAX", 5)
    for number in range(10):
        (tmp_path / f"{number}.csv").touch()
    (tmp_path / "e2e").mkdir()
    (tmp_path / "e2e/test_a.py").write_text(WITH_FIXTURE)
    assert project_uses_minik8s(tmp_path, ["test_*.py"])
