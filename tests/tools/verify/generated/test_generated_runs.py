"""The rule of `verify` holds for generated programs.

python -m tests.tools.verify.generated.test_generated_runs 0 5000   prints the shares for these seeds
"""

import sys
from collections import Counter

import pytest

from minik8s.tools.verify.run_format import read_run
from minik8s.tools.verify.run_report import RunReport, judge_run
from minik8s.tools.verify.run_text import describe_run
from tests.tools.verify.generated.runs import GeneratedRun, TrueMistake, generate

_QUICK_RUNS = 80
_ALL_RUNS = 5000


def is_named(mistake: TrueMistake, report: RunReport) -> bool:
    return any(f"({source})" in named.text for named in report.mistakes for source in mistake.sources)


def breaches(run: GeneratedRun, report: RunReport, *, only_writer: bool) -> list[str]:
    """Return what a report gets wrong about a run."""
    wrong = [f"not judged: {reason}" for reason in report.unjudged if "none of the acknowledged puts" not in reason]
    if any(mistake.culprit == "store" for mistake in report.mistakes):
        wrong.append("the store is accused")
    if report.mistakes and not run.mistakes:
        wrong.append("a correct program is accused")
    if only_writer and len(report.mistakes) > len(run.mistakes):
        wrong.append("more mistakes are reported than were made")
    for mistake in run.mistakes:
        if not mistake.has_trace or is_named(mistake, report):
            continue
        if only_writer:
            wrong.append(f"not named: {mistake}")
        elif mistake.has_changed_store and not report.notes:
            wrong.append(f"no note: {mistake}")
    return wrong


def check(seeds: range) -> tuple[Counter[str], list[str]]:
    """Judge each run without `only_writer`, and with it if that is true. Returns counts, and the breaches."""
    counts: Counter[str] = Counter()
    failures = []
    for seed in seeds:
        run = generate(seed)
        for only_writer in [False] if run.has_others else [False, True]:
            report = judge_run(read_run(run.lines(only_writer=only_writer)))
            if wrong := breaches(run, report, only_writer=only_writer):
                failures.append(f"seed {seed}, {run.style}, {only_writer=}: {wrong}\n{describe_run(report)}")
            mode = "only writer" if only_writer else "other writers"
            if not run.mistakes:
                counts[f"{mode}: correct runs"] += 1
                counts[f"{mode}: correct runs with a note"] += bool(report.notes)
                counts[f"{mode}: correct runs that are accused"] += bool(report.mistakes)
            elif only_writer:
                difference = len(report.mistakes) - len(run.mistakes)
                relation = "more" if difference > 0 else "fewer" if difference else "as many"
                if difference < 0 and len(report.mistakes) >= sum(mistake.has_trace for mistake in run.mistakes):
                    relation = "fewer (as some leave no sure trace)"
                counts[f"{mode}: wrong runs with {relation} reported mistakes"] += 1
                if relation in ("more", "fewer"):
                    counts[f"{mode}: wrong runs with {relation} reported mistakes, {run.style.habit}"] += 1
            for mistake in run.mistakes:
                group = f"{mode}: mistakes {'with a' if mistake.has_trace else 'without a sure'} trace"
                counts[group] += 1
                counts[f"{group}, named"] += is_named(mistake, report)
                counts[f"{group}, named at the very call"] += is_named(
                    mistake._replace(sources=mistake.sources[:1]), report
                )
    return counts, failures


@pytest.mark.parametrize(
    "seeds", [range(_QUICK_RUNS), pytest.param(range(_QUICK_RUNS, _ALL_RUNS), marks=pytest.mark.long)], ids=str
)
def test_only_wrong_programs_are_accused_and_no_mistake_passes_in_silence(seeds):
    counts, failures = check(seeds)
    assert not failures, "\n\n".join(failures[:3])
    assert counts["only writer: mistakes with a trace"] and counts["other writers: correct runs"]


@pytest.mark.parametrize("seed", [1525, 700198, 700984, 701713, 702124, 702298, 702650, 704495])
def test_one_wrong_call_is_not_reported_as_the_mistakes_of_others(seed):
    assert check(range(seed, seed + 1))[1] == []


def test_late_repetition_is_not_blamed_for_a_part_of_the_revision_of_another_call():
    report = judge_run(read_run(generate(704203).lines(only_writer=True)))
    assert '(w1:22) has also deleted "p/c/1", "p/marker"' in describe_run(report).replace("\n", " ")


if __name__ == "__main__":
    counts, failures = check(range(*map(int, sys.argv[1:])))
    print(*failures, *(f"{count:6} {name}" for name, count in sorted(counts.items())), sep="\n")
    sys.exit(f"{len(failures)} breaches" if failures else 0)
