"""A whole sweep: it finds the disturbance that breaks a program, and no other."""

import signal
import sys
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster.calls.request_log import LoggedRequest
from minik8s.cluster.processes.supervisor_state import read_state
from minik8s.sweep.disturbances.disturbance import parse
from minik8s.sweep.observation.outcomes import Baseline, RunOutcome
from minik8s.sweep.runs.run import RunTimeouts
from minik8s.sweep.setup.scenario import Scenario, manifests
from minik8s.sweep.sweep import Sweep, SweepError, progress, usual_writes
from minik8s.testing.fault_injection import FaultInjection
from tests.sweep import copier

SOURCE = """
apiVersion: v1
kind: ConfigMap
metadata: {name: home, labels: {copy: "yes"}}
"""


@pytest.mark.slow
def test_a_lost_response_leads_to_a_second_copy(tmp_path: Path) -> None:
    manifest = tmp_path / "home.yaml"
    manifest.write_text(SOURCE)
    scenario = Scenario([[sys.executable, copier.__file__]], *manifests([manifest]))
    only = [parse(f"{kind}:create:configmaps:default/:1") for kind in ("slow", "lost")]
    result = Sweep(scenario, 1, RunTimeouts(settle_s=0.5, recover_s=0.5), recover_s=0.5, only=only).run()
    assert result.disturbances == 2
    assert [found.sentence for found in result.findings] == [
        "If the response to `create configmaps` is lost, there are 2 ConfigMap home-* instead of 1."
    ]
    assert [request.verb for request in result.findings[0].requests][:2] == ["create", "create"]


@pytest.mark.slow
def test_clusters_that_die_cost_no_findings(tmp_path: Path) -> None:
    """The second undisturbed run and the first disturbed one lose their cluster."""
    manifest = tmp_path / "home.yaml"
    manifest.write_text(SOURCE)
    ((name, apply),), deletion = manifests([manifest])
    runs = 0

    def apply_and_kill(cluster: FaultInjection) -> None:
        nonlocal runs
        runs += 1
        apply(cluster)
        if runs in (2, 7) and (state := read_state(cluster.directory)):
            state.supervisor.kill(signal.SIGKILL)

    scenario = Scenario([[sys.executable, copier.__file__]], [(name, apply_and_kill)], deletion)
    only = [parse("lost:create:configmaps:default/:1")]
    result = Sweep(scenario, 1, RunTimeouts(settle_s=0.5, recover_s=0.5), recover_s=0.5, only=only).run()
    assert runs > 7
    assert result.is_complete
    assert [found.disturbance for found in result.findings] == only


class InstantPool:
    """Runs each scenario at once, with a result that depends only on the disturbance."""

    def submit(self, task: Any, *, is_urgent: bool = False) -> "Future[RunOutcome]":
        future: Future[RunOutcome] = Future()
        future.set_result(outcome("Pending" if is_slow(task) else "Running"))
        return future


def is_slow(task: Any) -> bool:
    disturbance = task.keywords.get("disturbance")
    return disturbance is not None and disturbance.kind == "slow"


def outcome(phase: str) -> RunOutcome:
    website = {"kind": "Website", "metadata": {"name": "web"}, "status": {"phase": phase}}
    return RunOutcome(phases=[[website], []], hits=1)


def disturb(report: Callable[[str], None]) -> Any:
    planned = [parse(f"{kind}:create:services:default/web:1") for kind in ("slow", "lost")]
    runs = [outcome("Running")] * 5
    return Sweep(Scenario([], []), report=report)._disturb(InstantPool(), Baseline(runs), runs, planned)  # type: ignore[arg-type]


def test_an_interrupted_sweep_returns_its_findings() -> None:
    def interrupt(line: str) -> None:
        if line.startswith("Confirmed"):
            raise KeyboardInterrupt

    result = disturb(interrupt)
    assert (result.is_interrupted, result.planned, len(result.findings)) == (True, 2, 1)
    assert not disturb(print).is_interrupted


class FailingPool(InstantPool):
    """The runs of some disturbances fail: all of them, or only the repetitions."""

    def __init__(self, kind: str, *, is_repetition: bool = False) -> None:
        self._kind, self._is_repetition = kind, is_repetition

    def submit(self, task: Any, *, is_urgent: bool = False) -> "Future[RunOutcome]":
        disturbance = task.keywords.get("disturbance")
        if disturbance and disturbance.kind == self._kind and is_urgent >= self._is_repetition:
            future: Future[RunOutcome] = Future()
            future.set_exception(TimeoutError("the store is busy"))
            return future
        return super().submit(task)


@pytest.mark.parametrize(("failing", "is_repetition", "findings"), [("lost", False, 1), ("slow", True, 0)])
def test_a_failed_run_costs_only_its_disturbance(failing: str, is_repetition: bool, findings: int) -> None:
    pool: Any = FailingPool(failing, is_repetition=is_repetition)
    only = [parse(f"{kind}:create:services:default/web:1") for kind in ("lost", "slow")]
    result = Sweep(Scenario([], []), only=only)._run(pool)
    assert result.not_tried == [(f"{failing}:create:services:default/web:1", "TimeoutError: the store is busy")]
    assert len(result.findings) == findings
    assert parse(result.not_tried[0].name) not in result.judged


def test_single_undisturbed_runs_may_fail() -> None:
    class UnreliablePool(InstantPool):
        """Some of the first runs fail."""

        def __init__(self, failing: int) -> None:
            self.failing = failing

        def submit(self, task: Any, *, is_urgent: bool = False) -> "Future[RunOutcome]":
            self.failing -= 1
            future: Future[RunOutcome] = Future()
            future.set_exception(TimeoutError("the store is busy"))
            return future if self.failing >= 0 else super().submit(task)

    sweep = Sweep(Scenario([], []), only=[parse("slow:create:services:default/web:1")])
    assert sweep._run(UnreliablePool(2)).findings  # type: ignore[arg-type]
    with pytest.raises(SweepError, match="fail repeatedly without a disturbance: TimeoutError: the store is busy"):
        sweep._run(UnreliablePool(3))  # type: ignore[arg-type]


def test_an_unexpected_error_leaves_the_findings() -> None:
    def fail(line: str) -> None:
        if line.startswith("Confirmed"):
            raise ValueError("unexpected")

    result = disturb(fail)
    assert (result.error, result.is_complete, len(result.findings)) == ("ValueError: unexpected", False, 1)


def test_a_missing_program_is_an_error_before_any_cluster_starts() -> None:
    with pytest.raises(SweepError, match="there is no program no-such-program"):
        Sweep(Scenario([["no-such-program"]], [])).run()


def test_single_disturbances_are_repeated_whatever_their_kind() -> None:
    only = [parse("slow:create:services:default/web:1")]
    result = Sweep(Scenario([], []), only=only, kinds=["lost"])._run(InstantPool())  # type: ignore[arg-type]
    assert result.tried == 1


def test_a_race_is_found_without_a_disturbance() -> None:
    class RacePool(InstantPool):
        """In every second run, the program does not create its pod."""

        runs = 0

        def submit(self, task: Any, *, is_urgent: bool = False) -> "Future[RunOutcome]":
            self.runs += 1
            result = outcome("Running")
            if self.runs % 2:
                result.phases[0].append({"kind": "Pod", "metadata": {"name": "web"}})
            future: Future[RunOutcome] = Future()
            future.set_result(result)
            return future

    only = [parse("slow:create:services:default/web:1")]
    (found,) = Sweep(Scenario([], []), only=only)._run(RacePool()).findings  # type: ignore[arg-type]
    assert found.sentence == "Without any disturbance, in 2 of 5 runs no Pod web is ever created."


def test_runs_without_a_common_write_are_an_error() -> None:
    class BusyPool(InstantPool):
        """In every second run, the program has not started in time."""

        runs = 0

        def submit(self, task: Any, *, is_urgent: bool = False) -> "Future[RunOutcome]":
            future = super().submit(task)
            self.runs += 1
            if self.runs % 2:
                future.result().requests = [LoggedRequest("create", "pods", name="web", has_changed=True)]
            return future

    with pytest.raises(SweepError, match="no write of the program in common"):
        Sweep(Scenario([], []))._run(BusyPool())  # type: ignore[arg-type]


def test_the_writes_of_a_script_count_although_no_step_came_before_them() -> None:
    create, read = LoggedRequest("create", "pods"), LoggedRequest("get", "pods")
    runs = [RunOutcome(start_requests=[create, read], requests=[create]), RunOutcome(start_requests=[create, create])]
    assert usual_writes(runs) == "about 2 writes"
    assert usual_writes([RunOutcome(requests=[create])]) == "1 write"


def test_a_long_sweep_tells_how_far_it_is() -> None:
    assert progress(40, 80, 45, 120) == "40 of 80 disturbances tried, about 2 min left"
    assert progress(0, 80, 80, 120) == "0 of 80 disturbances tried"
    assert progress(80, 80, 3, 120) == "all disturbances tried, 3 repetitions left"
