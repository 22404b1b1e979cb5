"""Programs written against earlier releases can import every module, class, function and constant that these had."""

import importlib
import inspect
import pkgutil
import re
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.old_names import PUBLIC_MODULES
from minik8s.old_names_data import ATTRIBUTES, MODULES, NAMES

pytestmark = pytest.mark.filterwarnings("ignore:minik8s.* is deprecated:DeprecationWarning")

ROOT = Path(__file__).parent.parent
RELEASED = ROOT / "tests/released"


def released_names() -> list[tuple[str, list[str]]]:
    """The modules of the releases, each with its members."""
    lines = (line.partition(":") for file in RELEASED.glob("names-*.txt") for line in file.read_text().splitlines())
    return [(module, names.split()) for module, _, names in lines]


def test_every_released_name_can_be_imported() -> None:
    missing = []
    for module, names in released_names():
        loaded = importlib.import_module(f"minik8s.{module}")
        missing += [f"{module}.{name}" for name in names if not hasattr(loaded, name)]
    assert missing == [], "add a line OLD NEW for each, and run scripts/gen-old-names"


def test_old_module_name_imports_the_same_module_as_the_new_name() -> None:
    for old, current in MODULES.items():
        assert importlib.import_module(f"minik8s.{old}") is importlib.import_module(f"minik8s.{current}")
    module = importlib.import_module("minik8s.cli.kubectl.rest")
    assert module.__spec__ and module.__spec__.name == module.__name__ != "minik8s.cli.kubectl.rest"


def test_no_old_name_alias_shadows_an_existing_module_or_attribute() -> None:
    paths = [ROOT / "src/minik8s" / module.replace(".", "/") for module in MODULES]
    assert [path for path in paths if path.with_suffix(".py").exists() or (path / "__init__.py").exists()] == []
    for module, names in NAMES.items():
        assert names.keys() & vars(importlib.import_module(f"minik8s.{module}")).keys() == set()


def test_every_old_attribute_leads_to_one_that_exists() -> None:
    missing = []
    for module, names in ATTRIBUTES.items():
        loaded = importlib.import_module(f"minik8s.{module}")
        for old, current in names.items():
            if "(" in old or hasattr(owner := getattr(loaded, old.partition(".")[0]), current):
                continue
            files = {inspect.getfile(each) for each in owner.__mro__ if each.__module__.startswith("minik8s.")}
            if not any(re.search(rf"(self\.|    ){current}\b", Path(file).read_text()) for file in files):
                missing.append(f"{module}.{old}")
    assert missing == []


def test_unknown_module_or_attribute_name_is_still_an_error() -> None:
    assert importlib.util.find_spec("minik8s.nothing") is None
    with pytest.raises(AttributeError, match="has no attribute 'nothing'"):
        _ = importlib.import_module(f"minik8s.{next(iter(NAMES))}").nothing


def test_importing_an_old_name_works_and_emits_a_deprecation_warning() -> None:
    code = "from minik8s.kit.rpc.call import Call; from minik8s.cli.client_flags import DURATION; print(Call.__name__)"
    result = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True)
    assert result.stdout == "ServerCall\n"
    # Python shows the warnings that concern the main program.
    assert "DeprecationWarning: minik8s.kit.rpc.call is deprecated; use minik8s.kit.rpc.server_call" in result.stderr
    assert ".Call is deprecated; use minik8s.kit.rpc.server_call.ServerCall" in result.stderr


@pytest.mark.filterwarnings("error")
def test_old_names_of_the_public_api_give_no_warning() -> None:
    for name in re.findall(r"`(minik8s(?:\.\w+)+)`", (ROOT / "docs/python-api.md").read_text()):
        module = name if inspect.ismodule(pkgutil.resolve_name(name)) else name.rpartition(".")[0]
        assert PUBLIC_MODULES.fullmatch(module.removeprefix("minik8s.")), name
    assert pkgutil.resolve_name("minik8s.client.leader:Timing")


def test_source_tests_and_docs_import_no_old_name() -> None:
    old = {*MODULES, *(f"{module}.{name}" for module, names in NAMES.items() for name in names)}
    paths = [path for folder in ("src", "tests", "docs") for path in (ROOT / folder).rglob("*.py")]
    paths += [*(ROOT / "docs").rglob("*.md"), *(path for path in (ROOT / "scripts").iterdir() if path.is_file())]
    uses = [
        f"{path.relative_to(ROOT)}: {module}.{name}"
        for path in paths
        if path != Path(__file__)
        for module, names in re.findall(r"from minik8s\.([\w.]+) import (\([^)]*|[\w, ]+)", path.read_text())
        for name in re.findall(r"(?<! as )\b\w+", names)
        if module in old or f"{module}.{name}" in old
    ]
    assert uses == [], "import the current name, which src/minik8s/old_names_data.py has"
