"""A second resource of the same kind lives in the same namespace for a while. The two must not disturb each other."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import ClassVar

from minik8s.sweep.checks.harm_classification import changes_overall_health
from minik8s.sweep.checks.other_resources import SECOND_NAME, services_with_foreign_pods
from minik8s.sweep.checks.readiness_claims import dependents
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.injection import ExternalChangeInjection
from minik8s.sweep.disturbances.namespaces_and_long_names import renamed_copy
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.observation.comparable_objects import Document, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.end_state_problems import custom_resources, is_custom_resource
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.observation.stuck_workloads import stuck_objects
from minik8s.sweep.observation.workloads import WORKLOADS
from minik8s.sweep.undisturbed_runs import UndisturbedRuns

_WITH_PODS = (*WORKLOADS, "Job", "Pod")


class SecondResource(ExternalChangeInjection):
    """An earlier resource with another name, which is deleted when the scenario's own one is complete."""

    kinds: ClassVar = {"second-resource": "the namespace has a second resource with another name for a while"}
    group = "user"
    _shared: Sequence[Difference] = ()
    _status: Sequence[Difference] = ()

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        resource, usual = undisturbed.renamable_resource, undisturbed.usual_documents
        if not (resource and is_custom_resource(resource) and resource["metadata"]["namespace"]):
            return
        name = resource["metadata"]["name"]
        stored = (each for each in custom_resources(usual) if each["metadata"]["name"] == name)
        own = [each for one in stored for each in dependents(one, usual) if each["kind"] in _WITH_PODS]
        # If the workloads have fixed names, or those of the spec, the program is made for one such resource.
        if (
            own
            and all(name in each["metadata"]["name"] for each in own)
            and repr(name) not in str(resource.get("spec"))
        ):
            yield from map(Disturbance, cls.kinds)

    def run_step(self, phase: int, step: Callable[[], None]) -> None:
        self.is_over, undisturbed = True, self.run.undisturbed
        for each in undisturbed.manifest_objects:
            if each not in (undisturbed.renamable_resource, *undisturbed.referring_resources):
                with suppress(RequestDeniedByCluster):  # It may exist in the base state.
                    self.run.client.create(each)
        try:
            self.run.client.create(self._second)
            self.run.wait_until_settled()
            if not any(
                each["kind"] in _WITH_PODS and SECOND_NAME in each["metadata"]["name"] for each in self._objects
            ):
                raise RequestDeniedByCluster("the program creates no workload with its name")
            self.mark_disturbed()
            for each in (undisturbed.primary_objects[0], *undisturbed.referring_resources):
                self.run.client.create(each)
        except RequestDeniedByCluster as error:
            self.end_run_as_not_injectable(f"a second resource is not possible: {error}")

    def poll(self, now_s: float) -> bool:
        if not self.run.outcome.obstacle and any("is already allocated" in each.message for each in self.run.requests):
            self.end_run_as_not_injectable("both resources need the same node port or cluster IP")
        return False

    def after_first_step(self) -> bool:
        if not self.hit_count:
            return False
        self._shared = [*services_with_foreign_pods(self._objects, self.run.undisturbed.names)]
        self.run.wait_for_recovery(lambda: not self._wrong_status())
        self._status = self._wrong_status()
        with suppress(RequestDeniedByCluster):
            self.run.client.delete(self._second)
        self.run.wait_until_settled()
        return True

    def relevant_differences(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        # Two resources may not fit on the node, so only the existence of objects counts.
        missing = [each for each in differences if each.kind == DifferenceKind.MISSING]
        return super().relevant_differences(end, missing)

    def judge_step(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        pods = (each for each in end.documents if each["kind"] == "Pod")
        if differences and not self._shared and any(each["status"].get("phase") == "Pending" for each in pods):
            self.end_run_as_not_injectable("the pods of both resources do not run side by side")
            return []
        return [*self._shared[:1]] or super().judge_step(end, differences) or [*self._status]

    def _wrong_status(self) -> list[Difference]:
        """Return how the health of the scenario's resource differs from the usual one, although all pods are ready."""
        undisturbed, end = self.run.undisturbed, self.run.state_after_step()
        if stuck_objects(end.documents) or self.new_failure_status_or_warning(end):
            return []
        target = object_id(undisturbed.primary_objects[0], undisturbed.names)
        own = (each for each in self.run.differences() if each.object == target)
        return [*filter(changes_overall_health, own)]

    @property
    def _second(self) -> Document:
        return renamed_copy(self.run.undisturbed.primary_objects[0], name=SECOND_NAME)

    @property
    def _objects(self) -> list[Document]:
        return self.run.changed_objects()
