"""Which tests of a release are run, on which source, and what their failures mean."""

from pathlib import Path

import pytest

from tests.released.old_tests import judge, run_tests, select_tests

RELEASE = {
    "pytest.ini": "[pytest]\naddopts = --disable-plugin-autoload",
    "docs/python-api.md": "`minik8s.shop.buy`",
    "src/minik8s/__init__.py": "",
    "src/minik8s/shop.py": "def buy(): return 1",
    "src/minik8s/cellar.py": "from minik8s.shop import buy\ndef count(): return 1",
    "tests/__init__.py": "",
    "tests/waiting.py": "from minik8s.cellar import count\ndef start(): count()",
    "tests/helper.py": "from minik8s.cellar import count\ndef peek(): count()",
    "tests/conftest.py": "from minik8s import cellar\ndef stock(): cellar.count()",
    "tests/shop/test_shop.py": """
from minik8s.cellar import buy, count
from tests.helper import peek
from tests.waiting import start

def test_public(): assert buy() == 1
def test_harness(): start()
def test_public_and_internal(): buy() + count()
def test_private_attribute(): buy._cache
def test_internal_helper(): peek()
def test_internal_fixture(stock): pass
""",
}
PUBLIC = ["tests/shop/test_shop.py::test_public", "tests/shop/test_shop.py::test_harness"]


def write_tree(folder: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def test_only_tests_of_the_public_surface_are_selected(tmp_path: Path) -> None:
    assert select_tests(write_tree(tmp_path, RELEASE), ["tests"]) == PUBLIC


@pytest.mark.parametrize(("path", "message"), [("tests/none", "has no tests/none"), ("docs", "no test in docs")])
def test_path_without_such_tests_is_refused(tmp_path: Path, path: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        select_tests(write_tree(tmp_path, RELEASE), [path])


@pytest.mark.long
def test_old_tests_run_on_the_new_source(tmp_path: Path) -> None:
    new = write_tree(tmp_path / "new", RELEASE | {"src/minik8s/shop.py": "def buy(): return 2"})
    assert run_tests(write_tree(tmp_path / "old", RELEASE), new, PUBLIC, []) == {
        PUBLIC[0]: "failed",
        PUBLIC[1]: "passed",
    }


def test_failure_is_a_break_unless_it_is_listed() -> None:
    outcomes = {"a.py::test[1]": "failed", "a.py::other": "passed"}
    reasons = {"a.py::test": "it was wrong"}
    summary = ["outdated: a.py::test[1]: it was wrong", "1 passed, 0 skipped, 1 outdated, 0 broken"]
    assert judge(outcomes, reasons) == (summary, False)
    assert judge(outcomes | {"b.py": "error"}, reasons)[1]
