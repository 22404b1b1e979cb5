"""Sweeps a scenario: runs it undisturbed (`learning`), then with one disturbance at a time (`disturbing`)."""

import shutil
import threading
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from math import inf
from pathlib import Path
from time import monotonic

from minik8s.sweep import kept_runs
from minik8s.sweep.disturbances.classes import likeliest_first, parse, plan_all, selected_kinds
from minik8s.sweep.disturbances.disturbance import CHANGED, KINDS, Disturbance, moments
from minik8s.sweep.disturbances.second_faults import SECOND_FAULT, SecondFaults
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.disturbing import Disturbing
from minik8s.sweep.learning import Learned, Learning
from minik8s.sweep.learning import SweepError as SweepError
from minik8s.sweep.observation.differences import Exemptions
from minik8s.sweep.observation.ids import WILDCARD, matches
from minik8s.sweep.observation.objects import Document
from minik8s.sweep.observation.problems import UNFINISHED
from minik8s.sweep.observation.secret_values import SecretValues
from minik8s.sweep.runs.cluster_pool import ClusterPool, cluster_pool
from minik8s.sweep.runs.settling import RunTimeouts
from minik8s.sweep.runs.sweep_cluster import SweepCluster
from minik8s.sweep.setup.clusters import NewCluster, clusters_for
from minik8s.sweep.setup.scenario import Scenario
from minik8s.sweep.verdict.findings import Finding
from minik8s.sweep.verdict.permissions import Permissions
from minik8s.sweep.verdict.results import NotTried, SweepResult, reason
from minik8s.sweep.verdict.schedule import Shard
from minik8s.sweep.verdict.undisturbed import description, limit, read_only
from minik8s.testing.exit_guard import kill_at_exit


@dataclass
class Sweep:
    """A sweep of one scenario, in several clusters at the same time."""

    scenario: Scenario
    clusters: int = 8
    timeouts: RunTimeouts = field(default_factory=RunTimeouts)
    recover_s: float = 90.0
    """How long the repetitions of a suspicious run wait for the programs to recover."""
    has_changes: bool = False
    """Whether to change each field of the custom resources."""
    kinds: Sequence[str] = ()
    """The kinds of disturbances or their groups to try, instead of all. Ignored with `only`."""
    only: Sequence[Disturbance | str] = ()
    """The disturbances to try, instead of all. A text is an ID with wildcards."""
    first: Sequence[Disturbance] = ()
    """Disturbances to begin with: the findings of an earlier sweep."""
    report: Callable[[str], None] = lambda line: None
    """Is called with a line for each step."""
    exemptions: Exemptions = field(default_factory=Exemptions)
    budget_s: float = inf
    """After this time from its start, the sweep leaves out the other disturbances. Undisturbed runs are always made."""
    shard: Shard = field(default_factory=Shard)
    secrets: SecretValues = field(default_factory=SecretValues)
    """Pass each text about the result through this before you show it."""
    clusters_max: int = 0
    """While the CPUs are idle or repetitions wait, more clusters start, up to this number."""
    runs_file: Path | None = None
    """Where the undisturbed runs are kept for a later sweep with `only`."""
    result: SweepResult = field(default_factory=SweepResult, init=False)
    """What the sweep has found so far."""
    _begun_s: float = field(default_factory=monotonic, init=False)
    _is_over: bool = field(default=False, init=False)

    def run(self) -> SweepResult:
        """Run the sweep. Raises SweepError if the steps of the scenario fail without a disturbance.

        When the disturbances have begun, Ctrl-C and unexpected errors only end the sweep, and the result says so.
        """
        _check_programs(self.scenario)
        self._report("starting the clusters")
        with self._result_kept(), kill_at_exit() as mark, clusters_for(self.scenario) as new_cluster:
            self._report(f"the clusters are ready after {monotonic() - self._begun_s:.0f} s")
            self.run_in(new_cluster, mark)
        self.result.lasted_s = monotonic() - self._begun_s
        return self.result

    def run_in(self, new_cluster: NewCluster, mark: str) -> SweepResult:
        """Run the sweep in clusters that a function starts. `mark`: see `exit_guard.kill_at_exit`."""
        cancelled = threading.Event()
        make = partial(SweepCluster, self.scenario, new_cluster, mark, cancelled, self.secrets, self.exemptions)
        with self._result_kept(), cluster_pool(make, self.clusters, cancelled) as pool:
            self.run_with(pool)
            self._is_over = True
        self.result.lasted_s = monotonic() - self._begun_s
        return self.result

    def run_with(self, pool: ClusterPool) -> SweepResult:
        """Run the sweep in a pool of clusters."""
        result = self.result
        try:
            learned = self._learn(pool)
        except SweepError as error:
            raise SweepError(self.secrets.text(str(error))) from error.__cause__
        self._add_undisturbed(learned)
        if result.findings or learned.baseline.endless_changes:
            return result
        undisturbed = self._undisturbed(pool, learned)
        permissions = Permissions(self._base_objects(pool, SweepCluster.roles), undisturbed.requests)
        planned = self._planned(undisturbed, learned)
        has_second_faults = SECOND_FAULT in self.kinds or (bool(undisturbed.resources) and not self.kinds)
        result.planned, deadline_s = len(planned), self._begun_s + self.budget_s
        disturbing = Disturbing(
            pool,
            self.clusters,
            self.timeouts,
            self.recover_s,
            learned,
            planned,
            result,
            self._report,
            deadline_s,
            self.clusters_max,
            undisturbed,
            permissions,
            SecondFaults(undisturbed) if has_second_faults and not self.only else None,
        )
        with self._result_kept():
            disturbing.try_all()
        disturbing.conclude()
        for found in permissions.findings(learned.usual_run, learned.problems):
            self._add_problem(found)
        result.unused_permissions = permissions.unused if self._is_whole and not result.over_budget else []
        for found in result.findings:
            found.hide = self.secrets.id
        if not (planned or result.not_tried):
            result.not_tried.append(NotTried("all disturbances", "the program makes no request that can be disturbed"))
        if self._is_whole and result.is_complete and not result.over_budget:
            ids = [found.id for found, _ in result.accepted]
            result.obsolete = sorted(
                pattern for pattern in self.exemptions.accepted if not any(matches(pattern, each) for each in ids)
            )
        return result

    @property
    def _is_whole(self) -> bool:
        return not (self.only or self.kinds) and self.shard.shards == 1

    def _report(self, line: str) -> None:
        self.report(self.secrets.text(line))

    @contextmanager
    def _result_kept(self) -> Iterator[None]:
        """Let Ctrl-C and errors end only the block if there may be findings."""
        try:
            yield
        except (KeyboardInterrupt, Exception) as error:
            if not (self.result.planned or self.result.findings):
                raise
            if isinstance(error, Exception):
                with suppress(OSError):  # The output may be closed.
                    self._report(traceback.format_exc())
            if self._is_over:  # Only the deletion of the clusters was disturbed.
                return
            if isinstance(error, Exception):
                self.result.error = reason(error)
            else:
                self.result.is_interrupted = True

    def _learn(self, pool: ClusterPool) -> Learned:
        has_programs = bool(self.scenario.programs)
        learning = Learning(pool, self.timeouts, self.recover_s, self.exemptions, self._report, has_programs)
        kept = kept_runs.load(self.runs_file) if self.runs_file and self.only else []
        if kept and (learned := learning.recall(kept)):
            return learned
        learned = learning.learn()
        if self.runs_file:
            kept_runs.save(self.runs_file, learned.runs if learned.is_regular else [], self.secrets)
        return learned

    def _add_undisturbed(self, learned: Learned) -> None:
        """Add to the result how the undisturbed runs end, and what is wrong in them."""
        result = self.result
        result.usual_run = learned.usual_run
        result.undisturbed = description(result.usual_run)
        for found in learned.problems:
            self._add_problem(found)
        if learned.baseline.endless_changes and not result.findings:
            text = "runs whose changes never end cannot be compared: --ignore leaves out the fields that change"
            result.not_tried.append(NotTried("all disturbances", text))

    def _add_problem(self, found: Finding) -> None:
        found.hide = self.secrets.id
        if why := self.exemptions.reason(found.id):
            self.result.accepted.append((found, why))
        elif found.differences[0].kind in UNFINISHED:
            self.result.not_tried.append(NotTried(found.id, limit(found, self.scenario.engine)))
        else:
            self.result.findings.append(found)

    def _planned(self, undisturbed: UndisturbedRuns, learned: Learned) -> list[Disturbance]:
        """Return the disturbances to try, in their order."""
        planned = self._selected(undisturbed) if self.only else self._possible(undisturbed, learned)
        if self._is_whole:
            self.result.judged = {*self.first} - {*planned}  # The programs do not make these requests any more.
        if self.budget_s < inf:
            planned = likeliest_first(planned)
        known = [each for each in self.first if each in planned]
        own = [each for each in dict.fromkeys([*known, *planned]) if self.shard.has(each)]
        if planned and not own:
            self.result.not_tried.append(NotTried("all disturbances", "all belong to other shards: use fewer shards"))
        return own

    def _selected(self, undisturbed: UndisturbedRuns) -> list[Disturbance]:
        """Return the disturbances of `only`. Raises SweepError if one with wildcards names none."""
        selected = [each for each in self.only if isinstance(each, Disturbance)]
        patterns = [each for each in self.only if isinstance(each, str)]
        possible = plan_all(undisturbed) if patterns else []
        for pattern in patterns:
            if not (named := [each for each in possible if matches(pattern, each.id)]):
                raise SweepError(f"the scenario has no disturbance {pattern}")
            selected += named
        for each in selected:
            if each.kind not in (*KINDS, CHANGED) and not undisturbed.resources:
                raise SweepError(f"the disturbance {each.kind} needs --apply, and a program that keeps running")
        return selected

    def _undisturbed(self, pool: ClusterPool, learned: Learned) -> UndisturbedRuns:
        """Return what the disturbances are planned from."""
        return UndisturbedRuns(
            learned.runs,
            learned.baseline.names,
            self._base_objects(pool, SweepCluster.definitions),
            self.scenario.first_objects,
            has_changes=self.has_changes,
            has_previous_release=bool(self.scenario.previous_release),
            has_simulated_pods=self.scenario.engine == "fake",
        )

    def _base_objects(self, pool: ClusterPool, read: Callable[[SweepCluster], list[Document]]) -> list[Document]:
        """Return objects of the base state, unless only requests are disturbed."""
        if not (self.scenario.first_objects or self.has_changes):
            return []
        task = pool.submit(read)
        if error := task.exception():
            self.result.not_tried.append(NotTried(f"what depends on the {read.__name__} of the cluster", reason(error)))
        return [] if error else task.result()

    def _possible(self, undisturbed: UndisturbedRuns, learned: Learned) -> list[Disturbance]:
        """Return the disturbances of the requested kinds for what the undisturbed runs have in common."""
        planned, kinds = plan_all(undisturbed), selected_kinds(self.kinds)
        writes = (moments([*run.start_requests, *run.requests], undisturbed.names) for run in learned.runs)
        if not any(each.kind in KINDS for each in planned) and any(map(any, writes)):
            raise SweepError(
                "the undisturbed runs have no write of the program in common. If it is still starting in some of them, "
                "use fewer clusters, such as --clusters 2"
            )
        chosen = [each for each in planned if not kinds or each.kind in kinds]
        own = [each.moment for each in planned if each.moment.verb != "watch" and each.kind in KINDS]
        should_react = bool(self.scenario.manifests) and not learned.baseline.scripts
        if not own or (should_react and all(each.is_at_start for each in own)):
            containers = self.scenario.installation.containers if self.scenario.installation else ()
            has_webhooks = any(port.is_webhook for each in containers for port in each.ports)
            self._add_problem(read_only(learned.usual_run, has_webhooks=has_webhooks, writes_at_start=bool(own)))
        elif not chosen:
            self.result.not_tried.append(NotTried("all disturbances", "none of these kinds applies to the program"))
        return chosen


def selection(text: str) -> Disturbance | str:
    """Return an item of `Sweep.only`, given its ID. Raises ValueError."""
    return text if WILDCARD in text else parse(text)


def _check_programs(scenario: Scenario) -> None:
    """Raise SweepError if a program does not exist: no cluster need start for that."""
    for program, *_ in scenario.programs:
        if "{" not in program and not shutil.which(program, path=scenario.environment.get("PATH")):
            raise SweepError(f"there is no program {program}")
