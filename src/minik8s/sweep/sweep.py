"""Sweeps a scenario: runs it undisturbed, then repeats it with one disturbance at a time, and compares the results."""

import shutil
import threading
import traceback
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, wait
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from time import monotonic
from typing import Any

from msgspec.structs import replace

from minik8s.sweep.disturbances.disturbance import Disturbance, moments, plan
from minik8s.sweep.observation.objects import usual
from minik8s.sweep.observation.outcomes import Baseline, Difference, RunOutcome
from minik8s.sweep.runs.cluster_pool import ClusterPool, cluster_pool
from minik8s.sweep.runs.run import RunTimeouts
from minik8s.sweep.runs.sweep_cluster import SweepCluster
from minik8s.sweep.setup.clusters import NewCluster, clusters_for
from minik8s.sweep.setup.scenario import Scenario
from minik8s.sweep.verdict.findings import Finding, cause, effect, finding, main_difference
from minik8s.sweep.verdict.races import main_effect, races, reverse, undisturbed_race
from minik8s.sweep.verdict.results import NotTried, SweepResult, reason
from minik8s.sweep.verdict.trials import Trial, Trials, effect_key
from minik8s.testing.exit_guard import kill_at_exit

_UNDISTURBED = 5
_REPORT_EVERY_S = 30.0
_REQUESTS = 10
"""How many requests a report shows if no disturbance is needed."""


class SweepError(Exception):
    """The scenario cannot be swept. The message contains the reason."""


@dataclass
class Sweep:
    """A sweep of one scenario, in several clusters at the same time."""

    scenario: Scenario
    clusters: int = 8
    timeouts: RunTimeouts = field(default_factory=RunTimeouts)
    recover_s: float = 90.0
    """How long the repetitions of a suspicious run wait for the programs to recover."""
    has_changes: bool = False
    """Whether to change fields of the custom resources, and then change them back."""
    kinds: Sequence[str] = ()
    """The kinds of disturbances to try, instead of all. Ignored with `only`."""
    only: Sequence[Disturbance] = ()
    """The disturbances to try, instead of all."""
    first: Sequence[Disturbance] = ()
    """Disturbances to begin with: the findings of an earlier sweep."""
    report: Callable[[str], None] = lambda line: None
    """Is called with a line for each step."""
    result: SweepResult = field(default_factory=SweepResult, init=False)
    """What the sweep has found so far."""
    _is_over: bool = field(default=False, init=False)

    def run(self) -> SweepResult:
        """Run the sweep. Raises SweepError if the scenario does not work without a disturbance.

        When the disturbances have begun, Ctrl-C and unexpected errors only end the sweep, and the result says so.
        """
        begun_s = monotonic()
        _check_programs(self.scenario)
        with self._result_kept(), kill_at_exit() as mark, clusters_for(self.scenario) as new_cluster:
            self.report(f"the clusters are ready after {monotonic() - begun_s:.0f} s")
            self.run_in(new_cluster, mark)
        self.result.lasted_s = monotonic() - begun_s
        return self.result

    @contextmanager
    def _result_kept(self) -> Iterator[None]:
        """Let Ctrl-C and errors end only the block if there may be findings."""
        try:
            yield
        except (KeyboardInterrupt, Exception) as error:
            if not (self.result.planned or self.result.findings):
                raise
            if isinstance(error, Exception):
                with suppress(OSError):  # Nobody may read the lines any more.
                    self.report(traceback.format_exc())
            if self._is_over:  # Only the deletion of the clusters was disturbed.
                return
            if isinstance(error, Exception):
                self.result.error = reason(error)
            else:
                self.result.is_interrupted = True

    def run_in(self, new_cluster: NewCluster, mark: str) -> SweepResult:
        """Run the sweep in clusters that a function starts. `mark`: see `exit_guard.kill_at_exit`."""
        begun_s, cancelled = monotonic(), threading.Event()
        make = partial(SweepCluster, self.scenario, new_cluster, mark, cancelled)
        with self._result_kept(), cluster_pool(make, self.clusters, cancelled) as pool:
            self._run(pool)
            self._is_over = True
        self.result.lasted_s = monotonic() - begun_s
        return self.result

    def _run(self, pool: ClusterPool) -> SweepResult:
        baseline, runs = self._learn(pool)
        if baseline.endless_changes:  # No run would settle, so there is nothing to compare.
            restless = [Difference("endless", object=each) for each in baseline.endless_changes]
            self.result.findings = [Finding(None, restless, runs[0].requests[-_REQUESTS:], len(runs), len(runs))]
            return self.result
        planned = self.only or self._planned(pool, baseline, runs)
        known = [each for each in self.first if each in planned]
        if not (self.only or self.kinds):
            self.result.judged = {*self.first} - {*known}  # The programs do not make these requests any more.
        complete = Baseline(runs, is_complete=True)
        has_races = any(main_effect(complete, run) for run in runs)
        patient_runs = self._repeat_undisturbed(pool, complete) if has_races else []
        result = self._disturb(pool, baseline, runs, [*dict.fromkeys([*known, *planned])])
        result.findings += self._races(complete, runs, patient_runs, result)
        return result

    def _repeat_undisturbed(self, pool: ClusterPool, complete: Baseline) -> list[Future[RunOutcome]]:
        """Start more undisturbed runs, which wait longer for the complete result: some runs have ended without it."""
        patient = replace(self.timeouts, recover_s=self.recover_s, is_brief=True)
        again = partial(SweepCluster.run, timeouts=patient, baseline=complete)
        return [pool.submit(again, is_urgent=True) for _ in range(_UNDISTURBED)]

    def _races(
        self,
        complete: Baseline,
        runs: Sequence[RunOutcome],
        patient_runs: Sequence[Future[RunOutcome]],
        result: SweepResult,
    ) -> list[Finding]:
        """Return the races of the programs, without those that a disturbance explains."""
        if not result.has_ended_early:
            with self._result_kept():
                wait(patient_runs)
        ended = [run for run in patient_runs if run.done()]
        complete_runs = [run.result() for run in ended if not run.exception()]
        if ended and not complete_runs:
            result.not_tried.append(NotTried("undisturbed runs with more time", _reason(ended[0])))
        explained = {
            effect_key(main_difference(differences))
            for each in result.findings
            for differences in (each.differences, reverse(each.differences))
            if differences
        }
        found = races(complete, runs, complete_runs)
        return [each for each in found if effect_key(main_difference(each.differences)) not in explained]

    def _planned(self, pool: ClusterPool, baseline: Baseline, runs: Sequence[RunOutcome]) -> list[Disturbance]:
        """Return the disturbances of the requested kinds for what the undisturbed runs have in common."""
        requests = [(run.start_requests, run.requests) for run in runs]
        planned = plan(requests, baseline.names, frozenset[str]().union(*(run.changed for run in runs)))
        if not planned and any(any(moments(each, baseline.names)) for run in requests for each in run):
            raise SweepError(
                "the undisturbed runs have no write of the program in common. If it is still starting in some of them, "
                "use fewer clusters, such as --clusters 2"
            )
        if self.has_changes:
            created = runs[0].phases[0]
            changes = pool.submit(lambda cluster: cluster.custom_changes(created))
            if changes.exception():
                self.result.not_tried.append(NotTried("changes of the custom resources", _reason(changes)))
            else:
                planned += changes.result()
        return [each for each in planned if not self.kinds or each.kind in self.kinds]

    def _learn(self, pool: ClusterPool) -> tuple[Baseline, list[RunOutcome]]:
        """Run the scenario undisturbed, and return how it usually ends."""
        runs: list[RunOutcome] = []
        timeouts = replace(self.timeouts, script_s=self.recover_s)
        for _ in range(2):
            tasks = [pool.submit(partial(SweepCluster.run, timeouts=timeouts)) for _ in range(_UNDISTURBED)]
            runs += _most_results(tasks)
            _check(runs, has_programs=bool(self.scenario.programs))
            baseline = Baseline(runs)
            unusual = [*filter(None, map(Baseline(runs, is_complete=True).differences, runs))]
            if not unusual:
                break  # Otherwise more runs tell how often this happens.
        self.report(f"{len(runs)} undisturbed runs, each with {usual_writes(runs)} of the program")
        for effects, count in Counter(map(effect, unusual)).items():
            self.report(f"{count} of them ended differently: {effects}")
        return baseline, runs

    def _disturb(
        self, pool: ClusterPool, baseline: Baseline, runs: Sequence[RunOutcome], planned: Sequence[Disturbance]
    ) -> SweepResult:
        self.report(f"{len(planned)} disturbances")
        result, trials = self.result, Trials(baseline, runs, planned)
        result.planned = len(planned)
        with self._result_kept():
            self._try_all(pool, baseline, trials, planned)
        usual_run = next((run for run in runs if not baseline.differences(run)), runs[0])
        for trial, alike, by_chance in trials.causes:
            found = finding(trial.disturbance, trial.differences, trial.outcome, 1 + trial.seen, 1 + trial.runs)
            found.alike, found.undisturbed_seen, found.undisturbed_runs = alike, by_chance, len(runs)
            result.findings.append(undisturbed_race(found, usual_run, result.disturbances) or found)
        result.unconfirmed = trials.unconfirmed
        result.not_tried += [NotTried(each.disturbance.id, each.error) for each in trials.failed]
        result.judged -= {each.disturbance for each in trials.failed}
        if result.has_ended_early:
            result.judged -= {*result.unconfirmed}
        return result

    def _try_all(self, pool: ClusterPool, baseline: Baseline, trials: Trials, planned: Sequence[Disturbance]) -> None:
        """Try all disturbances, and repeat the suspicious ones."""
        brief = replace(self.timeouts, is_brief=True)
        patient = replace(self.timeouts, recover_s=self.recover_s)
        tasks: dict[Future[RunOutcome], Disturbance | Trial] = {
            pool.submit(partial(SweepCluster.run, timeouts=brief, disturbance=each, baseline=baseline)): each
            for each in planned
        }
        begun_s = reported_s = monotonic()
        while tasks:
            for task in wait(tasks, _REPORT_EVERY_S, FIRST_COMPLETED).done:
                tried = tasks.pop(task)
                if isinstance(tried, Trial):
                    self._add_repetition(trials, tried, task)
                else:
                    self._add_first_run(trials, tried, task)
            for trial, count in trials.next_repetitions():
                # If the programs did not recover in a patient run, the others need not wait as long.
                timeouts = self.timeouts if trial.seen else patient
                again = partial(SweepCluster.run, timeouts=timeouts, disturbance=trial.disturbance, baseline=baseline)
                tasks |= {pool.submit(again, is_urgent=True): trial for _ in range(count)}
            if monotonic() - reported_s > _REPORT_EVERY_S:
                reported_s = monotonic()
                done = self.result.tried + len(self.result.not_tried)
                self.report(progress(done, len(planned), len(tasks), reported_s - begun_s))

    def _add_first_run(self, trials: Trials, disturbance: Disturbance, run: Future[RunOutcome]) -> None:
        if run.exception():
            trials.leave_out(disturbance)
            self.result.not_tried.append(NotTried(disturbance.id, _reason(run)))
            self.report(f"Not tried: {disturbance.id}: {_reason(run)}")
            return
        outcome = run.result()
        self.result.tried += 1
        self.result.disturbances += outcome.hits > 0
        self.result.judged.add(disturbance)
        if differences := trials.add_first_run(disturbance, outcome):
            self.report(f"Suspicious: if {cause(disturbance)}, {effect(differences)}")

    def _add_repetition(self, trials: Trials, trial: Trial, run: Future[RunOutcome]) -> None:
        if run.exception():
            is_cause = trials.add_failure(trial, _reason(run))
        else:
            is_cause = trials.add_repetition(trial, run.result())
        if is_cause:
            self.report(f"Confirmed: if {cause(trial.disturbance)}, {effect(trial.differences)}")


def _reason(run: Future[Any]) -> str:
    """Return why a run failed."""
    error = run.exception()
    return reason(error) if error else ""


def _most_results(tasks: Sequence[Future[RunOutcome]]) -> list[RunOutcome]:
    """Return the results of undisturbed runs. Raises SweepError if most of them have failed."""
    errors = [error for task in tasks if (error := task.exception())]
    for error in errors:
        if not isinstance(error, Exception):  # The test was skipped.
            raise error
    if len(errors) * 2 > len(tasks):
        raise SweepError(f"the test clusters fail repeatedly without a disturbance: {reason(errors[0])}") from errors[0]
    return [task.result() for task in tasks if not task.exception()]


def _check_programs(scenario: Scenario) -> None:
    """Raise SweepError if a program does not exist: no cluster need start for that."""
    for program, *_ in scenario.programs:
        if "{" not in program and not shutil.which(program, path=scenario.environment.get("PATH")):
            raise SweepError(f"there is no program {program}")


def usual_writes(runs: Sequence[RunOutcome]) -> str:
    """Return how many writes the programs make in a typical run, including those before the first step."""
    counts = sorted(sum(each.is_write for each in (*run.start_requests, *run.requests)) for run in runs)
    count = counts[len(counts) // 2]
    return "1 write" if count == 1 else f"about {count} writes"


def progress(tried: int, planned: int, runs: int, passed_s: float) -> str:
    """Return a line that tells how far a sweep is. `runs`: how many runs are left, with repetitions."""
    if tried == planned:
        return f"all disturbances tried, {runs} repetitions left"
    minutes = passed_s / max(tried, 1) * (planned - tried) / 60
    left = f", about {max(1, round(minutes))} min left" if tried else ""
    return f"{tried} of {planned} disturbances tried{left}"


def _check(runs: Sequence[RunOutcome], *, has_programs: bool) -> None:
    """Raise SweepError if most undisturbed runs show that the scenario does not work."""
    for run in runs:
        log = "\n".join(["", *run.log]) if run.log else ""
        if run.failure and usual([[bool(each.failure)] for each in runs]) == [True]:
            raise SweepError(f"the scenario fails without a disturbance: {run.failure}{log}")
        if has_programs and not any(each.start_requests or each.requests for each in runs):
            raise SweepError(f"the program made no API requests: does it read $KUBECONFIG?{log}")
