"""Finds the tests of source files. It takes the arguments of `scripts/test`, and prints those for pytest."""

import ast
import functools
import sys
from collections.abc import Iterable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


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
        tests = [str(test.relative_to(root)) for test in tests_of(path, root)]
        result += [test for test in tests if test not in result]
    return result


def tests_of(source: Path, root: Path = ROOT) -> list[Path]:
    """Return the tests that check a source file or folder, the closest first.

    These are the tests with its path, or else the nearest folder of tests. For a module, they are also the tests that
    import it, themselves or through the helpers of their area, and the test files of the modules that import it.
    """
    own_tests = _test_file_of(source, root)
    if not own_tests.is_file():
        twin = own_tests.with_name(source.name)
        own_tests = next(folder for folder in (twin, *twin.parents) if folder.is_dir())
    if source.suffix != ".py":
        return [own_tests]
    module = _module_name(source, root / "src")
    of_users = [_test_file_of(user, root) for user in _importers(module, root / "src/minik8s")]
    others = dict.fromkeys([*_tests_that_import(module, root), *filter(Path.is_file, of_users)])
    return [own_tests, *(test for test in others if not test.is_relative_to(own_tests))]


def _test_file_of(source: Path, root: Path) -> Path:
    return (root / "tests" / source.relative_to(root / "src/minik8s")).with_name(f"test_{source.name}")


def _module_name(file: Path, top: Path) -> str:
    return ".".join(file.relative_to(top).with_suffix("").parts).removesuffix(".__init__")


def _tests_that_import(module: str, root: Path) -> list[Path]:
    """The helpers that all areas share are not followed, because they lead to most tests."""
    tests: list[Path] = []
    modules = [module]
    for imported in modules:  # The list grows with each helper that is found.
        for file in _importers(imported, root / "tests"):
            name = _module_name(file, root)
            if file.name.startswith("test_"):
                tests.append(file)
            elif name not in modules and not name.startswith("tests.helpers."):
                modules.append(name)
    return tests


def _importers(module: str, folder: Path) -> list[Path]:
    package, _, name = module.rpartition(".")
    # Parsing all files would take seconds.
    candidates = [file for file, text in _texts(folder).items() if package in text and name in text]
    return [file for file in candidates if module in _imported_names(file)]


@functools.cache
def _texts(folder: Path) -> dict[Path, str]:
    return {file: file.read_text() for file in sorted(folder.rglob("*.py"))}


@functools.cache
def _imported_names(file: Path) -> set[str]:
    """Return the dotted name of each imported module, and of each name that is imported from one."""
    names: set[str] = set()
    for node in ast.walk(ast.parse(file.read_text(), file)):
        if isinstance(node, ast.Import):
            names.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module:
            names.add(node.module)
            names.update(f"{node.module}.{alias.name}" for alias in node.names)
    return names


if __name__ == "__main__":
    try:
        print(*pytest_arguments(sys.argv[1:]), sep="\n")
    except (FileNotFoundError, SyntaxError) as error:
        sys.exit(f"scripts/test: {error}")
