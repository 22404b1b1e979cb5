"""The facts from which a sweep plans its disturbances, and by which some of them judge their runs. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import chain

import msgspec

from minik8s.api.documents import Document, namespace_of
from minik8s.cluster.clients.request_log import LoggedRequest
from minik8s.harness.changes import resource_of
from minik8s.install.sample_references import has_name_within_value
from minik8s.sweep.observation.check import DEFAULT_CHECKS_VERSION
from minik8s.sweep.observation.comparable_objects import NamePatterns, ObjectId, object_id, values_in_most_runs
from minik8s.sweep.observation.end_state_problems import custom_resources, is_custom_resource, is_ready
from minik8s.sweep.observation.outcomes import RunOutcome
from minik8s.sweep.observation.server_pods import is_server_pod, is_task_pod
from minik8s.sweep.setup.scenario import has_created_object


@dataclass
class UndisturbedRuns:
    """The undisturbed runs of a scenario, with what has led to them."""

    runs: Sequence[RunOutcome]
    names: NamePatterns
    definitions: Sequence[Document] = ()
    """The CustomResourceDefinitions of the clusters."""
    manifest: Sequence[Document] = ()
    """The objects that the first step applies. Empty if a test or a script creates them."""
    has_changes: bool = False
    """Whether each field of the resources is changed."""
    has_previous_release: bool = False
    has_simulated_pods: bool = True
    samples: Sequence[Document] = ()
    """Further custom resources of the repository. They need not be valid."""
    checks_version: int = DEFAULT_CHECKS_VERSION

    @cached_property
    def manifest_objects(self) -> list[Document]:
        """The objects of the manifest. Those that belong to a namespace name it."""
        stored = {_kind_and_name(each): each["metadata"].get("namespace", "") for each in self.runs[0].phases[0]}

        def namespace(document: Document) -> str:
            own = stored.get(_kind_and_name(document))
            return "" if own == "" else namespace_of(document) or own or ""  # A cluster-scoped object may name one.

        latest: dict[object, Document] = {}  # A later version of an object replaces the earlier one.
        for number, document in enumerate(self.manifest):
            metadata = document["metadata"] | {"namespace": namespace(document)}
            key = document.get("apiVersion"), document["kind"], metadata["namespace"], metadata.get("name", number)
            latest[key] = document | {"metadata": metadata}
        return [*latest.values()]

    @cached_property
    def primary_objects(self) -> list[Document]:
        """The objects of the manifest to which the programs react: its custom resources, or else all."""
        if any(run.ended for run in self.runs):
            return []  # A script does not look after its objects when it has ended.
        return custom_resources(self.manifest_objects) or [
            each for each in self.manifest_objects if each["kind"] != "Namespace"
        ]

    @cached_property
    def renamable_resource(self) -> Document | None:
        """The first of these objects, unless others may find it by its name, and not by a whole field's value."""
        if not self.primary_objects:
            return None
        first, *others = self.primary_objects
        name = first["metadata"].get("name", "")
        is_named = any(has_name_within_value(each, name) for each in others)
        return None if others and (is_named or not is_custom_resource(first)) else first

    @cached_property
    def referring_resources(self) -> list[Document]:
        """The other ones of these objects that name the renamable resource."""
        name = self.renamable_resource["metadata"].get("name", "") if self.renamable_resource else ""
        return [each for each in self.primary_objects[1:] if name and name in str(each)]

    @cached_property
    def requests(self) -> list[LoggedRequest]:
        """The requests of the programs in all runs."""
        return [each for run in self.runs for each in (*run.start_requests, *run.requests)]

    @cached_property
    def usual_objects(self) -> Mapping[ObjectId, Document]:
        """The objects that usually exist after the first step. Of those with generated names, there is one."""
        ends = [
            {object_id(each, self.names): each for each in run.phases[0] if not each.get("isDeleted")}
            for run in self.runs
        ]
        return {each: next(end[each] for end in ends if each in end) for each in values_in_most_runs(ends)}

    @cached_property
    def usual_documents(self) -> list[Document]:
        """All objects after the first step of one run, also if several have the same pattern of their names."""
        return max((run.phases[0] for run in self.runs), key=len)

    @cached_property
    def status_history(self) -> Mapping[str, list[Document]]:
        """For each kind of the primary objects, every status that one of its objects has had in a run."""
        history: dict[str, list[Document]] = {resource["kind"]: [] for resource in self.primary_objects}
        for run in self.runs:
            versions = (msgspec.json.decode(change.value) for change in run.changes if change.value)
            for document in chain(versions, *run.phases):
                if document.get("kind") in history and isinstance(document.get("status"), dict):
                    history[document["kind"]].append(document["status"])
        return history

    @cached_property
    def created_objects(self) -> Mapping[ObjectId, Document]:
        """Those of the objects that the programs have created for the first step."""
        places = {
            (each.resource, each.namespace, self.names.name_pattern(each.name))
            for run in self.runs
            for each in run.requests
            if has_created_object(each)
        }
        return {
            each: document
            for each, document in self.usual_objects.items()
            if (self.resource_of(each.kind), each[1], each.name) in places
            or ((self.resource_of(each.kind), each[1], "") in places and _has_name_generated_for_program(document))
        }

    @cached_property
    def long_running_pods(self) -> Mapping[ObjectId, Document]:
        """Those of the objects that are pods, and run until they are stopped, except those of the manifest."""
        return {
            each: pod
            for each, pod in self.usual_objects.items()
            if is_long_running_pod(pod) and not self.is_in_manifest(pod)
        }

    @cached_property
    def is_finished(self) -> bool:
        """Whether the programs complete the first step. Otherwise, they probably wait for an answer of their pods."""
        resources = custom_resources([*self.usual_objects.values()])
        is_unready = any(is_ready(each) is False for each in resources)
        return all(map(is_ready, resources)) or not (self._is_waiting or is_unready)

    @property
    def _is_waiting(self) -> bool:
        pods = (document for each, document in self.usual_objects.items() if each.kind == "Pod")
        pending = (each for each in pods if each.get("status", {}).get("phase") == "Pending")
        return any(map(is_task_pod, pending)) or any(run.has_simulated_exec or run.errors.get(0) for run in self.runs)

    def is_in_manifest(self, document: Document) -> bool:
        """Whether an object is one of the manifest. Nothing creates it again."""
        return any(_kind_and_name(each) == _kind_and_name(document) for each in self.manifest)

    def resource_of(self, kind: str) -> str:
        """Return the resource of a kind; "" if no run has created an object of it."""
        return self._resources_by_kind.get(kind, "")

    def is_watched(self, kind: str) -> bool:
        """Whether the programs watch the objects of a kind."""
        return any(each.verb == "watch" and each.resource == self.resource_of(kind) for each in self.requests)

    def is_kind_in_informer_cache(self, kind: str) -> bool:
        """Whether the programs watch the objects of a kind as informers do, which fill a cache."""
        resource = self.resource_of(kind)
        return self.is_watched(kind) and any(each.may_be_stale and each.resource == resource for each in self.requests)

    def is_object_read_by_program(self, one: ObjectId) -> bool:
        """Whether the programs look an object up in the first step, by its name or in a cache."""
        wanted = "get", self.resource_of(one.kind), one.name
        requests = (each for run in self.runs for each in run.requests[: run.first_step_requests])
        return self.is_kind_in_informer_cache(one.kind) or any(
            (each.verb, each.resource, self.names.name_pattern(each.name)) == wanted for each in requests
        )

    @cached_property
    def _resources_by_kind(self) -> dict[str, str]:
        values = {resource_of(each.key): each.value for run in self.runs for each in run.changes if each.value}
        return {msgspec.json.decode(value).get("kind", ""): resource for resource, value in values.items()}


def is_long_running_pod(document: Document) -> bool:
    """Whether an object is a running pod that does not end by itself."""
    return (
        is_server_pod(document)
        and document.get("status", {}).get("phase") == "Running"
        and not (document.get("isDeleted") or "deletionTimestamp" in document["metadata"])
    )


def _has_name_generated_for_program(document: Document) -> bool:
    """Whether the API server has generated the name of an object, and not for the controller of a workload."""
    owners = (each.get("apiVersion") for each in document["metadata"].get("ownerReferences", ()))
    return "generateName" in document["metadata"] and {"apps/v1", "batch/v1"}.isdisjoint(owners)


def _kind_and_name(document: Document) -> tuple[str, str]:
    return document["kind"], document["metadata"].get("name", "")
