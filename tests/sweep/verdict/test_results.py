"""The end of a report: it says what a sweep has not tried."""

from pathlib import Path

from minik8s.sweep import known_findings
from minik8s.sweep.disturbances.disturbance import parse
from minik8s.sweep.verdict.findings import Finding
from minik8s.sweep.verdict.results import NotTried, SweepResult, as_json, reason, summary

LOST, SLOW = (parse(f"{kind}:create:services:default/web:1") for kind in ("lost", "slow"))


def test_a_report_ends_with_what_was_not_tried() -> None:
    result = SweepResult(disturbances=4, planned=6, tried=5, not_tried=[NotTried(LOST.id, reason(TimeoutError("x")))])
    assert not result.is_complete
    assert summary(result) == [
        "4 disturbances in 0 s: no findings",
        "not tried, because the test clusters failed repeatedly:",
        f"  {LOST.id}: TimeoutError: x",
    ]
    assert as_json(result, [])["not_tried"] == [{"name": LOST.id, "reason": "TimeoutError: x"}]


def test_a_report_says_what_has_ended_the_sweep() -> None:
    result = SweepResult(planned=6, tried=5, error="KeyError: 'a'", unconfirmed=[LOST])
    assert summary(result)[1:] == [
        "ended early by an error (KeyError: 'a'): 5 of 6 disturbances were tried",
        "1 more had an effect, which is not confirmed",
    ]
    result.is_interrupted = True
    assert summary(result)[1] == "interrupted: 5 of 6 disturbances were tried"
    assert SweepResult().is_complete


def test_an_interrupted_sweep_remembers_its_findings_and_those_it_has_not_tried(tmp_path: Path) -> None:
    file, fixed = tmp_path / "a.json", parse("error:create:services:default/web:1")
    result = SweepResult([Finding(LOST, [], [], 3, 3)], judged={LOST, fixed}, is_interrupted=True)
    assert known_findings.remember(file, result, [fixed, SLOW]) == ""
    assert known_findings.load(file) == [LOST, SLOW]
    assert "cannot remember" in known_findings.remember(file / "a", result, [])
