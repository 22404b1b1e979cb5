"""Somebody else deletes or edits an object of the programs, or evicts a pod.

Many programs leave some objects alone on purpose. So an object that is not repaired is only a finding if the next
reconciliation repairs it: the program wants the object as it was, and has missed its change.
"""

from base64 import b64encode
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, ClassVar

from minik8s.sweep.disturbances.disturbance import Disturbance, DisturbanceTarget
from minik8s.sweep.disturbances.field_values import MARK
from minik8s.sweep.disturbances.harm_classification import is_made_by_builtin_controller
from minik8s.sweep.disturbances.injection import ExternalChangeInjection
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.disturbances.schema_changes import Path, merge_patch, value_at
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.observation.comparable_objects import Document, ObjectId, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.end_state_problems import custom_resources, status_text
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.why.conditions import overall_readiness

_PER_KIND = 3
"""Further objects of the same kind are usually made by the same code."""
_IRREPLACEABLE = ("Namespace", "CustomResourceDefinition", "PersistentVolume", "PersistentVolumeClaim")
"""No program can undo the deletion of these."""
_IMAGES = (
    ("spec", "template", "spec", "containers", "0", "image"),
    ("spec", "jobTemplate", "spec", "template", "spec", "containers", "0", "image"),
    ("spec", "containers", "0", "image"),
)
_MAPS = (("data",), ("spec", "selector"), ("spec", "selector", "matchLabels"))
_SECRET_VALUE = b64encode(f"edited by {MARK}".encode()).decode()
"""It differs from the mark, as reports hide the values of Secrets wherever they occur."""


def field_to_edit(document: Document) -> Path | None:
    """Return a field that only the creator of an object can have set, and that may be edited."""
    if document["kind"] == "Job" or document.get("immutable"):
        return None
    keys = (
        (*path, key)
        for path in _MAPS
        if isinstance(entries := value_at(document, path), dict)
        for key in sorted(entries)
    )
    paths = (*_IMAGES, *keys, ("rules", "0", "verbs", "0"))
    return next((path for path in paths if isinstance(value_at(document, path), str)), None)


def first_of_each_kind(objects: list[ObjectId]) -> list[ObjectId]:
    """Return the first few objects of each kind."""
    ordered = sorted(objects)
    return [one for one in ordered if one in [each for each in ordered if each.kind == one.kind][:_PER_KIND]]


class ObjectDeletionInjection(ExternalChangeInjection):
    """The deletion of an object that the programs have created."""

    kinds: ClassVar = {"deleted": "somebody deletes {object}"}
    group, parts = "others", ("object",)

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        for each in first_of_each_kind([*undisturbed.created_objects] if undisturbed.primary_objects else []):
            is_finished = each.kind in ("Job", "Pod") and each not in undisturbed.long_running_pods
            if each.kind not in _IRREPLACEABLE and not is_finished:
                yield Disturbance("deleted", DisturbanceTarget.for_object(each))

    @property
    def target(self) -> ObjectId:
        """The object that is disturbed."""
        moment = self.disturbance.moment
        return ObjectId((moment.resource, moment.namespace, moment.name))

    def after_first_step(self) -> bool:
        alike = [
            each for each in self.run.changed_objects() if object_id(each, self.run.undisturbed.names) == self.target
        ]
        if not alike:
            self.end_run_as_not_injectable("the object does not exist")
            return False
        self.mark_disturbed()
        try:
            self.damage_object(alike[0])
        except RequestDeniedByCluster as error:
            self.end_run_as_not_injectable(f"the cluster does not allow it: {error}")
        return not self.is_over

    def damage_object(self, document: Document) -> None:
        """Disturb the object. Raises RequestDeniedByCluster."""
        self.run.client.delete(document)
        self.run.wait_for_change(self.run.undisturbed.resource_of(document["kind"]))

    def is_damaged(self) -> bool:
        """Whether the object has yet to be repaired."""
        own = (each for each in self.run.differences() if each.object == self.target)
        return any(each.kind == DifferenceKind.MISSING or each.path == "metadata.deletionTimestamp" for each in own)

    def is_managed_by_program(self) -> bool:
        """Whether a program that repairs the object in a later reconciliation shows that it looks after it."""
        return self.run.undisturbed.is_object_read_by_program(self.target)

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        is_own = not (end.phase or is_made_by_builtin_controller(self.target.kind, self.run.undisturbed))
        if self.hit_count and is_own and self.is_damaged():
            # The other differences follow from it.
            return [Difference(DifferenceKind.UNREPAIRED, end.phase, self.target)]
        return super().relevant_differences(end, differences)

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        if [each.kind for each in differences] != [DifferenceKind.UNREPAIRED]:
            return super().judge_step(end, differences)
        if refusal := self.new_failure_status_or_warning(end):
            return refusal
        occasion = self._provoke_reconciliation()
        if not self.run.wait_for_recovery(lambda: not self.is_damaged()):
            return [Difference(DifferenceKind.ABANDONED, end.phase, self.target, actual=f"even if {occasion}")]
        kind = DifferenceKind.UNREPAIRED if self.is_managed_by_program() else DifferenceKind.ABANDONED
        return [Difference(kind, end.phase, self.target, actual=f"until {occasion}")]

    def _provoke_reconciliation(self) -> str:
        """Make the programs reconcile all resources, and return a clause that says how."""
        # Such programs often filter changes of annotations.
        if self.run.undisturbed.is_kind_in_informer_cache(self.target.kind):
            self.run.restart_programs()
            return "the program restarts"
        for each in self.run.undisturbed.primary_objects:
            with suppress(RequestDeniedByCluster):
                self.run.client.patch(each, {"metadata": {"annotations": {MARK: "touched"}}})
        return "the resource changes"


class ObjectEditInjection(ObjectDeletionInjection):
    """A change of a field that the programs have set."""

    kinds: ClassVar = {"edited": "somebody edits {object}"}
    _edit: tuple[Document, Path, Any] | None = None

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        editable = [each for each, document in undisturbed.created_objects.items() if field_to_edit(document)]
        for each in first_of_each_kind(editable if undisturbed.primary_objects else []):
            yield Disturbance("edited", DisturbanceTarget.for_object(each))

    def damage_object(self, document: Document) -> None:
        if not (path := field_to_edit(document)):
            raise RequestDeniedByCluster("the object has no field that can be edited")
        value = _SECRET_VALUE if document["kind"] == "Secret" else MARK
        self.run.client.patch(document, merge_patch(document, path, value))
        self._edit = document, path, value

    def is_damaged(self) -> bool:
        assert self._edit
        document, path, value = self._edit
        return bool(value_at(self.run.client.get(document), path) == value)

    def is_managed_by_program(self) -> bool:
        return True


class PodEvictionInjection(ObjectDeletionInjection):
    """The eviction of a running pod, as when its node is drained."""

    kinds: ClassVar = {"pod-evicted": "{object} is evicted"}
    group = "cluster"

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        for each in first_of_each_kind([*undisturbed.long_running_pods] if undisturbed.primary_objects else []):
            yield Disturbance("pod-evicted", DisturbanceTarget.for_object(each))

    def damage_object(self, document: Document) -> None:
        self.run.client.evict(document)
        self.run.wait_for_change("pods")

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        """Every cluster evicts pods. A program need not replace them, but must not pretend that they run."""
        found, resources = super().judge_step(end, differences), custom_resources(self.run.changed_objects())
        is_abandoned = [each.kind for each in found] == [DifferenceKind.ABANDONED] and self.is_damaged()
        if is_abandoned and resources and all(overall_readiness(each).is_ready for each in resources):
            how = f"although the status of its resource stays {status_text(resources[0])}"
            return [Difference(DifferenceKind.UNREPAIRED, end.phase, self.target, actual=how)]
        return found
