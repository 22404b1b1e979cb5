"""Finds races of the programs: results that occur only in some of the undisturbed runs of a scenario. Pure.

A run on a busy machine can end too early, and then looks like a race. So a race only counts if it occurs again in runs
that wait for the programs to recover.
"""

from collections import defaultdict
from collections.abc import Sequence

from msgspec.structs import replace

from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference, is_harmful, is_number_change, main_difference
from minik8s.sweep.observation.outcomes import Baseline, RunOutcome
from minik8s.sweep.verdict.findings import Finding, last_requests
from minik8s.sweep.verdict.reproduction import Effect, effect_key

_PREVENTED_MIN = 5
"""From this many disturbances that create a missing object, the undisturbed runs are the ones with a problem."""


def find_race_in_undisturbed_runs(found: Finding, usual_run: RunOutcome, disturbances: int) -> Finding | None:
    """Return the race that undisturbed runs usually lose, if at least half of the disturbances prevent it.

    `found` says that an object exists only if there is a disturbance. `usual_run` is an undisturbed run without it.
    `disturbances`: how many took effect.
    """
    main, prevented = main_difference(found.differences), 1 + len(found.alike)
    is_missing = main.kind == DifferenceKind.EXTRA and main.expected == "0"
    if not is_missing or prevented < _PREVENTED_MIN or prevented * 2 < disturbances:
        return None
    requests = last_requests(usual_run)
    runs, differences = found.undisturbed_runs, invert_differences(found.differences)
    seen = runs - found.undisturbed_seen
    return Finding(None, differences, requests, seen, runs, prevented=prevented, outcome=usual_run)


def invert_differences(differences: Sequence[Difference]) -> list[Difference]:
    """Return how the other result differs from this one. Differences that only one of them can have are left out."""
    kinds = {
        DifferenceKind.EXTRA: DifferenceKind.MISSING,
        DifferenceKind.MISSING: DifferenceKind.EXTRA,
        DifferenceKind.CHANGED: DifferenceKind.CHANGED,
    }
    return [
        replace(each, kind=kinds[each.check], expected=each.actual, actual=each.expected)
        for each in differences
        if each.kind in kinds
    ]


def main_harmful_deviation(baseline: Baseline, run: RunOutcome) -> tuple[Effect, list[Difference]] | None:
    """Return how an undisturbed run differs from the complete result. Numbers such as those of retries do not count."""
    differences = [each for each in baseline.differences(run) if is_harmful(each) and not is_number_change(each)]
    return (effect_key(main_difference(differences)), differences) if differences else None


def find_races(baseline: Baseline, runs: Sequence[RunOutcome], repetitions: Sequence[RunOutcome]) -> list[Finding]:
    """Return the races that occurred in `runs`, and again in patient `repetitions`.

    `baseline` is the complete result of the runs, see `Baseline`.
    """
    suspicious = {found[0] for run in runs if (found := main_harmful_deviation(baseline, run))}
    seen: dict[Effect, list[tuple[list[Difference], RunOutcome]]] = defaultdict(list)
    for run in repetitions:
        if (found := main_harmful_deviation(baseline, run)) and found[0] in suspicious:
            seen[found[0]].append((found[1], run))
    findings = []
    for alike in seen.values():
        differences, outcome = alike[0]
        requests, errors = last_requests(outcome), outcome.error_log
        findings.append(
            Finding(None, differences, requests, len(alike), len(repetitions), outcome=outcome, errors=errors)
        )
    return findings
