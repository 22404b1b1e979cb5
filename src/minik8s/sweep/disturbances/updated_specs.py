"""Creates a resource with a generated spec, updates it to the manifest and back, and deletes it.

Each update must end as a creation does. The undisturbed runs are the reference for the first update, and the creation
in this run is the reference for the second one.
"""

import json
import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import cached_property, partial
from itertools import chain, zip_longest
from operator import itemgetter
from typing import ClassVar

from msgspec.structs import replace

from minik8s.harness.failures import error_lines, message_of_json_log_line
from minik8s.install.apply_objects import kubectl_input
from minik8s.install.sample_references import missing_storage_classes
from minik8s.install.source_constants import DATA_KEYS
from minik8s.sweep.disturbances.broken_references import new_broken_references
from minik8s.sweep.disturbances.disturbance import Disturbance, DisturbanceTarget
from minik8s.sweep.disturbances.early_user_changes import missed_spec_change_effects
from minik8s.sweep.disturbances.field_values import MARK
from minik8s.sweep.disturbances.followed_values import FollowedValues
from minik8s.sweep.disturbances.foreign_fields import overridden_autoscalers
from minik8s.sweep.disturbances.generated_specs import COLLIDING_VALUE, colliding_labels, generate_specs
from minik8s.sweep.disturbances.harm_classification import is_derived_object, passes_on_refusal
from minik8s.sweep.disturbances.injection import ExternalChangeInjection
from minik8s.sweep.disturbances.invented_values import referenced_node_labels, referenced_objects, with_secret_keys
from minik8s.sweep.disturbances.known_values import with_known_values
from minik8s.sweep.disturbances.malformed_objects import malformed_fields
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.disturbances.object_parts import objects_with_forgotten_owner
from minik8s.sweep.disturbances.schema_changes import (
    apply_changes,
    format_change,
    join_changes,
    object_schema,
    patch_between,
    split_changes,
    value_at,
    without_changes,
)
from minik8s.sweep.disturbances.spec_problems import (
    allowed_changes,
    forgotten_config_maps,
    inputs_of_other_sample,
    is_due_to_spec,
    is_fixed_at_creation,
    is_progress_report,
    is_too_long,
    may_break_references,
    own_failures,
    refused_objects,
    rejections,
    removed_version_errors,
    removed_version_requests,
    unready_resources,
)
from minik8s.sweep.disturbances.spec_repair import repaired_spec
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.disturbances.update_differences import (
    HISTORY_KINDS,
    does_lasting_harm,
    is_outdated_status,
    is_restart_trigger,
    is_stuck_rollout,
    is_zero_or_unset,
    objects_of_new_kinds,
    outdated_despite_waiting,
    reordered_templates,
    unobserved_generation,
    with_whole_names,
)
from minik8s.sweep.observation.comparable_objects import Document, ObjectId, State, comparable_state, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference, is_harmful
from minik8s.sweep.observation.end_state_problems import custom_resources
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.observation.readiness_claims import dependents
from minik8s.sweep.observation.server_pods import is_task_pod
from minik8s.sweep.observation.stuck_workloads import stuck_objects
from minik8s.sweep.setup.scenario import has_created_object
from minik8s.testing.cluster_handle import KubectlError
from minik8s.why.conditions import phase_of

CREATED, UPDATED, UPDATED_TO, FIELD_UPDATED = SPEC_KINDS = ("created", "updated", "updated-to", "field-updated")
"""The kinds of disturbances with a generated spec, by the number of updates after which a problem shows."""
_PANIC = re.compile(r"\bpanic(ked|:)|Observed a panic|NullPointerException|\b(KeyError|TypeError|AttributeError): ")
"""How frameworks log a crash that they survive."""
_SELECTOR_MISMATCH = "`selector` does not match template `labels`"
_BEFORE_COLLIDING = 12
"""This many specs come before the one whose labels collide with the selectors."""
_CLAIM = "PersistentVolumeClaim"
_KEPT_ON_PURPOSE = (_CLAIM, "PersistentVolume", "CustomResourceDefinition")
"""Deleting an object of these kinds would delete the data of users."""
_COMPLETED = re.compile(r"succe\w+|completed?|finished|done", re.IGNORECASE)


def crash_differences(log: Sequence[str], usual: Sequence[str], exit_codes: Sequence[int]) -> list[Difference]:
    """Return a difference if a program has ended or panicked. `usual`: the errors of the undisturbed runs."""
    panics = [line for line in error_lines(log, usual) if _PANIC.search(f"{line} {message_of_json_log_line(line)}")]
    ends = [f"it ends with the exit code {code}" for code in exit_codes]
    return [Difference(DifferenceKind.PANICKED, actual=text, error=text) for text in (*panics, *ends)][:1]


def classify_update_leftovers(differences: Sequence[Difference]) -> list[Difference]:
    """Return the differences between an update and a creation, each of a kind that tells whether it does harm."""
    return [
        replace(each, kind=DifferenceKind.OUTDATED) if _is_outdated(each) else each
        for each in differences
        if not is_restart_trigger(each)
        if not (
            each.object.kind in _KEPT_ON_PURPOSE
            and each.kind in (DifferenceKind.EXTRA, DifferenceKind.LEFT, DifferenceKind.CHANGED)
        )
    ]


def _is_outdated(difference: Difference) -> bool:
    # Additional labels and annotations are harmless elsewhere.
    is_set_by_program = is_harmful(difference) and not difference.path.startswith("status.")
    is_invented = MARK in difference.path or is_outdated_status(difference)
    return difference.kind == DifferenceKind.CHANGED and (is_invented or is_set_by_program)


def _schema_with_known_values(resource: Document, undisturbed: UndisturbedRuns) -> Document:
    schema, samples = object_schema(resource, undisturbed.definitions), [*undisturbed.samples, *undisturbed.manifest]
    return with_known_values(schema, resource, samples, undisturbed.source_constants)


def _selector_keys(resource: Document, undisturbed: UndisturbedRuns) -> set[str]:
    """Return the labels by which the workloads select their pods, unless the user has chosen them."""
    selectors = (value_at(each, ("spec", "selector", "matchLabels")) for each in undisturbed.created_objects.values())
    return {key for each in selectors for key in each or () if json.dumps(key) not in json.dumps(resource.get("spec"))}


def _plan_for_resource(resource: Document, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
    target, schema = object_id(resource, undisturbed.names), _schema_with_known_values(resource, undisturbed)
    kind = itemgetter("apiVersion", "kind")
    samples = [each for each in undisturbed.samples if kind(each) == kind(resource)]
    # No update changes the result of a resource that has completed, as a Job does.
    phase = phase_of(undisturbed.usual_objects.get(target, {}).get("status"))
    is_completed = _COMPLETED.fullmatch(phase) and not undisturbed.long_running_pods
    specs = generate_specs(resource, schema, samples) if schema else []  # Built-in kinds have no schema here.
    colliding = colliding_labels(specs, schema, _selector_keys(resource, undisturbed))
    for spec in (*specs[:_BEFORE_COLLIDING], colliding, *specs[_BEFORE_COLLIDING:]):
        is_only_created = is_completed or spec is colliding
        fixed = [each for each in spec if is_only_created or is_fixed_at_creation(each, schema)]
        if rest := without_changes(spec, fixed):
            yield Disturbance(UPDATED, DisturbanceTarget.for_object(target), join_changes(rest))
        if fixed:
            yield Disturbance(CREATED, DisturbanceTarget.for_object(target), join_changes(spec))


class UpdatedSpec(ExternalChangeInjection):
    """A resource with a generated spec. The run ends at the first step after which the programs cannot go on."""

    kinds: ClassVar = {
        UPDATED: "{object} is created with `{change}`, and then updated to the manifest",
        CREATED: "{object} is created with `{change}`",
        UPDATED_TO: "{object} is updated from the manifest to `{change}`",
    }
    group, parts = "spec", ("object", "change")
    _found: Sequence[Difference] = ()
    _earlier_requests = 0

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        resources = undisturbed.primary_objects if undisturbed.has_changes else ()
        turns = zip_longest(*(_plan_for_resource(each, undisturbed) for each in resources))
        return filter(None, chain.from_iterable(turns))

    @property
    def has_result(self) -> bool:
        return bool(self.hit_count and self.run.exit_codes())

    def run_step(self, phase: int, step: Callable[[], None]) -> None:
        if phase == len(self.run.outcome.steps):
            step()
        elif phase:
            return  # The later manifests would replace the spec.
        elif self._target_id not in self.run.undisturbed.usual_objects:
            self.end_run_as_not_injectable("the object does not exist")
        elif self._create():
            self._use_resource()

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        left = [each for each in differences if each.kind == DifferenceKind.LEFT]
        if end.steps_left or not left:
            return []
        forgotten = self._without_owner(end)
        return self._harmful(left) or [each for each in left if each.object in forgotten]

    def _without_owner(self, end: StateAfterStep) -> set[ObjectId]:
        """Return the Jobs and Secrets that only stay after the deletion because the programs gave them no owner."""
        names, before = self.run.undisturbed.names, chain(*self.run.outcome.phases[:1])
        created = {each.name for each in self.run.requests if has_created_object(each)}
        made = self._made_objects([each for each in before if each["metadata"]["name"] in created])
        is_deleted = not self._find_resource(end.documents)
        return {
            object_id(each, names)
            for each in objects_with_forgotten_owner(made, end.documents)
            # A Secret that is not named after the resource may be shared with other resources.
            if is_deleted and (each["kind"] == "Job" or self._sample["metadata"]["name"] in each["metadata"]["name"])
        }

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        if not end.phase:
            return [*self._found]
        if crash := self._find_crash():
            return crash
        if differences and (rejection := next(self._rejections(), "")):
            self.end_run_as_not_injectable(f"at the deletion, {rejection}")
            return []
        return differences

    def end_run_as_not_injectable(self, obstacle: str) -> None:
        super().end_run_as_not_injectable(obstacle)
        if self.run.outcome.disturbed_at and not self.run.outcome.spec_updates:
            changes = self.run.outcome.spec_changes or split_changes(self.disturbance.change)
            schema = _schema_with_known_values(self._sample, self.run.undisturbed)
            repaired = repaired_spec(changes, obstacle, self._sample, schema)
            if self.disturbance.kind == CREATED or not any(is_fixed_at_creation(each, schema) for each in repaired):
                self.run.outcome.repaired_changes = repaired

    def _use_resource(self) -> None:
        """Do what follows the creation of the resource."""
        if self._check_objects() and self._update_and_return():
            with suppress(RequestDeniedByCluster):  # A webhook may protect them.
                self._delete_new_objects()
                self._found = [*self._found, *overridden_autoscalers(self.run, self._changed_sample)]

    def _create(self) -> bool:
        """Create the resource with those changes that the cluster allows. Returns whether the run can go on."""
        outcome = self.run.outcome
        outcome.spec_changes = split_changes(self.disturbance.change)
        self.mark_disturbed()
        self._label_nodes(referenced_node_labels(outcome.spec_changes))
        if refusal := self._apply_manifest():
            refusal = self._dry_run(outcome.spec_changes) or refusal
            outcome.spec_changes = allowed_changes(outcome.spec_changes, self._dry_run)
            refusal = self._apply_manifest() if outcome.spec_changes else refusal
        self.run.wait_until_settled()
        if refusal:
            self._found = self._find_crash()  # A webhook that crashes refuses the request, too.
            outcome.spec_changes = split_changes(self.disturbance.change) if self._found else []
            if not self._found:
                self.end_run_as_not_injectable(f"the cluster does not allow this spec: {refusal}")
            return False
        self._provide_storage_classes()
        return self._settle(list, self._creation_obstacle)

    def _provide_storage_classes(self) -> None:
        """Create the classes that only the claims of this spec name, for example those of a borrowed sample."""
        run, path = self.run, ("spec", "storageClassName")
        usual = {value_at(each, path) for each in run.undisturbed.usual_documents if each["kind"] == _CLAIM}
        claims = [
            each for each in run.changed_objects() if each["kind"] == _CLAIM and value_at(each, path) not in usual
        ]
        classes = run.client.list_objects("storage.k8s.io/v1", "StorageClass") if claims else []
        if missing := missing_storage_classes(claims, classes):
            self._references.extend(missing)
            for each in missing:
                run.client.create(each)
            run.wait_until_settled()

    def _apply_manifest(self) -> str:
        """Apply the manifest with the changed resource, and what that refers to. Returns why this has failed, if so."""
        objects = [
            self._changed_sample if each is self._sample else each for each in self.run.undisturbed.manifest_objects
        ]
        objects = sorted([*self._references, *objects], key=lambda each: each["kind"] != "Namespace")
        try:
            self.run.cluster.kubectl("apply", "--validate=false", "-f", "-", stdin=kubectl_input(objects))
        except KubectlError as error:
            return str(error).strip().rpartition("\n")[2]
        return ""

    def _dry_run(self, changes: Sequence[str]) -> str:
        """Return why the API server or a webhook refuses the resource with some changes; "" if they allow it."""
        try:
            self.run.client.create(apply_changes(self._sample, changes), is_dry_run=True)
        except RequestDeniedByCluster as error:
            return str(error) or "refused"
        return ""

    def _label_nodes(self, labels: Sequence[str]) -> None:
        for node in self.run.client.list_objects("v1", "Node") if labels else ():
            self.run.client.patch(node, {"metadata": {"labels": dict.fromkeys(labels, "true")}})
            self.stack.callback(self.run.client.patch, node, {"metadata": {"labels": dict.fromkeys(labels)}})

    def _check_objects(self) -> bool:
        """Note what is wrong in the objects after the creation. Returns whether the run can go on."""
        if self.disturbance.kind == CREATED and self._wrong_objects():
            self.run.wait_for_recovery(lambda: not self._wrong_objects())
        reordered = reordered_templates(self.run.store_changes(), self.run.undisturbed.names)
        self._found = [*{each.object: each for each in reordered}.values(), *self._wrong_objects()]
        return not self.run.outcome.unsettled_changes

    def _update_and_return(self) -> bool:
        """Update the resource to the manifest and back, unless it is only created. Returns whether to go on."""
        if self.disturbance.kind == CREATED:
            return True
        created, has_started = self._current_state(), not stuck_objects(self.run.changed_objects())
        generated, usual = self._specs_of_update()
        if not self._update(generated, usual):
            return False
        if not self._settle(partial(self._leftovers, created), self._update_obstacle):
            return False
        if has_started and self._stuck_rollouts():
            self.run.wait_for_recovery(lambda: not self._stuck_rollouts())
            self._found = [*self._stuck_rollouts(), *self._found]
        missed = partial(self._missed_effects, self._current_state(), created)
        return self._update(usual, generated) and self._settle(missed, self._creation_obstacle)

    def _specs_of_update(self) -> tuple[Document, Document]:
        """Return the resource with the generated spec, and with that of the manifest.

        Admission or the programs may add defaults at the creation. The update includes these, as it could not end as a
        creation does otherwise. That is not possible if they differ from run to run, or cannot be updated.
        """
        runs = (run.phases[0] for run in self.run.undisturbed.runs)
        own, usual, *others = (
            value_at(self._find_resource(each), ["spec"]) for each in (self.run.changed_objects(), *runs)
        )
        is_fixed = is_fixed_at_creation(format_change(["spec"], patch_between(own, usual)), self._schema)
        if is_fixed or not (own and usual) or any(each != usual for each in others):
            return self._changed_sample, self._sample
        return self._sample | {"spec": own}, self._sample | {"spec": usual}

    def _delete_new_objects(self) -> None:
        """Delete objects of the kinds that only this spec has. Programs that watch their objects often forget these."""
        run, undisturbed = self.run, self.run.undisturbed
        has_watches = any(undisturbed.is_watched(each.kind) for each in undisturbed.created_objects)
        if not (undisturbed.is_finished and has_watches):
            return
        for each in objects_of_new_kinds(run.changed_objects(), undisturbed.usual_objects):
            is_replaced, target = partial(self._is_replaced, each), object_id(each, undisturbed.names)
            run.client.delete(each)
            if not run.wait_for_recovery(is_replaced):
                run.restart_programs()
                if run.wait_for_recovery(is_replaced):
                    how = "after somebody deletes it, until the program restarts"
                    self._found = [Difference(DifferenceKind.UNREPAIRED, 0, target, actual=how), *self._found]
                return

    def _is_replaced(self, deleted: Document) -> bool:
        current = self.run.client.get(deleted)
        return current is not None and current["metadata"]["uid"] != deleted["metadata"]["uid"]

    def _update(self, before: Document, after: Document) -> bool:
        """Update the resource. Returns whether the cluster allows this."""
        self.mark_disturbed()  # What the programs have reported about the last spec does not excuse the update.
        self.run.outcome.spec_updates += 1
        self._earlier_requests = len(self.run.requests)
        try:
            self.run.client.patch(before, patch_between(before, after))
        except RequestDeniedByCluster as error:
            self.run.wait_until_settled()
            self._found = self._find_crash()
            if not self._found:
                self.end_run_as_not_injectable(f"the cluster does not allow this update: {error}")
            return False
        self.run.wait_for_change(self.run.undisturbed.resource_of(self._target_id.kind))
        return True

    def _settle(self, compare: Callable[[], list[Difference]], obstacle: Callable[[], str]) -> bool:
        """Wait until the programs have handled a spec, and note what is wrong then. Returns whether nothing is."""

        def is_done() -> bool:
            # No retry mends these failures, and each may leave an object, so that the run would never settle.
            if self._find_crash() or own_failures([*self._rejections()], has_missed_update=False):
                return True
            return not (self._refusals() or compare() or obstacle())

        if self.run.outcome.spec_updates or not (self.run.outcome.unsettled_changes or is_done()):
            self.run.wait_for_recovery(is_done)
        if not self.run.outcome.unsettled_changes and is_progress_report(obstacle()):
            self.run.wait_for_recovery(is_done)
        if self.run.outcome.unsettled_changes:
            self.is_over = True
            return False
        refusals = self._refusals()
        own = [each for each in refusals if not self._is_due_to_spec(each)] or self._removed_versions()
        own = own or ([] if refusals else self._own_failures(compare))
        if not (found := self._find_crash() or own) and (why := refusals[0].actual if refusals else obstacle()):
            self._found = ()
            self.end_run_as_not_injectable(why)
            return False
        found = found or compare()
        self._found = [*found, *self._found]
        return not found

    def _creation_obstacle(self) -> str:
        if not self._find_resource(self.run.changed_objects()):
            return "the program deletes the resource"
        errors = error_lines(self.run.outcome.error_log, self._usual_errors)
        if errors and self.run.undisturbed.created_objects and not any(map(has_created_object, self.run.requests)):
            # A program that gives up for good logs its reason only once.
            return f"the program logs: {message_of_json_log_line(errors[0])}"
        return next(chain(self._rejections(), unready_resources(self.run.state_after_step(), self.run.undisturbed)), "")

    def _update_obstacle(self) -> str:
        differences = self.run.differences()
        for each in filter(self._is_in_target_spec, differences):
            return f"the resource keeps `{each.path}`, which admission or the program has derived from the first spec"
        return next(self._rejections(), "")

    def _rejections(self) -> Iterator[str]:
        return rejections(self.run.state_after_step(), self.run.undisturbed, self.run.events()[self._earlier_events :])

    def _refusals(self) -> list[Difference]:
        usual = {each.id for each in refused_objects(self.run.undisturbed.requests, (), self.run.undisturbed.names)}
        requests, events = self.run.requests[self._earlier_requests :], self.run.events()[self._earlier_events :]
        return [each for each in refused_objects(requests, events, self.run.undisturbed.names) if each.id not in usual]

    def _is_due_to_spec(self, refusal: Difference) -> bool:
        """A creation has worked with both specs of an update. So neither of them excuses a refusal then."""
        outcome = self.run.outcome
        is_collision = _SELECTOR_MISMATCH in refusal.actual and COLLIDING_VALUE in refusal.actual
        if is_too_long(refusal) or is_collision:  # The programs must work, or refuse the spec.
            reports = self.new_failure_status_or_warning(self.run.state_after_step())
            # The API server's error shows the label that the user has to remove, but not which name is too long.
            return any(is_collision or not passes_on_refusal(each.actual) for each in reports)
        unsupported = re.findall(r'Unsupported value: ("[^"]+")', refusal.actual)  # The source may have suggested it.
        return not outcome.spec_updates and (
            any(each in self.disturbance.change for each in unsupported)
            or is_due_to_spec(refusal, outcome.spec_changes, self._changed_sample, self._schema)
        )

    def _own_failures(self, compare: Callable[[], list[Difference]]) -> list[Difference]:
        undisturbed, texts = self.run.undisturbed, [*self._rejections()]
        outcome = self.run.outcome
        if found := own_failures(texts, has_missed_update=bool(texts and outcome.spec_updates and compare())):
            return found
        # A program that waits for its pods may create further objects later.
        is_waiting = outcome.has_simulated_exec or any(each.startswith("the program") for each in texts)
        is_judged = undisturbed.is_finished and not is_waiting
        return forgotten_config_maps(texts, self._changed_sample, undisturbed.manifest) if is_judged else []

    def _removed_versions(self) -> list[Difference]:
        run, changes = self.run, self.run.outcome.spec_changes
        logged = removed_version_errors(run.state_after_step().errors, self._usual_errors, changes)
        return logged or removed_version_requests(run.requests, run.undisturbed.requests, changes)

    @property
    def _usual_errors(self) -> list[str]:
        return [line for run in self.run.undisturbed.runs for line in run.error_log]

    def _find_crash(self) -> list[Difference]:
        found = crash_differences(self.run.outcome.error_log, self._usual_errors, self.run.exit_codes())
        # An invented Secret or ConfigMap may lack a key that the program rightly expects.
        has_data = any(each["kind"] in ("Secret", "ConfigMap") for each in self._references)
        return [each for each in found if not (has_data and "KeyError" in each.actual)]

    def _wrong_objects(self) -> list[Difference]:
        """Return the values that have not arrived, the references that lead nowhere, and the malformed fields."""
        undisturbed, documents = self.run.undisturbed, self.run.changed_objects()
        changes = self.run.outcome.spec_changes
        if not (resource := self._find_resource(documents)):
            return []
        made = self._made_objects(documents)
        followed = FollowedValues(
            self._sample,
            self._schema,
            changes,
            resource,
            [each for each in made if not is_derived_object(each)],
            undisturbed.names,
            has_hidden_changes=any(each.object.kind == "Secret" for each in self._comparable(self.run.differences())),
            is_finished=undisturbed.is_finished,
            foreign=[
                each
                for other in custom_resources(documents)
                if other is not resource
                for each in dependents(other, documents)
            ],
        )
        is_checked = undisturbed.is_finished and not any(map(may_break_references, changes))
        broken = new_broken_references(documents, undisturbed.usual_documents, undisturbed.names, resource.get("spec"))
        own = {object_id(each, undisturbed.names) for each in made}  # They may refer to objects of the manifest.
        malformed = malformed_fields(documents, self.run.requests, undisturbed)
        return [
            *(each for each in broken if is_checked and each.object in own),
            *followed.lost_values(),
            *(each for each in malformed if each.id not in self._usual_mistakes),
        ]

    @cached_property
    def _usual_mistakes(self) -> set[str]:
        undisturbed = self.run.undisturbed
        return {each.id for each in malformed_fields(undisturbed.usual_documents, undisturbed.requests, undisturbed)}

    def _made_objects(self, documents: Sequence[Document]) -> list[Document]:
        """Leave out the objects that the run itself has applied."""
        undisturbed = self.run.undisturbed
        return [
            each
            for each in documents
            if not (undisturbed.is_in_manifest(each) or self._is_reference(object_id(each, undisturbed.names)))
        ]

    def _leftovers(self, created: State) -> list[Difference]:
        """Return what differs from a creation with the manifest."""
        undisturbed, documents = self.run.undisturbed, self.run.changed_objects()
        found = [with_whole_names(each, documents, undisturbed.names) for each in self._harmful(self.run.differences())]
        if not undisturbed.is_finished:
            return outdated_despite_waiting(found, created, self._current_state(), undisturbed)
        if found or stuck_objects(documents) or not (resource := self._find_resource(documents)):
            return found
        return unobserved_generation(resource, undisturbed.usual_objects[self._target_id], undisturbed.names)

    def _stuck_rollouts(self) -> list[Difference]:
        """Return the Deployments that keep an old pod, for example because the new one cannot run beside it."""
        return [each for each in self.run.differences() if is_stuck_rollout(each)]

    def _missed_effects(self, usual: State, created: State) -> list[Difference]:
        """Return what a creation with the generated spec has changed, and the update to it has not."""
        missed = [*missed_spec_change_effects(self._current_state(), usual, created)]
        # The resource may keep a default of the manifest's spec. Then the update and the creation are not comparable.
        own = [*filter(self._is_in_target_spec, missed)]
        is_comparable = self.run.undisturbed.is_finished and all(map(is_zero_or_unset, own))
        return self._harmful([each for each in missed if each not in own]) if is_comparable else []

    def _harmful(self, differences: list[Difference]) -> list[Difference]:
        classified = classify_update_leftovers(self._comparable(differences))
        return [each for each in classified if does_lasting_harm(each, self._target_id)]

    def _comparable(self, differences: list[Difference]) -> list[Difference]:
        own = self.without_derived_objects(differences)
        return [each for each in own if not (self._is_history(each) or self._is_reference(each.object))]

    def _is_history(self, difference: Difference) -> bool:
        """Like a Job, a pod that runs to completion need not follow a later spec."""
        usual = self.run.undisturbed.usual_objects.get(difference.object)
        is_change_of_task = difference.kind == DifferenceKind.CHANGED and usual is not None and is_task_pod(usual)
        return is_change_of_task or difference.object.kind in HISTORY_KINDS

    def _find_resource(self, documents: Sequence[Document]) -> Document | None:
        return next(
            (each for each in documents if object_id(each, self.run.undisturbed.names) == self._target_id), None
        )

    def _is_reference(self, one: ObjectId) -> bool:
        return any(object_id(each, self.run.undisturbed.names) == one for each in self._references)

    def _is_in_target_spec(self, difference: Difference) -> bool:
        is_in_spec = difference.path.partition(".")[0] not in ("", "metadata", "status")
        return is_in_spec and difference.object == self._target_id

    def _current_state(self) -> State:
        return comparable_state(self.run.changed_objects(), self.run.undisturbed.names)

    @property
    def _target_id(self) -> ObjectId:
        moment = self.disturbance.moment
        return ObjectId((moment.resource, moment.namespace, moment.name))

    @cached_property
    def _sample(self) -> Document:
        undisturbed = self.run.undisturbed
        return next(
            each for each in undisturbed.manifest_objects if object_id(each, undisturbed.names) == self._target_id
        )

    @cached_property
    def _schema(self) -> Document:
        return object_schema(self._sample, self.run.undisturbed.definitions)

    @property
    def _changed_sample(self) -> Document:
        return apply_changes(self._sample, self.run.outcome.spec_changes)

    @cached_property
    def _references(self) -> list[Document]:
        """The objects that the run creates, as the spec refers to them."""
        invented = referenced_objects(self._changes_with_references(), self._target_id[1] or "default")
        changed = apply_changes(self._sample, split_changes(self.disturbance.change))
        known = [*invented, *self.run.undisturbed.usual_documents]
        named = inputs_of_other_sample(self._sample, changed, known)
        keys = self.run.undisturbed.source_constants.get(DATA_KEYS, ())
        new = [*invented, *(each for each in named if self.run.client.get(each) is None)]
        return [with_secret_keys(each, keys) for each in new]

    def _changes_with_references(self) -> list[str]:
        return [self.disturbance.change]
