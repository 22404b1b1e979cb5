"""Judges the undisturbed runs of a scenario in themselves, and describes how they end. Pure.

Comparisons with them mean nothing if the programs do not work there.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

from minik8s.api.documents import Document
from minik8s.harness.failures import is_refused
from minik8s.harness.stack_traces import StackTrace
from minik8s.sweep.observation.comparable_objects import qualified_name, values_in_most_runs
from minik8s.sweep.observation.difference_kinds import SURVIVED_PANIC, USUAL_EXCEPTION, DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.end_state_problems import (
    custom_resources,
    find_problems_in_run,
    has_pods,
    is_ready,
    status_text,
)
from minik8s.sweep.observation.outcomes import Baseline, RunOutcome, write_loop_differences
from minik8s.sweep.verdict.findings import Finding, describe_difference, last_requests, shorten_line, step_text

_LISTED_MAX = 3


def problems_in_most_runs(baseline: Baseline, runs: Sequence[RunOutcome]) -> list[Finding]:
    """Return what is wrong in most of the undisturbed runs, including accepted problems."""
    of_runs = [{each.id: each for each in _problems_of_run(baseline, run)} for run in runs]
    names = values_in_most_runs(of_runs)
    # One cause can show in several ways.
    if not names and values_in_most_runs([[bool(each)] for each in of_runs]) == [True]:
        names = [Counter(name for each in of_runs for name in each).most_common(1)[0][0]]
    findings = []
    for name in names:
        seen = [(found[name], run) for found, run in zip(of_runs, runs, strict=True) if name in found]
        problem, run = seen[-1]
        requests = last_requests(run)
        findings.append(Finding(None, [problem], requests, len(seen), len(runs), outcome=run, errors=run.error_log))
    return findings


def _problems_of_run(baseline: Baseline, run: RunOutcome) -> list[Difference]:
    if endless := write_loop_differences(run, baseline.names):
        return endless
    exemptions = baseline.exemptions
    return [each for each in find_problems_in_run(run, baseline.names, exemptions) if not exemptions.is_ignored(each)]


def survived_panics(runs: Sequence[RunOutcome], problems: Sequence[Finding]) -> list[Finding]:
    """Return the crashes that most undisturbed runs have and recover from, unless one of their problems shows them."""
    shown = {problem.crash_place for problem in problems}
    of_runs = [_crashes_by_place(run) for run in runs]
    findings = []
    for place in values_in_most_runs(of_runs):
        seen = [(traces[place], run) for traces, run in zip(of_runs, runs, strict=True) if place in traces]
        trace, run = seen[-1]
        if place not in shown:
            check = SURVIVED_PANIC if trace.is_panic else USUAL_EXCEPTION
            crash = Difference(check, path=place, actual=trace.message, error=trace.message)
            findings.append(Finding(None, [crash], last_requests(run), len(seen), len(runs), outcome=run))
    return findings


def _crashes_by_place(run: RunOutcome) -> dict[str, StackTrace]:
    if run.has_simulated_exec:  # No program expects that a command prints nothing.
        return {}
    return {trace.place: trace for trace in run.stack_traces if trace.is_panic or trace.is_mistake}


def no_writes_finding(run: RunOutcome, *, has_webhooks: bool, writes_at_start: bool, awaited: str = "") -> Finding:
    """Return the problem of a program that makes no write after the manifests. `awaited`: a clause with why."""
    text = "changes objects only at its start" if writes_at_start else "changes no object"
    if awaited:
        text, has_webhooks = f"never reacts to the manifests: {awaited}", False
    elif has_webhooks:
        text += ". A sweep does not disturb the calls of its webhooks"
    elif writes_at_start:
        text += ", and does not react to the manifests"
    else:
        text += ". A sweep compares objects, so it can only find out whether the program crashes"
    if (lines := [*filter(str.strip, run.log)]) and not has_webhooks:  # It may tell what the program waits for.
        text += f". Its last line: {shorten_line(lines[-1])}"
    return Finding(None, [Difference(DifferenceKind.READ_ONLY, actual=text)], [], 1, 1, outcome=run)


def describe_untried_disturbances(found: Finding, engine: str) -> str:
    """Return what a sweep could not try because of a problem that is in `end_state_problems.UNFINISHED`."""
    (problem,) = found.differences
    if problem.kind == DifferenceKind.READ_ONLY:
        return f"disturbances of its reaction, as {describe_difference(problem)}"
    has_simulated_pods = engine == "fake" and has_pods(found.outcome.phases[problem.phase])
    has_simulated_pods &= problem.kind != DifferenceKind.NEEDS
    advice = " The pods are simulated, and answer nothing: --engine process runs them." if has_simulated_pods else ""
    is_unscheduled = problem.object.kind == "Pod"
    causes = "".join(f" Cause: {each.removesuffix('.')}." for each in found.causes)
    return (
        "what the program does next, as "
        f"{describe_difference(problem).removesuffix('.')}.{causes or ('' if is_unscheduled else advice)}"
    )


def describe_run(run: RunOutcome) -> list[str]:
    """Return a line for the end of each step of an undisturbed run, and for failures that are no findings."""
    lines = []
    for phase, documents in enumerate(run.phases):
        existing = [each for each in documents if not each.get("isDeleted")]
        is_deletion = phase == len(run.steps)
        if is_deletion:
            state = f"{', '.join(_kind_counts(existing))} left" if existing else "nothing is left"
        else:
            state = "; ".join(
                [*_resource_summaries(existing), ", ".join(_kind_counts(existing)) or "no object has changed"]
            )
        lines.append(f"{step_text(phase, run.steps)}: {state}")
    return [*lines, *_failure_lines(run)]


def _resource_summaries(documents: Sequence[Document]) -> Iterator[str]:
    resources = custom_resources(documents)
    for each in resources[:_LISTED_MAX]:
        name = qualified_name(each["metadata"].get("namespace", ""), each["metadata"]["name"])
        yield f"{each['kind']} {name}: {status_text(each)}"


def _kind_counts(documents: Sequence[Document]) -> Iterator[str]:
    ready = sum(each["kind"] == "Pod" and bool(is_ready(each)) for each in documents)
    for kind, count in sorted(Counter(each["kind"] for each in documents).items()):
        yield f"{count} {kind} ({ready} ready)" if kind == "Pod" else f"{count} {kind}"


def _failure_lines(run: RunOutcome) -> Iterator[str]:
    last = {
        (each.verb, each.resource, each.namespace, each.name): each for each in (*run.start_requests, *run.requests)
    }
    for each in [*filter(is_refused, last.values())][:_LISTED_MAX]:
        target = f"{each.verb} {each.resource} {qualified_name(each.namespace, each.name)}".strip()
        yield f"refused: `{target}`: {each.code} {shorten_line(each.message)}"
    for line in [*dict.fromkeys(line for lines in run.errors.values() for line in lines)][:1]:
        yield f"logged again and again: {shorten_line(line)}"
    if run.failed_probe:
        yield f"a kubelet would kill the program, as {run.failed_probe}"
    if run.exit_codes:
        yield f"the program has ended with the exit code {run.exit_codes[-1]}, and was started again"
