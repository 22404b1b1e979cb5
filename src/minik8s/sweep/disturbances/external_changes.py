"""Somebody else deletes or edits an object of the programs, or evicts a pod.

Many programs leave some objects alone on purpose. So an object that is not repaired is only a finding with evidence
that the program wants it as it was: the next reconciliation repairs it, or the program repairs its other objects.
"""

from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import suppress
from http import HTTPStatus
from typing import ClassVar

from msgspec.structs import replace

from minik8s.harness.stack_traces import find_stack_traces
from minik8s.sweep.disturbances.components import WORKLOADS
from minik8s.sweep.disturbances.disturbance import Disturbance, DisturbanceTarget
from minik8s.sweep.disturbances.field_values import MARK
from minik8s.sweep.disturbances.foreign_fields import update_resource
from minik8s.sweep.disturbances.harm_classification import is_derived_object_id
from minik8s.sweep.disturbances.injection import ExternalChangeInjection
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.disturbances.object_parts import may_be_left_alone, missing_parts, removable_parts, without_parts
from minik8s.sweep.disturbances.pod_changes import template_changes
from minik8s.sweep.disturbances.schema_changes import (
    Path,
    merge_patch,
    object_schema,
    patch_between,
    value_at,
)
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.observation.comparable_objects import Document, ObjectId, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference, is_harmful
from minik8s.sweep.observation.end_state_problems import custom_resources, status_text
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.why.conditions import overall_readiness

_NOT_REPAIRED = (DifferenceKind.UNREPAIRED, DifferenceKind.ABANDONED)
_PER_KIND = 3
"""Further objects of the same kind are usually made by the same code."""
_USUALLY_REPAIRED = ("Deployment", "StatefulSet", "DaemonSet", "Service", "ConfigMap")
"""Objects of these kinds show whether a program repairs objects at all."""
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
    paths = (*_IMAGES, *keys, ("rules", "0", "verbs", "0"), ("subjects", "0", "name"))
    return next((path for path in paths if isinstance(value_at(document, path), str)), None)


def first_of_each_kind(objects: list[ObjectId], count: int = _PER_KIND) -> list[ObjectId]:
    """Return the first few objects of each kind."""
    ordered = sorted(objects)
    return [one for one in ordered if one in [each for each in ordered if each.kind == one.kind][:count]]


class ObjectDeletionInjection(ExternalChangeInjection):
    """The deletion of an object that the programs have created."""

    kinds: ClassVar = {"deleted": "somebody deletes {object}"}
    group, parts = "others", ("object",)
    _other_damage: ClassVar = "deletes"
    """The verb that a finding uses for the damage: "somebody deletes other objects, too". Subclasses have their own."""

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

    def damage_other_object(self, document: Document) -> Callable[[], bool]:
        """Disturb another object, and return a function that tells whether it is repaired."""
        client, uid = self.run.client, document["metadata"]["uid"]
        client.delete(document)
        return lambda: (client.get(document) or document)["metadata"]["uid"] != uid

    def is_managed_by_program(self) -> bool:
        """Whether a program that repairs the object in a later reconciliation shows that it looks after it."""
        return self.run.undisturbed.is_object_read_by_program(self.target)

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        is_own = not (end.phase or is_derived_object_id(self.target, self.run.undisturbed))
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
        if others := self._other_objects():
            self.run.wait_until_settled()
            if self.is_damaged() and (found := self._compare_with_others(others, occasion)):
                return [found]
        if not self.run.wait_for_recovery(lambda: not self.is_damaged()):
            return [self._never_repaired(occasion)]
        kind = DifferenceKind.UNREPAIRED if self.is_managed_by_program() else DifferenceKind.ABANDONED
        return [Difference(kind, end.phase, self.target, actual=f"until {occasion}")]

    def _other_objects(self) -> list[ObjectId]:
        """Return the objects whose repair would show that the program should repair the disturbed one, too."""
        undisturbed, is_deleted = self.run.undisturbed, self.disturbance.kind == "deleted"
        document = undisturbed.created_objects.get(self.target)
        if not document or may_be_left_alone(document, undisturbed.usual_documents, is_deleted=is_deleted):
            return []
        others = (each for each in undisturbed.created_objects if each != self.target)
        return first_of_each_kind([each for each in others if each.kind in _USUALLY_REPAIRED], 1)

    def _compare_with_others(self, others: list[ObjectId], occasion: str) -> Difference | None:
        """Disturb other objects in the same way, and return the verdict. None if none of them can be disturbed."""
        repairs = {}
        for each in self.run.changed_objects():
            if (one := object_id(each, self.run.undisturbed.names)) in others:
                with suppress(RequestDeniedByCluster):
                    repairs[one] = self.damage_other_object(each)
        if not repairs:
            return None
        self.run.wait_for_recovery(lambda: not self.is_damaged() or any(each() for each in repairs.values()))
        self.run.wait_until_settled()
        kind, how = DifferenceKind.ABANDONED, f"even if {occasion}"
        if not self.is_damaged():
            how = f"until {occasion} and somebody {self._other_damage} other objects, too"
            kind = DifferenceKind.UNREPAIRED if self.is_managed_by_program() else kind
        elif repaired := next((one for one, is_repaired in repairs.items() if is_repaired()), None):
            kind, how = DifferenceKind.UNREPAIRED, f"{how}, although the program does repair {repaired}"
        else:
            return self._never_repaired(occasion)
        return Difference(kind, 0, self.target, actual=how)

    def _never_repaired(self, occasion: str) -> Difference:
        """Return a remark, unless the programs cannot update a resource any more whose workload is deleted."""
        run, undisturbed = self.run, self.run.undisturbed
        if self.disturbance.kind == "deleted" and self.target.kind in WORKLOADS:
            sample, requests = undisturbed.primary_objects[0], len(run.requests)
            update_resource(run, sample, template_changes(sample, object_schema(sample, undisturbed.definitions)))
            writes = (each for each in run.requests[requests:] if each.is_write and each.code == HTTPStatus.NOT_FOUND)
            places = {(each.resource, undisturbed.names.name_pattern(each.name)) for each in writes}
            if (undisturbed.resource_of(self.target.kind), self.target.name) in places and self.is_damaged():
                how = "even if the spec changes: the program tries to update it, and does not create it"
                return Difference(DifferenceKind.UNREPAIRED, 0, self.target, actual=how)
        return Difference(DifferenceKind.ABANDONED, 0, self.target, actual=f"even if {occasion}")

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
    _other_damage: ClassVar = "edits"
    _is_repaired: Callable[[], bool] | None = None

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        editable = [each for each, document in undisturbed.created_objects.items() if field_to_edit(document)]
        for each in first_of_each_kind(editable if undisturbed.primary_objects else []):
            yield Disturbance("edited", DisturbanceTarget.for_object(each))

    def damage_object(self, document: Document) -> None:
        self._is_repaired = self.damage_other_object(document)

    def damage_other_object(self, document: Document) -> Callable[[], bool]:
        if not (path := field_to_edit(document)):
            raise RequestDeniedByCluster("the object has no field that can be edited")
        value = _SECRET_VALUE if document["kind"] == "Secret" else MARK
        self.run.client.patch(document, merge_patch(document, path, value))
        return lambda: bool(value_at(self.run.client.get(document), path) != value)

    def is_damaged(self) -> bool:
        assert self._is_repaired
        return not self._is_repaired()

    def is_managed_by_program(self) -> bool:
        return True


class PartsRemovalInjection(ObjectEditInjection):
    """The removal of all optional parts of an object. Programs often read a list or a map without checking it."""

    kinds: ClassVar = {"stripped": "somebody removes the optional parts of {object}"}
    _original: Document | None = None

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        with_parts = [each for each, document in undisturbed.created_objects.items() if removable_parts(document)]
        for each in first_of_each_kind(with_parts if undisturbed.primary_objects else [], 2):
            yield Disturbance("stripped", DisturbanceTarget.for_object(each))

    @property
    def has_result(self) -> bool:
        return bool(self.hit_count and self.run.exit_codes()) and self._has_crashed()

    def damage_object(self, document: Document) -> None:
        if not removable_parts(document):
            raise RequestDeniedByCluster("the object has no optional part")
        self.run.client.patch(document, patch_between(document, without_parts(document)))
        self._original = document

    def is_damaged(self) -> bool:
        return bool(self._missing_parts())

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        if end.phase or not self.hit_count:
            return super().judge_step(end, differences)
        self.is_over, missing = True, ", ".join(dict.fromkeys(f"`{path[-1]}`" for path in self._missing_parts()))
        found = [] if self._has_crashed() else super().judge_step(end, differences)
        if not (self._has_crashed() or any(map(is_harmful, found))):
            self._remove_labels()
        if self._has_crashed():
            return []  # The comparison with the undisturbed runs reports the crash with its place.
        return [
            replace(each, actual=f"{each.actual}: it lacks {missing}") if each.kind in _NOT_REPAIRED else each
            for each in found
        ]

    def _missing_parts(self) -> list[Path]:
        assert self._original
        return missing_parts(self._original, self.run.client.get(self._original))

    def _remove_labels(self) -> None:
        """Only a crash counts after this, as a program may recognize its objects by their labels."""
        assert self._original
        with suppress(RequestDeniedByCluster):
            self.run.client.patch(self._original, {"metadata": {"labels": None, "annotations": None}})
        self.run.wait_until_settled()

    def _has_crashed(self) -> bool:
        usual = {each.place for run in self.run.undisturbed.runs for each in run.stack_traces}
        return any(each.is_mistake and each.place not in usual for each in find_stack_traces(self.run.log_lines()))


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
