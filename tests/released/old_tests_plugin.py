"""The plugin that `old_tests` adds to the pytest of a release: it selects tests, and writes their outcomes."""

import json
from pathlib import Path

import pytest

import minik8s

FOLDER = Path(__file__).parent


def pytest_configure() -> None:
    if not Path(minik8s.__file__).resolve().is_relative_to((FOLDER / "src").resolve()):
        raise pytest.UsageError(f"Python imports {minik8s.__file__}, and not the source under test")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    selected = set(json.loads((FOLDER / "selected.json").read_text()))
    items[:] = [item for item in items if "::".join(item.nodeid.partition("[")[0].split("::")[:2]) in selected]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if hasattr(terminalreporter.config, "workerinput"):
        return
    outcomes = {}
    for outcome in ("skipped", "passed", "failed", "error"):  # A failed teardown overrides a passed call.
        outcomes |= {report.nodeid: outcome for report in terminalreporter.stats.get(outcome, [])}
    (FOLDER / "outcomes.json").write_text(json.dumps(outcomes))
