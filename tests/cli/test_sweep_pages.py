"""The pages of `minik8s sweep --report`."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from minik8s.cli import sweep_pages
from minik8s.cluster.records.cluster import ClusterError
from minik8s.sweep.disturbances.disturbance import parse
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.timeline.document import Timeline

FIRST, SECOND, THIRD = (parse(f"lost:create:configmaps:default/web:{number}") for number in (1, 2, 3))
CLUSTER = cast("Any", SimpleNamespace(record=None, directory=Path("no cluster")))
OUTCOME = RunOutcome(log=[f"line {number} <b>" for number in range(50)])


def found(disturbance: object, sentence: str) -> Any:
    return SimpleNamespace(disturbance=disturbance, sentence=sentence)


def test_each_finding_has_a_page_with_its_text(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def collect(*_: object, since_ms: float) -> Timeline:
        return Timeline(cluster="c", start_ms=since_ms, end_ms=since_ms)

    monkeypatch.setattr(sweep_pages, "collect", collect)
    monkeypatch.setattr(sweep_pages, "text", lambda found, number, command: f"{number}. {found.sentence} {command}")
    pages = sweep_pages.SweepPages(tmp_path / "new/page.html")
    for disturbance in (FIRST, SECOND):
        pages.add(CLUSTER, disturbance, OUTCOME, 1.0)
    findings = [found(SECOND, "two <copies>"), found(THIRD, "nothing was kept"), found(FIRST, "one")]
    written = pages.write(findings, ["minik8s", "sweep", "--", "python", "web.py"])
    assert written == [tmp_path / "new/page.html", tmp_path / "new/page-3.html"]
    page = written[0].read_text()
    assert "1. two &lt;copies&gt;" in page
    assert "<title>minik8s sweep: python web.py</title>" in page
    assert "line 10 \\u003cb\\u003e" in page and "line 49" in page and "line 9 " not in page


def test_a_run_that_cannot_be_read_has_no_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def collect(*_: object, since_ms: float) -> Timeline:
        raise ClusterError("no log")

    monkeypatch.setattr(sweep_pages, "collect", collect)
    pages = sweep_pages.SweepPages(tmp_path / "page.html")
    pages.add(CLUSTER, FIRST, OUTCOME, 1.0)
    assert pages.write([found(FIRST, "one")], []) == []
