"""Finds the tests of source files, and what `scripts/setup` must install for them. `scripts/test` runs this file.

It takes the arguments of `scripts/test`. It prints the option for `scripts/setup`, and then the arguments for pytest.
"""

import ast
import re
import sys
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# A test that needs a program or a file of a Debian package looks for it, in order to be skipped without it.
_LOOKS_FOR_PACKAGE = re.compile(r"\bshutil\.which\b|/usr/lib/cni|/usr/share/i18n")
_LOOKS_FOR_BROWSER = re.compile(r'\bwhich\("(chromium|tsc)"')


def pytest_arguments(arguments: Iterable[str], root: Path = ROOT) -> list[str]:
    """Replace each path below src/minik8s by its tests. Raises FileNotFoundError."""
    result: list[str] = []
    for argument in arguments:
        path = (root / argument).resolve()
        if not path.is_relative_to(root / "src/minik8s"):
            result.append(argument)
            continue
        if not path.exists():
            raise FileNotFoundError(f"{argument} does not exist")
        tests = [str(test.relative_to(root)) for test in _tests_of(path, root)]
        result += [test for test in tests if test not in result]
    return result


def setup_option(arguments: Iterable[str], root: Path = ROOT) -> str:
    """Return the option with which `scripts/setup` installs enough for these arguments of pytest; "" for everything."""
    paths = [(root / argument.partition("::")[0]).resolve() for argument in arguments]
    tests = [path for path in paths if path.is_relative_to(root / "tests")]
    if not tests:
        return ""
    text = "\n".join(file.read_text() for file in _files_used_by(tests, root))
    if _LOOKS_FOR_BROWSER.search(text):
        return ""
    return "--no-browser" if _LOOKS_FOR_PACKAGE.search(text) else "--python"


def _tests_of(source: Path, root: Path) -> list[Path]:
    """The tests with the path of the source, or else the nearest folder of tests; and those that import it."""
    twin = root / "tests" / source.relative_to(root / "src/minik8s")
    own_tests = twin.with_name(f"test_{source.name}")
    if not own_tests.is_file():
        own_tests = next(folder for folder in (twin, *twin.parents) if folder.is_dir())
    if source.suffix != ".py":
        return [own_tests]
    module = ".".join(source.relative_to(root / "src").with_suffix("").parts).removesuffix(".__init__")
    others = [test for test in sorted((root / "tests").rglob("test_*.py")) if not test.is_relative_to(own_tests)]
    return [own_tests, *(test for test in others if _imports(test, module))]


def _imports(file: Path, module: str) -> bool:
    text = file.read_text()
    package, _, name = module.rpartition(".")
    # Parsing all tests would take seconds.
    return package in text and name in text and module in _imported_names(file)


def _imported_names(file: Path) -> Iterator[str]:
    """Yield the dotted name of each imported module, and of each name that is imported from one."""
    for node in ast.walk(ast.parse(file.read_text(), file)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module:
            yield node.module
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def _files_used_by(tests: Sequence[Path], root: Path) -> set[Path]:
    """The files of these tests, the `conftest.py` above them, and all helpers in `tests` that those import."""
    unread: list[Path] = []
    for test in tests:
        unread += test.rglob("*.py") if test.is_dir() else [test]
        unread += [folder / "conftest.py" for folder in test.parents if folder.is_relative_to(root)]
    files: set[Path] = set()
    while unread:
        file = unread.pop()
        if file in files or file.suffix != ".py" or not file.is_file():
            continue
        files.add(file)
        helpers = [name for name in _imported_names(file) if name.startswith("tests.")]
        unread += [root / f"{name.replace('.', '/')}.py" for name in helpers]
    return files


if __name__ == "__main__":
    try:
        selected = pytest_arguments(sys.argv[1:])
        print(setup_option(selected), *selected, sep="\n")
    except (FileNotFoundError, SyntaxError) as error:
        sys.exit(f"scripts/test: {error}")
