"""Runs the tests of a release that use only its public surface, unedited, on today's source.

A failure is a break, unless tests/released/outdated_tests.toml says why the old test was wrong.
Exit codes: 0 no break, 1 a break, 2 the tests did not run to their end.
"""

import argparse
import gc
import json
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
import tomllib
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.released.public_tests import ReleaseTree
from tests.released.releases import RELEASE_OF_VERSION, ROOT

HERE = Path(__file__).parent


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/test-release", description=__doc__)
    parser.add_argument("release", choices=RELEASE_OF_VERSION)
    parser.add_argument("paths", nargs="*", default=["tests"], help="files or folders of the release (all)")
    parser.add_argument("--source", type=Path, default=ROOT, help="the checkout whose src is tested (this one)")
    parser.add_argument("--list", action="store_true", help="only print the selected tests")
    parser.add_argument("-m", default="", metavar="MARKERS", help="as for pytest, such as 'not slow and not long'")
    parser.add_argument("-n", type=int, default=0, metavar="WORKERS", help="as for pytest-xdist")
    options = parser.parse_intermixed_args()
    if not (options.source / "src/minik8s").is_dir():
        parser.error(f"{options.source} has no src/minik8s")
    with tempfile.TemporaryDirectory(prefix="minik8s-release-") as name:
        folder = Path(name)
        folder.chmod(0o755)  # Some tests run as another user.
        try:
            RELEASE_OF_VERSION[options.release].unpack(folder)
            selected = select_tests(folder, options.paths)
        except (ValueError, pytest.skip.Exception) as error:
            parser.error(str(error))
        if options.list:
            print("\n".join(selected))
            return 0
        signal.signal(signal.SIGINT, lambda *_: None)  # pytest gets Ctrl-C, too, and needs time to stop its clusters.
        with importable_copy(options.source, folder):
            outcomes = run_tests(folder, options.source, selected, ["-m", options.m, "-n", str(options.n)])
    if not set(outcomes.values()) - {"skipped"}:
        parser.exit(2, "no test has run, or pytest has stopped early\n")
    lines, has_breaks = judge(outcomes, outdated_tests(options.release))
    print(f"\nThe tests of {options.release} on {options.source}:", *lines, sep="\n")
    return int(has_breaks)


def select_tests(folder: Path, paths: list[str]) -> list[str]:
    """Returns the public tests below these paths of an unpacked release. Raises ValueError."""
    for path in ["docs/python-api.md", *paths]:
        if not (folder / path).exists() or not (folder / path).is_relative_to(folder):
            raise ValueError(f"the release has no {path}")
    tree = ReleaseTree(folder)
    selected = []
    for path in map(folder.joinpath, paths):
        for file in [path] if path.is_file() else sorted(path.rglob("test_*.py")):
            selected += tree.public_tests(file)
    if not selected:
        raise ValueError(f"no test in {', '.join(paths)} uses only the public surface")
    return selected


@contextmanager
def importable_copy(source: Path, folder: Path) -> Iterator[None]:
    """Copies the source into the folder of a release, where Python finds it if the checkout is hidden.

    Some tests build a machine of namespaces that has only their own folder and the virtual environment.
    """
    copy = shutil.copytree(source / "src", folder / "source-under-test")
    # Python reads .pth files in the order of their names, so the editable installation stays first.
    with tempfile.NamedTemporaryFile(dir=sysconfig.get_path("purelib"), prefix="old_tests_", suffix=".pth") as file:
        path_file = Path(file.name)
        path_file.write_text(f"{copy}\n")
        path_file.chmod(0o644)
        yield


def run_tests(folder: Path, source: Path, selected: list[str], arguments: list[str]) -> dict[str, str]:
    """Returns the outcome of each test, and of each file that cannot be imported; none if pytest stops early."""
    shutil.rmtree(folder / "src")
    (folder / "src").symlink_to(source.resolve() / "src")
    shutil.copy(HERE / "old_tests_plugin.py", folder)
    (folder / "selected.json").write_text(json.dumps(selected))
    files = dict.fromkeys(test.partition("::")[0] for test in selected)
    line = [sys.executable, "-m", "pytest", "-p", "old_tests_plugin", "--continue-on-collection-errors", "--tb=short"]
    line += ["-W", "ignore::DeprecationWarning"]  # An old name may warn.
    line += ["--rootdir=."]  # The IDs of tests begin with tests/, wherever a release has its settings.
    environment = os.environ | {"PYTHONPATH": str(source.resolve() / "src")}
    environment["LOGNAME"] = str(os.getuid())  # It is part of the paths of unix sockets, which must be short.
    done = subprocess.run([*line, *arguments, *files], cwd=folder, env=environment)
    file = folder / "outcomes.json"
    has_ended = done.returncode in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED) and file.exists()
    return json.loads(file.read_text()) if has_ended else {}


def outdated_tests(version: str) -> dict[str, str]:
    """Returns why each listed test of a release may fail."""
    reasons = {}
    for entry in tomllib.loads((HERE / "outdated_tests.toml").read_text()).get("outdated", []):
        if version in entry["releases"]:
            reasons |= dict.fromkeys(entry["tests"], entry["reason"])
    return reasons


def judge(outcomes: dict[str, str], reasons: dict[str, str]) -> tuple[list[str], bool]:
    """Returns the lines of the summary, and whether a failure is not listed."""
    lines = []
    counts = Counter({"passed": 0, "skipped": 0, "outdated": 0, "broken": 0})
    for test, outcome in outcomes.items():
        if outcome in ("passed", "skipped"):
            counts[outcome] += 1
        elif reason := reasons.get(test) or reasons.get(test.partition("[")[0]):
            counts["outdated"] += 1
            lines.append(f"outdated: {test}: {reason}")
        else:
            counts["broken"] += 1
            lines.append(f"BROKEN: {test}")
    lines.append(", ".join(f"{count} {outcome}" for outcome, count in counts.items()))
    return lines, counts["broken"] > 0


if __name__ == "__main__":
    gc.disable()  # It would go through the syntax trees again and again.
    sys.exit(main())
