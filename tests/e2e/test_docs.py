"""What the manual promises: the demonstration, and the figures that pages repeat."""

import ast
import os
import re
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.bench import chart
from tests.e2e.harness import ROOT


def defined(body: list[ast.stmt], within: str = "") -> Iterator[str]:
    """The names that a module defines; those in a class as `Class.name`."""
    for statement in body:
        match statement:
            case ast.ClassDef(name=name):
                yield within + name
                yield from defined(statement.body, f"{within}{name}.")
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                yield within + name
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                yield within + name


def test_links_in_the_reading_guide_point_to_defined_names() -> None:
    page = ROOT / "docs/contributing/reading.md"
    links = re.findall(r"\[`([^`]+)`\]\(([^)]+\.py)\)", page.read_text())
    assert links
    misled = [
        (name, path) for name, path in links if name not in defined(ast.parse((page.parent / path).read_text()).body)
    ]
    assert misled == []


def numbers(text: str) -> list[str]:
    """Those in a text, as they are written."""
    return re.findall(r"\d[\d,.]*\d|\d", text)


def test_readme_figures_are_on_the_performance_page() -> None:
    table = (ROOT / "README.md").read_text().partition("## Figures")[2].partition("## ")[0].partition("|---")[2]
    known = numbers("".join(page.read_text() for page in chart.PAGES))
    assert numbers(table)
    assert [number for number in numbers(table) if number not in known] == []


@pytest.mark.long
@pytest.mark.usefixtures("kubectl_or_skip")
@pytest.mark.parametrize("flag", ["--kills=1", "--partition"])
def test_demo_passes_all_its_checks(flag: str) -> None:
    line = [sys.executable, str(ROOT / "scripts/demo.d/demo.py"), flag]
    shell = os.environ | {"MINIK8S_ENGINE": "fake"}  # The demo sets the variables of its cluster itself.
    done = subprocess.run(line, env=shell, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=600)
    assert done.returncode == 0, done.stdout
    assert done.stdout.rstrip().endswith("Every proof held.")
