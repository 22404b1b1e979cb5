"""The spec changes, and the change cannot reach the pods. The status must not say that it has.

During an ordinary rollout, such a status is only wrong for a moment, which the latency of the program could explain.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from time import monotonic, sleep
from typing import ClassVar

from minik8s.api.fault_injection.faults import Fault
from minik8s.api.fault_injection.request_filter import RequestFilter
from minik8s.cluster.faults.api_faults import ApiFault
from minik8s.install.apply_objects import REQUEST_S
from minik8s.sweep.checks.readiness_claims import serving_workloads
from minik8s.sweep.checks.update_claims import (
    services_without_pods,
    unreported_refusal,
    untrue_completion,
    workloads_with_old_pods,
)
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.held_faults import HeldFault
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.observation.comparable_objects import Document, object_id
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.observation.server_pods import is_server_pod_cel
from minik8s.sweep.observation.workloads import WORKLOADS, resources_of
from minik8s.sweep.specs.field_values import MARK
from minik8s.sweep.specs.pod_changes import LABELS, additions, template_changes
from minik8s.sweep.specs.schema_changes import (
    apply_changes,
    join_changes,
    object_schema,
    patch_between,
    split_changes,
)
from minik8s.sweep.undisturbed_runs import UndisturbedRuns, is_long_running_pod

_VERSION = "admissionregistration.k8s.io/v1"
_REFUSAL = "the pods cannot be replaced now"
_PROBE_EVERY_S = 0.05


class HeldUpdate(HeldFault):
    """An update of the first resource while a fault lasts. The run ends without the deletion."""

    parts = ("change",)
    before: Sequence[Document] = ()
    """The objects before the update."""

    @classmethod
    def plan(cls, undisturbed: UndisturbedRuns) -> Iterator[Disturbance]:
        has_workloads = any(each.kind in WORKLOADS for each in undisturbed.created_objects)
        for resource in undisturbed.primary_objects[:1] if has_workloads and undisturbed.long_running_pods else ():
            for changes in filter(None, cls.updates(resource, object_schema(resource, undisturbed.definitions))):
                yield from (Disturbance(kind, change=join_changes(changes)) for kind in cls.kinds)

    @classmethod
    def updates(cls, resource: Document, schema: Document) -> list[list[str]]:
        """Return the changes of each run."""
        return [template_changes(resource, schema)]

    def hold(self) -> None:
        """Begin the fault. Raises RequestDeniedByCluster."""
        raise NotImplementedError

    def after_first_step(self) -> bool:
        self.is_over, self.before, sample = True, self.run.changed_objects(), self.run.undisturbed.primary_objects[0]
        try:
            self.hold()
            self.mark_disturbed()
            changed = apply_changes(sample, split_changes(self.disturbance.change))
            self.run.client.patch(sample, patch_between(sample, changed))
        except RequestDeniedByCluster as error:
            self.end_run_as_not_injectable(f"the cluster does not allow it: {error}")
        return not self.run.outcome.obstacle

    def find_resource(self, documents: Sequence[Document]) -> Document:
        """Return the updated resource among some objects; an empty one if it is gone."""
        names = self.run.undisturbed.names
        target = object_id(self.run.undisturbed.primary_objects[0], names)
        return next((each for each in documents if object_id(each, names) == target), {"metadata": {}})


class HeldRollout(HeldUpdate):
    """A rollout that does not get beyond its first moment, in which all pods are ready and none is updated."""

    kinds: ClassVar = {"rollout-held": "`{change}` is set, and a policy keeps the old pods from being replaced"}

    @classmethod
    def updates(cls, resource: Document, schema: Document) -> list[list[str]]:
        return [template_changes(resource, schema), additions(resource, schema, LABELS)]

    def hold(self) -> None:
        pod = next(filter(is_long_running_pod, self.before), None)
        if not pod:
            raise RequestDeniedByCluster("no pod runs")
        for each in _policy_against_replacements():
            self.run.client.create(each)
        spec = {"containers": [{"name": MARK, "image": MARK}]}
        probe = pod | {"metadata": {"name": MARK, "namespace": pod["metadata"]["namespace"]}, "spec": spec}
        deadline_s = monotonic() + REQUEST_S
        with suppress(RequestDeniedByCluster):  # Admission learns of the policy a moment later.
            while monotonic() < deadline_s:
                self.run.client.create(probe, is_dry_run=True)
                sleep(_PROBE_EVERY_S)

    def status_problems(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        names = self.run.undisturbed.names
        found = [*services_without_pods(self.before, end.documents, names)]
        resource = self.find_resource(end.documents)
        for each in workloads_with_old_pods(resource, self.before, end.documents)[:1]:
            problem = f"no pod of {object_id(each, names)} has it"
            found += untrue_completion(self.find_resource(self.before), resource, names, problem)
        return found


class DeniedUpdate(HeldUpdate):
    """An update of the workloads that is refused however often it is tried."""

    kinds: ClassVar = {"update-denied": "`{change}` is set, and a policy always refuses the update of the workloads"}
    _fault: ApiFault | None = None

    def hold(self) -> None:
        resources = resources_of(*WORKLOADS)
        fault = Fault("forbidden", RequestFilter(("update", "patch"), resources, user_agent="*"))
        self._fault = self.run.inject_fault(fault, self.until_deletion)

    def status_problems(self, end: StateAfterStep, differences: list[Difference]) -> list[Difference]:
        resource = self.find_resource(end.documents)
        specs = [
            [each["spec"]["template"] for each in serving_workloads(resource, documents)]
            for documents in (self.before, end.documents)
        ]
        # The program may have deleted and created the workloads instead.
        if not (self._fault and self._fault.hits and specs[0]) or specs[0] != specs[1] or self.is_reported(end):
            return []
        before, names = self.find_resource(self.before), self.run.undisturbed.names
        untrue = untrue_completion(before, resource, names, "its workloads do not have it")
        return untrue or unreported_refusal(before, resource, names)


def _policy_against_replacements() -> list[Document]:
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "DELETE"], "resources": ["pods"]}
    expression = "!" + is_server_pod_cel("(object == null ? oldObject : object)")
    spec = {
        "matchConstraints": {"resourceRules": [rule]},
        "validations": [{"expression": expression, "message": _REFUSAL, "reason": "Forbidden"}],
    }
    common = {"apiVersion": _VERSION, "metadata": {"name": MARK}}
    binding = {"policyName": MARK, "validationActions": ["Deny"]}
    return [
        common | {"kind": "ValidatingAdmissionPolicy", "spec": spec},
        common | {"kind": "ValidatingAdmissionPolicyBinding", "spec": binding},
    ]
