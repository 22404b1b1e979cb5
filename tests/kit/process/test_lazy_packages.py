"""Packages that run late, in a process of their own: this one may have imported them."""

import subprocess
from pathlib import Path

from minik8s.kit.process.python_command import PYTHON

CODE = """
import sys
sys.path.insert(0, sys.argv[1])
from minik8s.kit.process import lazy_packages

lazy_packages.defer_package_init("heavy")
lazy_packages.defer_package_init("nonesuch")
from heavy.below import VALUE
print(VALUE)
from heavy import something
import heavy
print(something, heavy.below.VALUE, type(heavy).__name__)
"""


def test_package_is_imported_on_first_attribute_access(tmp_path: Path) -> None:
    (tmp_path / "heavy").mkdir()
    (tmp_path / "heavy/__init__.py").write_text("print('runs')\nsomething = 1\n")
    (tmp_path / "heavy/below.py").write_text("VALUE = 'below'\n")
    said = subprocess.check_output([*PYTHON, "-c", CODE, str(tmp_path)], text=True)
    assert said.splitlines() == ["below", "runs", "1 below module"]


SLOW = """
import sys, threading
found = []
other = threading.Thread(target=lambda: found.append(sys.modules["heavy"].something), daemon=True)
other.start()
other.join(0.05)  # It is to wait for what comes below.
something = 1
"""


def test_other_threads_wait_for_the_import(tmp_path: Path) -> None:
    (tmp_path / "heavy").mkdir()
    (tmp_path / "heavy/__init__.py").write_text(SLOW)
    (tmp_path / "heavy/below.py").write_text("VALUE = 'below'\n")
    subprocess.check_call([*PYTHON, "-c", f"{CODE}\nheavy.other.join()\nassert heavy.found == [1]", str(tmp_path)])
