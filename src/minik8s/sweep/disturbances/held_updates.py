"""The spec changes, and the change cannot reach the pods. The status must not say that it has.

During an ordinary rollout, such a status is only wrong for a moment, which the latency of the program could explain.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from time import monotonic, sleep
from typing import ClassVar

from minik8s.api.fault_injection.faults import Fault
from minik8s.api.fault_injection.request_filter import RequestFilter
from minik8s.api.syntax.selectors import label_selector_matches
from minik8s.cluster.faults.api_faults import ApiFault
from minik8s.install.apply_objects import REQUEST_S
from minik8s.sweep.disturbances.components import WORKLOADS
from minik8s.sweep.disturbances.disturbance import Disturbance
from minik8s.sweep.disturbances.field_values import MARK
from minik8s.sweep.disturbances.held_faults import HeldFault
from minik8s.sweep.disturbances.object_client import RequestDeniedByCluster
from minik8s.sweep.disturbances.pod_changes import LABELS, additions, template_changes
from minik8s.sweep.disturbances.schema_changes import (
    apply_changes,
    join_changes,
    object_schema,
    patch_between,
    split_changes,
    value_at,
)
from minik8s.sweep.disturbances.undisturbed_runs import UndisturbedRuns, is_long_running_pod
from minik8s.sweep.observation.comparable_objects import Document, NamePatterns, object_id
from minik8s.sweep.observation.difference_kinds import DifferenceKind
from minik8s.sweep.observation.differences import Difference
from minik8s.sweep.observation.end_state_problems import is_ready
from minik8s.sweep.observation.outcomes import StateAfterStep
from minik8s.sweep.observation.readiness_claims import pods_of, serving_workloads
from minik8s.sweep.observation.server_pods import is_server_pod_cel
from minik8s.why.conditions import conditions_of, is_outdated, overall_readiness, phase_of

_VERSION = "admissionregistration.k8s.io/v1"
_REFUSAL = "the pods cannot be replaced now"
_PROBE_EVERY_S = 0.05
_ONLY_SERVING = re.compile(r"running|active|available(=True)?|healthy|bound", re.IGNORECASE)
"""Statuses that are also true of the old pods."""
_ABOUT_ROLLOUTS = re.compile(
    r"updated(replicas|pods)|up.?to.?date|(updat|upgrad|progress|reconcil|roll)ing|rollout", re.IGNORECASE
)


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

    def untrue_claim(self, end: StateAfterStep, problem: str) -> list[Difference]:
        """Return a difference if the status says that the update is complete."""
        resource = self.find_resource(end.documents)
        if not (claim := completion_claim(self.find_resource(self.before), resource)):
            return []
        target = object_id(resource, self.run.undisturbed.names)
        return [Difference(DifferenceKind.UNTRUE, 0, target, "update", claim, problem)]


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
            found += self.count_problems(end)
            if reports_rollouts(resource, self.status_fields(resource)):
                found += self.untrue_claim(end, f"no pod of {object_id(each, names)} has it")
        return found


class DeniedUpdate(HeldUpdate):
    """An update of the workloads that is refused however often it is tried."""

    kinds: ClassVar = {"update-denied": "`{change}` is set, and a policy always refuses the update of the workloads"}
    _fault: ApiFault | None = None

    def hold(self) -> None:
        resources = tuple(f"{each.lower()}s" for each in WORKLOADS)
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
        is_unchanged = _summary(resource) == _summary(self.find_resource(self.before)) and is_ready(resource)
        # An earlier `observedGeneration` shows that the update is not complete.
        is_silent = is_unchanged and not is_outdated(resource.get("status"), resource)
        unreported = self.unreported_failure(resource) if is_silent else []
        return self.untrue_claim(end, "its workloads do not have it") or unreported


def completion_claim(before: Document, resource: Document) -> str:
    """Return the words with which a status says that a new generation is ready; empty if it does not. Pure.

    Without `observedGeneration`, a status may be about the old pods. So may one that shows any reaction to the update.
    """
    status, generation = resource.get("status"), resource["metadata"].get("generation")
    if not isinstance(status, dict) or is_outdated(status, resource):
        return ""
    is_working, evidence, _ = overall_readiness(resource)
    holders = [status, *(each for each in conditions_of(status) if each.get("type") == "Ready")]
    is_current = generation != before["metadata"].get("generation") and any(
        each.get("observedGeneration") == generation for each in holders
    )
    is_claimed = is_working and is_current and not _ONLY_SERVING.fullmatch(evidence)
    return f"{evidence} for the new spec" if is_claimed and _summary(before) == _summary(resource) else ""


def reports_rollouts(resource: Document, fields: Document) -> bool:
    """Whether a status has a way to show a rollout, given the fields of its schema. Pure.

    If it has none, `Ready` commonly means that the application serves, which the old pods still do.
    """
    status = resource["status"] if isinstance(resource.get("status"), dict) else {}
    phases = (fields.get(name) for name in ("phase", "state", "status"))
    words = [*fields, *status, *phases, *(each.get("type") for each in conditions_of(status))]
    return phase_of(status).lower() == "stable" or _ABOUT_ROLLOUTS.search(str(words)) is not None


def workloads_with_old_pods(
    resource: Document, before: Sequence[Document], documents: Sequence[Document]
) -> list[Document]:
    """Return the workloads of a resource that have got another template, and only have their earlier pods. Pure."""
    earlier = {each["metadata"].get("uid"): each for each in before}
    return [
        each
        for each in serving_workloads(resource, documents)
        if value_at(earlier.get(each["metadata"]["uid"], each), ("spec", "template")) != each["spec"]["template"]
        if (pods := pods_of(each, documents)) and all(pod["metadata"]["uid"] in earlier for pod in pods)
        if value_at(each, ("spec", "updateStrategy", "type")) != "OnDelete"  # The user may be meant to delete them.
    ]


def services_without_pods(
    before: Sequence[Document], documents: Sequence[Document], names: NamePatterns
) -> Iterator[Difference]:
    """Yield the Services whose new selector no longer selects the pods that still run. Pure."""
    earlier = {each["metadata"]["uid"]: each["spec"].get("selector") for each in before if each["kind"] == "Service"}
    pods = [each["metadata"].get("labels") for each in documents if is_long_running_pod(each)]
    for service in (each for each in documents if earlier.get(each["metadata"].get("uid"))):
        selectors = earlier[service["metadata"]["uid"]], service["spec"].get("selector")
        was, now = (any(label_selector_matches({"matchLabels": each}, one) for one in pods) for each in selectors)
        if was and not now:
            text = "changes, so that the Service has no pod until the rollout has replaced one"
            yield Difference(DifferenceKind.DANGLING, 0, object_id(service, names), "spec.selector", actual=text)


def _summary(resource: Document) -> object:
    """Return the parts of a status in which a program can show that an update is under way."""
    status = resource["status"] if isinstance(resource.get("status"), dict) else {}
    conditions = sorted(str([each.get(key) for key in ("type", "status", "reason")]) for each in conditions_of(status))
    return phase_of(status), conditions, re.findall(r"(?i)'(?:updat(?:ed|ing)|upToDate)\w*': (\w+)", str(status))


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
