"""Runs a scenario once, with at most one disturbance, and waits until nothing changes any more."""

import json
import threading
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from time import monotonic, sleep

import msgspec

from minik8s.api.faults import Fault
from minik8s.api.request_filter import RequestFilter
from minik8s.cluster.calls.request_log import LoggedRequest
from minik8s.cluster.faults.requests import ApiFault, api_fault
from minik8s.sweep.disturbances.disturbance import (
    CHANGED,
    DELAYS,
    FAILURES,
    KILLS,
    REFUSALS,
    RESTARTED,
    SLOW_S,
    USER,
    Disturbance,
    is_repeated,
    readiness,
)
from minik8s.sweep.disturbances.schema_changes import merge_patch, value_at
from minik8s.sweep.observation.changes import ChangedObjects, RequestLogReader, StoreChange, resource_of
from minik8s.sweep.observation.outcomes import Baseline, RunOutcome
from minik8s.sweep.setup.program import Programs
from minik8s.sweep.setup.scenario import Scenario, Step, deletion_of, wait
from minik8s.testing.cluster_handle import KubectlError
from minik8s.testing.fault_injection import FaultInjection

_POLL_EVERY_S = 0.1
_EXECUTED_S = 3.0
"""How long a killed program's last write may take until the store has it."""
_START_S = 30.0
"""How long a program may take to start its watches, and to become the leader."""
_FAILED_STARTS = 3
"""A program that fails more often than this without changing any object is not waited for."""
_LOAD_S = 5.0
"""Longer waits are for pauses between retries, which do not take longer on a busy machine."""
_BUSY_S = 120.0
"""How long a program may use the CPU without changing any object."""
_REFUSED_S = 60.0
"""How long requests are refused if the program does not repeat them as often as the disturbance says."""


class RunTimeouts(msgspec.Struct, frozen=True):
    """How long nothing may change until a run counts as settled, and when it counts as endless."""

    settle_s: float = 3.0
    """An undisturbed run has settled when nothing has changed for this time."""
    match_s: float = 0.3
    """A disturbed run has settled when its objects are as expected, and nothing has changed for this time."""
    recover_s: float = 8.0
    """A disturbed run has settled with other objects when nothing has changed for this time."""
    endless_s: float = 30.0
    """A run that changes objects for this time longer will not settle."""
    script_s: float = 30.0
    """How long a script may be idle between two of its steps, unless `recover_s` is longer."""
    is_brief: bool = False
    """Whether a run ends at the first step after which the objects are not as expected."""


class SweepCancelled(Exception):
    """Raised in a run when the whole sweep has ended or was cancelled."""


@dataclass(frozen=True)
class RunEnvironment:
    """The cluster, the programs under test and the request logs that all runs in one cluster share."""

    cluster: FaultInjection
    programs: Programs
    requests: RequestLogReader
    """The requests of the programs."""
    user_requests: RequestLogReader
    """The requests of the steps."""
    passed_s: Callable[[], float]
    """Returns how much time has passed since the last call, without that in which the cluster waited for a CPU."""
    make_request: Callable[[], None]
    """Makes a short request to the cluster. It takes longer if the cluster has much to do."""
    cancelled: threading.Event
    """Set when the whole sweep ends or is cancelled. The run then raises SweepCancelled."""


class Run:
    """One run of a scenario in a cluster that is in its base state."""

    def __init__(
        self, environment: RunEnvironment, objects: ChangedObjects, timeouts: RunTimeouts, readiness: frozenset[str]
    ) -> None:
        """Prepare a run. `readiness`: see `disturbances.readiness`."""
        self._environment, self._objects, self._timeouts, self._readiness = environment, objects, timeouts, readiness
        self._cluster, self._programs = environment.cluster, environment.programs
        self._request_log = environment.requests
        self._missing = set(readiness)
        self._is_ready = self._programs.are_running
        self._start_s = self._script_s = self._poll_s = 0.0
        self._exits = 0  # how often the programs had failed when an object changed last
        self._scripts: frozenset[int] | None = frozenset()  # the programs that must end; None: not known yet
        self._requests: list[LoggedRequest] = []
        self._fault: ApiFault | None = None
        self._kills = self._is_stale = self._is_slow = False
        self._delay_s = 0.0  # During this time, nothing may happen only because of the disturbance.
        self._failed_write: RequestFilter | None = None  # the write to whose failure the program must react
        self._hits = 0  # how many requests the disturbance has affected
        self._last_hit_s = 0.0
        self._stack = ExitStack()
        self._refusal: ExitStack | None = None  # ends a disturbance that refuses several requests
        self.outcome = RunOutcome()

    def execute(self, scenario: Scenario, disturbance: Disturbance | None, baseline: Baseline | None) -> RunOutcome:
        """Run the scenario, and return how it ended."""
        outcome = self.outcome
        if baseline or scenario.steps[0][1] is wait:
            self._scripts = baseline.scripts if baseline else None
        with ExitStack() as stack:
            if disturbance and disturbance.moment.is_at_start:
                self._disturb(disturbance, stack)
            self._request_log.new()
            if not self._programs.are_running:
                self._programs.start()
                delay_s, self._delay_s = self._delay_s, 0.0  # No events can come late before the first step.
                self._settle(None if baseline is None else lambda: True)
                self._delay_s = delay_s
                outcome.start_requests = self._take_requests()
                outcome.readiness = readiness(outcome.start_requests)
            if disturbance and not disturbance.moment.is_at_start and disturbance.kind != RESTARTED:
                self._disturb(disturbance, stack)
            self._environment.user_requests.new()
            for phase, step in enumerate([*(step for _, step in scenario.steps), self._deletion(scenario)]):
                self._run_step(step)
                matcher = _matcher(baseline, phase, self._objects) if baseline else None
                is_expected = self._settle(matcher)
                if disturbance and disturbance.kind == CHANGED and phase == 0 and is_expected:
                    self._change(disturbance)
                    is_expected = self._settle(matcher)
                elif disturbance and disturbance.kind == RESTARTED and phase == 0 and is_expected:
                    self._disturb(disturbance, stack)
                    self._restart({program.user for program in self._programs.programs})
                    is_expected = self._settle(matcher)
                outcome.phases.append(self._objects.documents())
                if not is_expected and self._timeouts.is_brief:
                    break
            outcome.requests = self._take_requests()
            outcome.hits += len(self._fault.hits) if self._fault else 0
        outcome.exit_codes, outcome.ended = self._programs.exit_codes, self._programs.ended
        outcome.program_events = self._programs.events
        outcome.log = self._programs.end_of_log()
        outcome.changes, outcome.changed = self._objects.all(), self._objects.resources()
        return outcome

    def _disturb(self, disturbance: Disturbance, stack: ExitStack) -> None:
        if disturbance.kind == CHANGED:
            return
        own = stack.enter_context(ExitStack())
        self._fault = own.enter_context(api_fault(self._cluster.record, self._cluster.directory, disturbance.fault))
        self._refusal = own if disturbance.kind in REFUSALS else None
        self._kills = disturbance.kind in KILLS
        self._is_stale, self._is_slow = disturbance.kind == "stale", disturbance.kind == "slow"
        self._delay_s = SLOW_S if disturbance.kind in DELAYS else 0.0
        self._failed_write = disturbance.moment.filter if disturbance.kind in FAILURES else None
        self._stack = stack

    def _deletion(self, scenario: Scenario) -> Step:
        def delete(cluster: FaultInjection) -> None:
            by_programs = [] if scenario.steps[0][1] is not wait else self.outcome.start_requests
            requests = [*by_programs, *self._environment.user_requests.new()]
            for step in scenario.deletion or [deletion_of(requests)]:
                step(cluster)

        return delete

    def _run_step(self, step: Step) -> None:
        try:
            step(self._cluster)
        except (AssertionError, KubectlError) as error:
            self.outcome.failure = self.outcome.failure or str(error)
        except Exception as error:  # A test can use any client, which has its own exceptions.
            text = "".join([*traceback.format_exception_only(error), *traceback.format_exception(error)])
            self.outcome.failure = self.outcome.failure or text

    def _change(self, disturbance: Disturbance) -> None:
        """Change a field of a custom resource, wait until the programs have reacted, and change it back."""
        moment = disturbance.moment
        text, _, value = disturbance.change.partition("=")
        path = text.split(".")
        place = (f"{moment.resource}/{moment.name}", "-n", moment.namespace or "default")
        before = json.loads(self._cluster.kubectl("get", *place, "-o", "json"))
        for patch in (merge_patch(before, path, json.loads(value)), merge_patch(before, path, value_at(before, path))):
            try:
                self._cluster.kubectl("patch", *place, "--type=merge", "-p", json.dumps(patch))
            except KubectlError:
                return  # A webhook or a validation rule does not allow the change.
            if not self.outcome.hits:
                self.outcome.hits = 1
                self._settle(None)

    def _settle(self, is_expected: Callable[[], bool] | None) -> bool:
        """Wait until nothing has changed for some time. If the objects are as expected, the time is short.

        Returns whether they are.
        """
        timeouts = self._timeouts
        long_s = self._delay_s + (timeouts.settle_s if is_expected is None else timeouts.recover_s)
        matches: bool | None = None
        last: list[StoreChange] = []
        waited_s = quiet_s = 0.0
        begun_s = changed_s = monotonic()
        self._environment.passed_s()
        while True:
            if self._environment.cancelled.wait(_POLL_EVERY_S):
                raise SweepCancelled
            self._poll_s = self._environment.passed_s()
            waited_s += self._poll_s
            quiet_s += self._poll_s
            is_over = quiet_s >= min(long_s, _LOAD_S) and monotonic() - changed_s >= long_s
            is_due = is_expected is not None and matches is None and quiet_s >= self._delay_s + timeouts.match_s
            if is_over or is_due:  # What the cluster has yet to do comes before the response.
                self._environment.make_request()
            if new := self._objects.new():
                last += new
                self._exits, self._script_s = len(self._programs.exit_codes), 0.0
            if self._interrupt(new) or self._is_active() or new:
                quiet_s, matches = 0.0, None
            if not quiet_s:
                changed_s = monotonic()
            elif is_over:
                return is_expected is None
            elif is_expected and is_due:
                matches = is_expected()
                if matches:
                    return True
            if waited_s > long_s + timeouts.endless_s and (last or waited_s > _BUSY_S):
                recent_s = long_s * (monotonic() - begun_s) / waited_s  # On a busy machine, writes take longer, too.
                self.outcome.unsettled_changes += [each for each in last if each.at_s > monotonic() - recent_s]
                return is_expected is None

    def _interrupt(self, new: list[StoreChange]) -> bool:
        """Kill and restart the programs if the disturbance says so, and its write was executed.

        `new`: the changes since the last call.
        """
        if not (self._kills and self._fault and self._fault.hits):
            return False
        self._kills = False
        hit = self._fault.hits[0]
        deadline_s = monotonic() + _EXECUTED_S
        while not (written := [each for each in new if resource_of(each.key) == hit.resource.partition("/")[0]]):
            if monotonic() > deadline_s:
                break
            sleep(_EXECUTED_S / 100)
            new += self._objects.new()
        if self._is_stale and written:
            self._show_old_state(written[0].revision - 1)
        self._restart({hit.user})
        return True

    def _restart(self, users: set[str]) -> None:
        """Kill the programs of these users, and start them again."""
        self._read_requests()
        self._is_ready, self._missing, self._start_s = False, set(self._readiness), 0.0
        for user in users:
            self._programs.restart_killed(user)

    def _is_disturbed(self) -> bool:
        """Whether a program waits for a delayed request, still gets refusals, or has yet to repeat a failed write."""
        if not self._fault:
            return False
        if (hits := len(self._fault.hits)) > self._hits:
            self._hits, self._last_hit_s = hits, monotonic()
        since_s = monotonic() - self._last_hit_s
        if self._refusal and self._hits:
            wait_s = min(self._timeouts.recover_s, _REFUSED_S)
            if self._hits < self._fault.times and since_s < wait_s:
                return True
            self._refusal.close()  # Later attempts succeed.
            self._refusal = None
        if self._failed_write and self._hits and since_s < SLOW_S:
            self._read_requests()
            return not is_repeated(self._requests, self._failed_write)
        return self._is_slow and since_s < SLOW_S

    def _is_active(self) -> bool:
        """Whether the programs are working, or are expected to react to the disturbance."""
        self._programs.restart_failed()
        is_busy, is_starting, is_disturbed = self._programs.is_busy(), self._is_starting(), self._is_disturbed()
        if len(self._programs.exit_codes) - self._exits > _FAILED_STARTS + self._hits:
            return is_disturbed  # It would start and fail for ever.
        if is_busy or is_starting or is_disturbed:
            self._script_s = 0.0
            return True
        return self._is_unfinished()

    def _is_unfinished(self) -> bool:
        """Whether a script has yet to end. It may be idle between two of its steps."""
        ended, programs = self._programs.ended, self._programs.programs
        left = (frozenset(range(len(programs))) if self._scripts is None else self._scripts) - ended
        if not left:
            return False
        if self._scripts is None and ended:  # Those beside a script are controllers if they watch.
            self._read_requests()
            if {programs[number].user for number in left} <= self._request_log.watching:
                return False
        self._script_s += self._poll_s
        return self._script_s < max(self._timeouts.recover_s, self._timeouts.script_s)

    def _show_old_state(self, revision: int) -> None:
        """Let the programs see old objects first when they start, and newer ones later."""
        programs = RequestFilter(user=f"{USER}:*", user_agent="*")
        late = Fault("watch-slow", programs, delay_s=SLOW_S)
        for fault in (Fault("stale", programs, revision=revision), late):
            self._stack.enter_context(api_fault(self._cluster.record, self._cluster.directory, fault))

    def _is_starting(self) -> bool:
        """Whether the programs have yet to start their watches, to elect a leader, or to make their first request."""
        if self._is_ready:
            return False
        self._read_requests()
        self._is_ready = bool(self._requests) and not self._missing
        self._start_s += self._poll_s
        return not self._is_ready and self._start_s < _START_S

    def _read_requests(self) -> None:
        new = self._request_log.new()
        self._missing -= readiness(new)
        self._requests += new

    def _take_requests(self) -> list[LoggedRequest]:
        self._read_requests()
        requests, self._requests = self._requests, []
        return sorted(requests, key=lambda each: each.at)  # The log has them in the order of their responses.


def _matcher(baseline: Baseline, phase: int, objects: ChangedObjects) -> Callable[[], bool]:
    return lambda: not baseline.phase_differences(phase, objects.documents())
