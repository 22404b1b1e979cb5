"""Creates a resource with a generated spec, and then updates one of its fields at a time.

`spec_shrinking` asks for these runs when an update of the whole spec has worked. `field_updates` judges each update.
"""

import json
from collections.abc import Callable, Iterator, Sequence
from functools import cached_property, partial
from typing import ClassVar

from minik8s.sweep.checks.field_updates import (
    fields_to_update,
    lost_marks,
    outdated_fields,
    updated_objects,
    with_entry_updated,
    with_field_updated,
)
from minik8s.sweep.checks.harm_classification import is_derived_object
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.disturbances.spec_plan import FIELD_UPDATED
from minik8s.sweep.disturbances.updated_specs import UpdatedSpec
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.specs.invented_values import with_other_names
from minik8s.sweep.specs.schema_changes import apply_changes, patch_between, split_changes
from minik8s.sweep.undisturbed_runs import UndisturbedRuns


class UpdatedFields(UpdatedSpec):
    """Updates of single fields. The run goes on after one that an object has missed."""

    kinds: ClassVar = {
        FIELD_UPDATED: "{object} is created with `{change}`, and then one field at a time is changed or removed"
    }

    _unproven: Sequence[Difference] = ()
    """The differences of the objects that the programs have not updated since."""

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        return iter(())

    def _use_resource(self) -> None:
        changes = self.run.outcome.spec_changes
        for change in fields_to_update(changes):
            changes = changes if self.is_over else self._update_field(changes, change)
        # A program that waits for its pods may not get to each object. A later update shows that it does.
        self._found = [each for each in self._found if self.run.undisturbed.is_finished or each not in self._unproven]

    def _update_field(self, changes: list[str], change: str) -> list[str]:
        """Update one field, note what is wrong then, and return the changes that the resource now has."""
        current, count = with_entry_updated(change), len(self._found)
        if current != change:  # A program that merges maps on purpose must still pass on a changed value.
            changes = self._update_to(changes, [current if each == change else each for each in changes], change)
        if self.is_over or len(self._found) > count or current not in changes:
            return changes
        return self._update_to(changes, with_field_updated(changes, current), change)

    def _update_to(self, changes: list[str], remaining: list[str], change: str) -> list[str]:
        """Make an update of the field that `change` has set, and return the changes that the resource now has."""
        run, names = self.run, self.run.undisturbed.names
        old, new = apply_changes(self.spec.sample, changes), apply_changes(self.spec.sample, remaining)
        before = self.spec.made_objects(run.changed_objects())
        former = next(each for each in changes if each not in remaining)
        marks = lost_marks(former, json.dumps(new) + self._usual_text)
        self.mark_disturbed()
        try:
            run.client.patch(old, patch_between(old, new))
        except RequestDeniedByCluster:  # The other fields need this one.
            return changes
        run.outcome.spec_updates += 1
        run.wait_for_change(run.undisturbed.resource_of(self.spec.target_id.kind))
        is_renamed = any(with_other_names(each) in json.dumps(new) for each in marks)
        found = self._await_update(partial(self._missed_update, marks, is_renamed=is_renamed))
        run.outcome.culprits |= {each.id: change for each in found}
        self._found = [*self._found, *found]
        updated = updated_objects(before, self.spec.made_objects(run.changed_objects()), names)
        if not self.is_over:
            self._unproven = [*(each for each in self._unproven if each.object not in updated), *found]
        is_followed = any(each in json.dumps(before) for each in marks)
        if not (is_followed or updated or self.is_over):
            run.outcome.silent_changes.append(change)
        return remaining

    def _await_update(self, missed: Callable[[], list[Difference]]) -> list[Difference]:
        """Wait until the programs have handled an update, and return what they have missed."""
        run, known = self.run, {each.object for each in self._found}

        def is_done() -> bool:  # The programs get the whole time to recover only once for each object.
            is_known = {each.object for each in missed()} <= known
            return bool(self.spec.find_crash()) or (is_known and not self.spec.creation_obstacle())

        if run.wait_for_recovery(is_done) and missed():
            run.wait_until_settled()
        crash = self.spec.find_crash()
        self.is_over = bool(crash or run.outcome.unsettled_changes or self.spec.creation_obstacle())
        return crash if self.is_over else missed()

    def _missed_update(self, marks: set[str], *, is_renamed: bool) -> list[Difference]:
        run, names, documents = self.run, self.run.undisturbed.names, self.run.changed_objects()
        made, spec = self.spec.made_objects(documents), (self.spec.find_resource(documents) or {}).get("spec", {})
        kept = {each for each in marks if each not in json.dumps(spec)}  # Admission may have copied a value.
        own = [each for each in made if not is_derived_object(each)]
        found = outdated_fields(own, kept, names, is_renamed=is_renamed)
        return [each for each in found if each.id not in run.outcome.culprits]

    @cached_property
    def _usual_text(self) -> str:
        return json.dumps(self.run.undisturbed.usual_documents)

    def _changes_with_references(self) -> list[str]:
        return [*split_changes(self.disturbance.change), *split_changes(with_other_names(self.disturbance.change))]
