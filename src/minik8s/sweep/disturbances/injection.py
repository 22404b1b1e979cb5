"""What a class of disturbances consists of: its kinds, where they apply, what each does to a run, and what counts.

A class is a subclass of `DisturbanceInjection` in a file of its own, and a line in `catalog.CLASSES`.
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from datetime import UTC, datetime
from enum import Enum, auto
from typing import ClassVar, Protocol

from minik8s.api.fault_injection.faults import Fault
from minik8s.cluster.faults.api_faults import ApiFault
from minik8s.harness.changes import StoreChange
from minik8s.sweep.checks.harm_classification import (
    affects_existence_or_health,
    is_derived_object_id,
    without_rehashed_objects,
)
from minik8s.sweep.checks.observed_run import ObservedRun
from minik8s.sweep.checks.reported_failures import new_failure_status_or_warning
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.object_client import ObjectClient
from minik8s.sweep.observation.differences import Difference, is_harmful
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.undisturbed_runs import UndisturbedRuns
from minik8s.testing.fault_injection import FaultInjection


class DisturbedRun(ObservedRun, Protocol):
    """What a disturbance can see of its run, and do to it."""

    cluster: FaultInjection
    client: ObjectClient
    """Makes requests as an administrator."""
    recover_s: float

    def inject_fault(self, fault: Fault, stack: ExitStack) -> ApiFault:
        """Inject a fault for the requests of the programs, until the stack is closed."""

    def restart_programs(self, user: str = "") -> None:
        """Kill the program of a user, or else all, and start them again."""

    def use_previous_release(self, *, is_used: bool) -> None:
        """Stop the programs, and choose which release starts next."""

    def wait_for_change(self, resource: str) -> StoreChange | None:
        """Return a change of a resource that the run has not judged yet; None if none comes soon."""

    def wait_until_settled(self, *, is_patient: bool = False) -> None:
        """Wait until nothing changes any more. `is_patient`: in repetitions, give the programs time to recover."""

    def wait_for_recovery(self, is_done: Callable[[], bool]) -> bool:
        """Wait until the run has settled with a condition met, for as long as programs may take to recover."""


class Nature(Enum):
    """What a program owes its users after a disturbance."""

    TRANSIENT = auto()
    """The fault passes, and changes no object. The run must end as an undisturbed one does."""
    EXTERNAL = auto()
    """Somebody changes objects. The run may end differently, but the work must end."""
    PERMANENT = auto()
    """The fault lasts, so the program may wait or try again for ever."""


class DisturbanceInjection:
    """One disturbance in one run. The run calls each method at its time, and closes `stack` at its end."""

    kinds: ClassVar[Mapping[str, str]]
    """Kind → the clause that describes it, with `{request}`, `{object}` and `{change}`."""
    group: ClassVar[str]
    """The value of `--kinds` that selects this class together with similar ones."""
    nature: ClassVar[Nature] = Nature.EXTERNAL
    parts: ClassVar[tuple[str, ...]] = ("request",)
    """What an ID has after its kind: a `request` or an `object`, and a `change`."""

    def __init__(self, disturbance: Disturbance, run: DisturbedRun) -> None:
        self.disturbance, self.run, self.stack = disturbance, run, ExitStack()
        self.delay_s = 0.0
        """For this time after a change, nothing may happen only because of the disturbance."""
        self.is_over = False
        """Whether the steps after the current one are left out."""
        self.compare_again: Callable[[], list[Difference]] | None = None
        """Returns the current differences, if the disturbance has another reference than the undisturbed runs."""

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterable[Disturbance]:
        """Return the disturbances of this class that can make a difference."""
        raise NotImplementedError

    @property
    def hit_count(self) -> int:
        """How often the disturbance has taken effect."""
        raise NotImplementedError

    @property
    def has_result(self) -> bool:
        """Whether no further wait can change the result of the run."""
        return False

    def before_start(self) -> None:
        """Act before the programs start."""

    def before_steps(self) -> None:
        """Act when the programs are ready."""

    def run_step(self, phase: int, step: Callable[[], None]) -> None:
        """Make a step of the scenario, or something in its place. The last one is the deletion."""
        step()

    def after_first_step(self) -> bool:
        """Act when the first step has ended as expected. Returns whether the run must settle again."""
        return False

    def poll(self, now_s: float) -> bool:
        """Act while the run waits. Returns whether the disturbance still holds a program up."""
        return False

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        """Return which differences from the undisturbed runs count. The run waits for them to pass."""
        return differences

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference] | None:
        """Return the result of a step that has settled with these relevant differences.

        None: the step is judged as any other, and objects that were deleted and created again count, too.
        """
        return None


class ExternalChangeInjection(DisturbanceInjection):
    """A disturbance in which somebody changes objects, so that not every difference is the fault of the programs.

    By default, it counts which objects exist and whether they work, unless the programs report a refusal.
    """

    parts: ClassVar[tuple[str, ...]] = ()
    _earlier_events = 0

    @property
    def hit_count(self) -> int:
        return int(bool(self.run.outcome.disturbed_at) and not self.run.outcome.obstacle)

    def mark_disturbed(self) -> None:
        """Note that the disturbance takes effect."""
        self.run.outcome.disturbed_at = f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        self._earlier_events = len(self.run.events())

    def end_run_as_not_injectable(self, obstacle: str) -> None:
        """Note why the disturbance cannot take effect, and end the run."""
        self.run.outcome.obstacle, self.is_over = obstacle, True

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        if self.run.outcome.obstacle:
            return []
        if not self.hit_count:
            return differences
        own = without_rehashed_objects(self.without_derived_objects(differences))
        return [*filter(affects_existence_or_health, own)]

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        return (
            any(map(is_harmful, differences)) and end.steps_left and self.new_failure_status_or_warning(end)
        ) or differences

    def new_failure_status_or_warning(self, end: StateAfterStep) -> list[Difference]:
        """Return a remark if the programs have reported in a resource that they cannot or will not go on."""
        undisturbed, events = self.run.undisturbed, self.run.events()[self._earlier_events :]
        return new_failure_status_or_warning(end, undisturbed, events)

    def without_derived_objects(self, differences: Iterable[Difference]) -> list[Difference]:
        """Leave out the differences of objects that Kubernetes derives from others."""
        return [each for each in differences if not is_derived_object_id(each.object, self.run.undisturbed)]
