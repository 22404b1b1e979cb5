"""Plans disturbances of the writes that programs only make while they recover from another disturbance. Pure."""

from msgspec.structs import replace

from minik8s.sweep.disturbances.disturbance import KINDS, Disturbance, writes_as_disturbance_targets
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.sweep.undisturbed_runs import UndisturbedRuns

SECOND_FAULT = "second-fault"
"""The value of `--kinds` that adds them to the other kinds."""
SECOND_KINDS = ("error", "conflict", "lost", "killed")


class RecoveryFaultPlanner:
    """Knows the writes that are disturbed already, so that each new one is disturbed after a single first fault."""

    def __init__(self, undisturbed: UndisturbedRuns) -> None:
        self._names = undisturbed.names
        requests = (part for run in undisturbed.runs for part in (run.start_requests, run.requests))
        self._known = {
            replace(each, number=1) for part in requests for each in writes_as_disturbance_targets(part, self._names)
        }

    def plan_after(self, first: Disturbance, outcome: RunOutcome) -> list[Disturbance]:
        """Return the second faults for the new writes of a run that has recovered."""
        # Other runs have other names or objects, and so other writes, from their beginning.
        if first.then or first.change or not first.moment.resource:
            return []
        new = []
        for each in writes_as_disturbance_targets(outcome.requests, self._names):
            if replace(each, number=1) not in self._known:
                self._known.add(replace(each, number=1))
                new.append(each)
        return [
            replace(first, then=Disturbance(kind, each))
            for each in new
            for kind in SECOND_KINDS
            if each.verb in KINDS[kind][1]
        ]
