"""Other controllers and users write to the objects of the programs, too. The programs must keep what these write."""

import json
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import ClassVar

import msgspec

from minik8s.harness.changes import StoreChange
from minik8s.sweep.disturbances.components import WORKLOADS
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.field_values import MARK
from minik8s.sweep.disturbances.injection import DisturbedRun, ExternalChangeInjection
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.disturbances.pod_changes import ANNOTATIONS, additions, template_changes
from minik8s.sweep.disturbances.schema_changes import (
    apply_changes,
    merge_patch,
    most_promising_field_change,
    object_schema,
    patch_between,
    value_at,
)
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns
from minik8s.sweep.observation.comparable_objects import Document, NamePatterns, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.outcomes import StateAfterStep

_KEY = f"example.com/{MARK}"
_OF_TEMPLATE = ("spec", "template", "metadata", "annotations")
_RESTARTED_AT = "kubectl.kubernetes.io/restartedAt"
_ANNOTATIONS_FIELD = re.compile(r'"\w*[aA]nnotations": \{')


class ForeignMetadata(ExternalChangeInjection):
    """An annotation and a finalizer, as the controllers of load balancers and of backups add them."""

    kinds: ClassVar = {
        "annotated": "another controller adds an annotation and a finalizer to the objects, and the resource is updated"
    }
    group = "others"
    object_kinds: ClassVar[tuple[str, ...]] = ("Service", "Ingress", "ServiceAccount", *WORKLOADS)
    _found: Sequence[Difference] = ()

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        if undisturbed.primary_objects and any(each.kind in cls.object_kinds for each in undisturbed.created_objects):
            yield from map(Disturbance, cls.kinds)

    def after_first_step(self) -> bool:
        self.is_over = True
        self.mark_disturbed()
        try:
            self._found = self.write_and_compare()
        except RequestDeniedByCluster as error:
            self.end_run_as_not_injectable(f"the cluster does not allow it: {error}")
        return False

    def write_and_compare(self) -> list[Difference]:
        """Write to the objects, and return what the programs undo. Raises RequestDeniedByCluster."""
        written = self.own_objects()
        for each in written:
            finalizers = [*each["metadata"].get("finalizers", ()), _KEY]
            self.run.client.patch(each, {"metadata": {"annotations": {_KEY: "added"}, "finalizers": finalizers}})
        self.run.wait_until_settled()
        changes = template_changes(self.sample, self.schema) or [most_promising_field_change(self.sample, self.schema)]
        update_resource(self.run, self.sample, [*filter(None, changes)])
        return [*lost_metadata(written, self.own_objects(), self.schema, self.run.undisturbed.names)]

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        return [] if self.is_over else differences

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        return [*self._found] if self.is_over else differences

    def own_objects(self) -> list[Document]:
        """Return the objects of the programs to which others write."""
        undisturbed = self.run.undisturbed
        existing = (each for each in self.run.changed_objects() if each["kind"] in self.object_kinds)
        own = [each for each in existing if object_id(each, undisturbed.names) in undisturbed.created_objects]
        return sorted(own, key=lambda each: (self.object_kinds.index(each["kind"]), each["metadata"]["name"]))

    @property
    def sample(self) -> Document:
        """The resource that is updated."""
        return self.run.undisturbed.primary_objects[0]

    @property
    def schema(self) -> Document:
        """The schema of that resource."""
        return object_schema(self.sample, self.run.undisturbed.definitions)


class RolloutRestart(ForeignMetadata):
    """`kubectl rollout restart`, which adds an annotation to the template of a workload."""

    kinds: ClassVar = {"rollout-restarted": "somebody restarts the workloads with `kubectl rollout restart`"}
    object_kinds: ClassVar = WORKLOADS

    def write_and_compare(self) -> list[Difference]:
        # Programs that keep the annotation may drop those of the spec instead.
        update_resource(self.run, self.sample, additions(self.sample, self.schema, ANNOTATIONS))
        written = self.own_objects()
        for each in written:
            self.run.client.patch(
                each, merge_patch(each, (*_OF_TEMPLATE, _RESTARTED_AT), self.run.outcome.disturbed_at)
            )
        self.run.wait_until_settled()
        self.run.restart_programs()  # A program that does not watch its workloads reconciles them now.
        self.run.wait_until_settled()
        return [*undone_restarts(written, self.own_objects(), self.run.undisturbed.names)]


def update_resource(run: DisturbedRun, resource: Document, changes: Sequence[str]) -> None:
    """Change a resource if the cluster allows that, and wait for the programs."""
    with suppress(RequestDeniedByCluster):
        if changes:
            run.client.patch(resource, patch_between(resource, apply_changes(resource, changes)))
            run.wait_until_settled()


def overridden_autoscalers(run: DisturbedRun, resource: Document) -> list[Difference]:
    """Scale workloads as their autoscalers would, update their resource, and return those that the programs reset."""
    scaled, requests = [*autoscaled_workloads(run.changed_objects())], len(run.requests)
    if not scaled:
        return []
    for workload, replicas in scaled:
        run.client.patch(workload, {"spec": {"replicas": replicas}})
    run.wait_until_settled()
    update_resource(run, resource, template_changes(resource, object_schema(resource, run.undisturbed.definitions)))
    revisions = {revision for each in run.requests[requests:] for revision in each.revisions}
    return [*reset_replicas([each for each, _ in scaled], run.store_changes(), revisions, run.undisturbed.names)]


def reset_replicas(
    workloads: Sequence[Document], changes: Sequence[StoreChange], revisions: Collection[int], names: NamePatterns
) -> Iterator[Difference]:
    """Yield the workloads whose replicas were changed by one of the writes with these revisions. Pure."""
    for workload in workloads:
        own = (each for each in changes if each.value and each.key.endswith(f"/{workload['metadata']['name']}"))
        decoded = ((each.revision, msgspec.json.decode(each.value)) for each in own)
        counts = [
            (revision, each["spec"].get("replicas"))
            for revision, each in decoded
            if each["metadata"]["uid"] == workload["metadata"]["uid"]
        ]
        if any(old != new and revision in revisions for (_, old), (revision, new) in pairwise(counts)):
            text = "the number that its autoscaler has set"
            yield Difference(DifferenceKind.OVERWRITTEN, 0, object_id(workload, names), "spec.replicas", actual=text)


def autoscaled_workloads(documents: Sequence[Document]) -> Iterator[tuple[Document, int]]:
    """Yield the workloads that have an autoscaler, each with another number of replicas that this allows. Pure."""
    by_name = {(each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"]): each for each in documents}
    for scaler in (each for each in documents if each["kind"] == "HorizontalPodAutoscaler"):
        spec, target = scaler["spec"], scaler["spec"]["scaleTargetRef"]
        workload = by_name.get((target["kind"], scaler["metadata"].get("namespace"), target["name"]))
        if workload and workload["kind"] in WORKLOADS and (current := workload["spec"].get("replicas")):
            allowed = range(spec.get("minReplicas", 1), spec["maxReplicas"] + 1)
            yield from [(workload, each) for each in (current + 1, current - 1) if each in allowed][:1]


def lost_metadata(
    written: Sequence[Document], current: Sequence[Document], schema: Document, names: NamePatterns
) -> Iterator[Difference]:
    """Yield the finalizers and annotations of the other controller that are gone. Pure.

    If the `schema` lets users set annotations, a program may replace them all in order to remove the earlier ones.
    """
    has_annotations = _ANNOTATIONS_FIELD.search(json.dumps(schema))
    for field in ("finalizers", "annotations"):
        path, text = f"metadata.{field}", f"the other controller's {field.removesuffix('s')}"
        kind = DifferenceKind.REVERTED if has_annotations and field == "annotations" else DifferenceKind.OVERWRITTEN
        for _, each in _same_objects(written, current):
            if _KEY not in (each["metadata"].get(field) or ()):
                yield Difference(kind, 0, object_id(each, names), path, actual=text)


def undone_restarts(
    written: Sequence[Document], current: Sequence[Document], names: NamePatterns
) -> Iterator[Difference]:
    """Yield the workloads whose template has lost an earlier annotation, or else that of the restart. Pure.

    The latter is only a remark, because many programs deliberately revert every edit of a template.
    """
    for old, new in _same_objects(written, current):
        kept, target, path = value_at(new, _OF_TEMPLATE) or {}, object_id(new, names), ".".join(_OF_TEMPLATE)
        if lost := [each for each in value_at(old, _OF_TEMPLATE) or () if each not in kept]:
            yield Difference(DifferenceKind.OVERWRITTEN, 0, target, path, actual=f"the annotation {lost[0]}")
        elif _RESTARTED_AT not in kept:
            text = f"the annotation {_RESTARTED_AT}, so that the restart is undone"
            yield Difference(DifferenceKind.REVERTED, 0, target, path, actual=text)


def _same_objects(before: Sequence[Document], after: Sequence[Document]) -> list[tuple[Document, Document]]:
    """Pair the versions of objects. An object that a program has deleted and created again is another one."""
    later = {each["metadata"]["uid"]: each for each in after}
    return [(each, later[uid]) for each in before if (uid := each["metadata"]["uid"]) in later]
