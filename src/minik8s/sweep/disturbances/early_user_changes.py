"""The user is faster than the programs: changes or deletes a resource while they wait for the response to a write."""

from collections.abc import Callable, Iterator
from time import monotonic
from typing import ClassVar

from minik8s.api.fault_injection.faults import Fault
from minik8s.cluster.faults.api_faults import ApiFault
from minik8s.sweep.checks.missed_updates import missed_spec_change_effects
from minik8s.sweep.checks.unrepaired_objects import (
    unnoticed_garbage_collection,
)
from minik8s.sweep.disturbances.disturbance import Disturbance, first_step_writes
from minik8s.sweep.disturbances.injection import DisturbedRun, ExternalChangeInjection
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.observation.comparable_objects import State, comparable_state
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.end_state_problems import stuck_deletion
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.specs.schema_changes import (
    apply_change,
    most_promising_field_change,
    object_schema,
    patch_between,
)
from minik8s.sweep.undisturbed_runs import UndisturbedRuns

_HELD_S = 3.0
_COLLECTED_S = 1.0
"""How long a user waits for the garbage collector before a resource is created again."""


class UserActionDuringWrite(ExternalChangeInjection):
    """An action of the user after the store has a write of a program, and before the program gets the response."""

    group = "user"
    parts: ClassVar[tuple[str, ...]] = ("request",)

    def __init__(self, disturbance: Disturbance, run: DisturbedRun) -> None:
        super().__init__(disturbance, run)
        self._fault: ApiFault | None = None
        self._held_until_s = 0.0

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        for kind in cls.kinds if undisturbed.primary_objects else ():
            yield from (Disturbance(kind, each) for each in first_step_writes(undisturbed))

    def before_steps(self) -> None:
        moment = self.disturbance.moment
        fault = Fault("slow-answer", moment.request_filter, times=1, skip=moment.number - 1, delay_s=_HELD_S)
        self._fault = self.run.inject_fault(fault, self.stack)

    def poll(self, now_s: float) -> bool:
        if not self._held_until_s and not self.run.outcome.phases and self._fault and self._fault.hits:
            self._held_until_s = now_s + _HELD_S
            self.run.wait_for_change(self.disturbance.moment.resource.partition("/")[0])
            self.mark_disturbed()
            try:
                self.act_as_user()
            except RequestDeniedByCluster as error:
                self.end_run_as_not_injectable(f"the cluster does not allow it: {error}")
        return now_s < self._held_until_s

    def act_as_user(self) -> None:
        """Do what the user does. Raises RequestDeniedByCluster."""
        raise NotImplementedError


class DeletionDuringReconcile(UserActionDuringWrite):
    """The deletion of the resources before the programs have completed their work. Nothing may be left."""

    kinds: ClassVar = {"early-deletion": "the resource is deleted right after {request}"}

    def act_as_user(self) -> None:
        for each in self.run.undisturbed.primary_objects:
            self.run.client.delete(each)

    def run_step(self, phase: int, step: Callable[[], None]) -> None:
        if not self.hit_count or phase == len(self.run.outcome.steps):
            step()

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        if not self.hit_count:
            return super().relevant_differences(end, differences)
        return (
            []
            if end.steps_left
            else [each for each in self.without_derived_objects(differences) if each.kind == DifferenceKind.LEFT]
        )


class RecreationDuringReconcile(UserActionDuringWrite):
    """The deletion of the resources, and their creation as soon as they are gone."""

    kinds: ClassVar = {"recreated": "the resource is deleted and created again right after {request}"}
    _deleted: frozenset[str] = frozenset()  # their UIDs, until they are created again
    _deleted_s = 0.0
    _requests_before = 0

    def act_as_user(self) -> None:
        client = self.run.client
        existing = [*filter(None, map(client.get, self.run.undisturbed.primary_objects))]
        self._deleted, self._deleted_s = frozenset(each["metadata"]["uid"] for each in existing), monotonic()
        for each in existing:
            client.delete(each)

    def poll(self, now_s: float) -> bool:
        is_held = super().poll(now_s)
        if self._deleted and self._is_gone(with_dependents=now_s < self._deleted_s + _COLLECTED_S):
            self._deleted, self._requests_before = frozenset(), len(self.run.requests)
            try:
                for each in self.run.undisturbed.primary_objects:
                    self.run.client.create(each)
            except RequestDeniedByCluster as error:
                self.end_run_as_not_injectable(f"the cluster does not allow it: {error}")
            return True
        return is_held

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        if not self._deleted or self.is_over:
            # The resource may be a pool of addresses. Its deletion releases them.
            return [
                each for each in super().relevant_differences(end, differences) if each.kind != DifferenceKind.EXCHANGED
            ]
        names = self.run.undisturbed.names
        stuck = (each for each in end.documents if each["metadata"].get("uid") in self._deleted)
        return [stuck_deletion(document, end.phase, names) for document in stuck]

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        has_written = any(each.has_changed for each in self.run.requests[self._requests_before + 1 :])
        remarks = unnoticed_garbage_collection(differences, self.run.undisturbed) if has_written else []
        return remarks or super().judge_step(end, differences)

    def _is_gone(self, *, with_dependents: bool) -> bool:
        for each in self.run.changed_objects():
            owners = each["metadata"].get("ownerReferences", ()) if with_dependents else ()
            if not self._deleted.isdisjoint(one.get("uid") for one in (each["metadata"], *owners)):
                return False
        return True


class SpecChangeDuringReconcile(UserActionDuringWrite):
    """A change of the spec. It must have the effects that it has when the programs are idle."""

    kinds: ClassVar = {"early-change": "`{change}` is set in the resource right after {request}"}
    parts: ClassVar[tuple[str, ...]] = ("request", "change")

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        for resource in undisturbed.primary_objects[:1]:
            if change := most_promising_field_change(resource, object_schema(resource, undisturbed.definitions)):
                writes = (each for each in first_step_writes(undisturbed) if each.number == 1)
                yield from (Disturbance("early-change", each, change) for each in writes)

    def act_as_user(self) -> None:
        self._set_field(is_changed=True)

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        return [] if self.hit_count or self.is_over else differences

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        if not self.hit_count:
            return differences
        self.is_over = True
        self.run.wait_until_settled(is_patient=True)
        early = self._current_state()
        try:
            self._set_field(is_changed=False)
            self.run.wait_until_settled()
            # A program that has stopped working would have equal results, as it reacts to no change.
            if self._missing_object_differences() and not self.run.wait_for_recovery(
                lambda: not self._missing_object_differences()
            ):
                return self.new_failure_status_or_warning(end) or self._missing_object_differences()
            unchanged = self._current_state()
            self._set_field(is_changed=True)
            self.run.wait_until_settled()
        except RequestDeniedByCluster as error:
            self.end_run_as_not_injectable(f"the cluster does not allow to undo the change: {error}")
            return []
        return self.without_derived_objects(missed_spec_change_effects(early, unchanged, self._current_state()))

    def _set_field(self, *, is_changed: bool) -> None:
        original = self.run.undisturbed.primary_objects[0]
        versions = original, apply_change(original, self.disturbance.change)
        self.run.client.patch(original, patch_between(*(versions if is_changed else reversed(versions))))

    def _missing_object_differences(self) -> list[Difference]:
        return [
            each for each in self.without_derived_objects(self.run.differences()) if each.kind == DifferenceKind.MISSING
        ]

    def _current_state(self) -> State:
        return comparable_state(self.run.changed_objects(), self.run.undisturbed.names)
