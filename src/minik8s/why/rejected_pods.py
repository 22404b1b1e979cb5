"""Finds out why the API server rejects the pods of a workload, from its error message. Pure."""

import json
import re
from collections.abc import Callable, Sequence
from typing import Any

import msgspec

from minik8s.api.syntax import quantity
from minik8s.why.cluster_objects import ClusterObjects, object_names, similar_name
from minik8s.why.diagnosis import Diagnosis, kubectl_command, unknown_diagnosis
from minik8s.why.pod_template import PodTemplate
from minik8s.why.spec_edits import FieldEdit

Document = dict[str, Any]
_WEBHOOK_KINDS = ("validatingwebhookconfigurations", "mutatingwebhookconfigurations")
DEFAULT_REQUESTS = {"cpu": "100m", "memory": "128Mi", "ephemeral-storage": "1Gi"}
_RESTRICTED = re.compile(
    r"allowPrivilegeEscalation|unrestricted capabilities|runAsNonRoot|runAsUser=0|seccompProfile|restricted volume"
)


class PodCreationRejection(msgspec.Struct, frozen=True):
    """The error message with which the API server rejects the pods of a workload, and how many pods are missing."""

    message: str
    template: PodTemplate
    missing: int
    objects: ClusterObjects

    @property
    def namespace(self) -> str:
        return str(self.template.owner["metadata"]["namespace"])


def diagnose_refusal(refusal: PodCreationRejection) -> Diagnosis:
    """Returns why pods are refused."""
    for pattern, find in _PATTERNS:
        if match := re.search(pattern, refusal.message, re.DOTALL):
            return find(refusal, match)
    return Diagnosis(f"its pods are refused: {refusal.message}", advice="Change what the message names.")


def _diagnose_exceeded_quota(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    """Only what a pod requests is taken from the message: its usage and limits can be outdated."""
    name, subject = match[1], f"the ResourceQuota {refusal.namespace}/{match[1]}"
    quota = refusal.objects.get("resourcequotas", name, refusal.namespace)
    if quota is None and not refusal.objects.is_missing("resourcequotas", name, refusal.namespace):
        return Diagnosis(f"its pods were refused: {match[0]}", advice=f"You may not read {subject}.")
    limits = ((quota or {}).get("spec") or {}).get("hard") or {}
    usage = ((quota or {}).get("status") or {}).get("used") or {}
    hard, shown = {}, []
    for resource, more in _parse_amounts(match[2]).items():
        used = usage.get(resource, "0")
        total = quantity.parse(used) + refusal.missing * quantity.parse(more)
        if resource in limits and total > quantity.parse(limits[resource]):
            hard[resource] = quantity.format_quantity(total, quantity.notation_of(more))
            shown.append(f"{resource}={used} of {limits[resource]}")
    if not hard:
        return _already_resolved_diagnosis(f"{subject} was used up")
    patch = json.dumps({"spec": {"hard": hard}}, separators=(",", ":"))
    fix = kubectl_command("patch", "resourcequota", name, "-p", patch, namespace=refusal.namespace)
    return Diagnosis(f"{subject} is used up: {', '.join(shown)}", fix)


def _already_resolved_diagnosis(reason: str) -> Diagnosis:
    return unknown_diagnosis(
        f"its pods were refused because {reason}, but that has changed", "Its controller tries it again."
    )


def _parse_amounts(text: str) -> dict[str, str]:
    """Parses the amounts of a message: `limits.cpu=1,pods=2`."""
    return {name: amount for name, _, amount in (part.partition("=") for part in text.split(","))}


def _diagnose_missing_resources(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    """A quota for computing resources refuses containers that do not say how much they need."""
    edits = []
    for part in match[2].split(";"):
        fields, _, listed = part.strip().partition(" for: ")
        for container in (name for name in listed.split(",") if name):
            for name in fields.split(","):
                field, _, resource = name.rpartition(".")
                amount = DEFAULT_REQUESTS.get(resource, "1")
                place = "containers" if refusal.template.has_container("containers", container) else "initContainers"
                edits.append(FieldEdit((place, container, "resources", field or "requests", resource), amount))
    why = (
        f"the ResourceQuota {refusal.namespace}/{match[1]} requires resources that its pods do not specify: {match[2]}"
    )
    return Diagnosis(why, refusal.template.change_command(edits), assumption="these amounts are right for its programs")


def _diagnose_webhook_down(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    name = match[1]
    why = f"the admission webhook {name} does not respond: {match[2].strip()}"
    for resource in _WEBHOOK_KINDS:
        for configuration in refusal.objects.list_objects(f"{resource}.admissionregistration.k8s.io"):
            for at, hook in enumerate(configuration.get("webhooks") or ()):
                if hook["name"] == name:
                    patch = [{"op": "replace", "path": f"/webhooks/{at}/failurePolicy", "value": "Ignore"}]
                    text = json.dumps(patch, separators=(",", ":"))
                    words = (
                        "patch",
                        resource.rstrip("s"),
                        configuration["metadata"]["name"],
                        "--type=json",
                        "-p",
                        text,
                    )
                    return Diagnosis(
                        why, kubectl_command(*words), assumption="requests may pass unchecked while it is down"
                    )
    return Diagnosis(why, advice="Start the webhook's server again, or delete its configuration.")


def _diagnose_webhook_denial(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    why = f"the admission webhook {match[1]} refuses its pods: {match[2].strip()}"
    return Diagnosis(why, advice="Change the pod template as the message asks.")


def _diagnose_service_account(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    if refusal.objects.get("serviceaccounts", match[1], refusal.namespace):
        return _already_resolved_diagnosis(f"there was no ServiceAccount {match[1]}")
    why = f"there is no ServiceAccount {refusal.namespace}/{match[1]}"
    if meant := similar_name(
        match[1], object_names(refusal.objects.list_objects("serviceaccounts", refusal.namespace))
    ):
        edits = [FieldEdit((field,), meant) for field in ("serviceAccountName", "serviceAccount")]
        return Diagnosis(f"{why}, but {meant}", refusal.template.change_command(edits))
    return Diagnosis(why, kubectl_command("create", "serviceaccount", match[1], namespace=refusal.namespace))


def _diagnose_pod_security(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    """The pod breaks a Pod Security Standard: enforce the strictest level that accepts it."""
    parts = re.findall(r"([^,(]+) \(", match[2])
    level = "baseline" if match[1] == "restricted" and all(map(_RESTRICTED.search, parts)) else "privileged"
    why = f"its pods violate the Pod Security Standard {match[1]} of the namespace: {match[2].strip()}"
    advice = "Or change the securityContext of its pods."
    words = ("label", "namespace", refusal.namespace, f"pod-security.kubernetes.io/enforce={level}", "--overwrite")
    return Diagnosis(why, kubectl_command(*words), advice, assumption="the namespace may have less secure pods")


def _diagnose_limit_range(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    """A LimitRange refuses the containers: use its bound."""
    resource, bound, field = match[2], match[3], f"{match[4]}s"
    edits = []
    for container in refusal.template.spec["containers"]:
        given = (container.get("resources") or {}).get(field, {}).get(resource)
        beyond = given and (quantity.parse(given) > quantity.parse(bound)) == (match[1] == "maximum")
        if beyond and given != bound:
            edits.append(FieldEdit(("containers", container["name"], "resources", field, resource), bound))
            requests = (container.get("resources") or {}).get("requests", {}).get(resource)
            if field == "limits" and requests and quantity.parse(requests) > quantity.parse(bound):
                edits.append(FieldEdit(("containers", container["name"], "resources", "requests", resource), bound))
    why = f"a LimitRange of the namespace refuses its pods: {match[0]}"
    advice = "Change the LimitRange, or the resources of the containers."
    return Diagnosis(
        why, refusal.template.change_command(edits), advice, assumption=f"{bound} is right for its programs"
    )


def _diagnose_priority_class(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    if refusal.objects.get("priorityclasses.scheduling.k8s.io", match[1]):
        return _already_resolved_diagnosis(f"there was no PriorityClass {match[1]}")
    fix = kubectl_command("create", "priorityclass", match[1], "--value=0")
    return Diagnosis(f"there is no PriorityClass {match[1]}", fix, assumption="its pods need no special priority")


def _diagnose_runtime_class(refusal: PodCreationRejection, match: re.Match[str]) -> Diagnosis:
    classes = object_names(refusal.objects.list_objects("runtimeclasses.node.k8s.io"))
    if match[1] in classes:
        return _already_resolved_diagnosis(f"there was no RuntimeClass {match[1]}")
    advice = f"Create it, or name another one: {', '.join(classes)}" if classes else "Create it."
    return Diagnosis(f"there is no RuntimeClass {match[1]}", advice=advice)


_PATTERNS: Sequence[tuple[str, Callable[[PodCreationRejection, re.Match[str]], Diagnosis]]] = (
    (r"exceeded quota: (\S+), requested: (\S+), used: (\S+), limited: (\S+)", _diagnose_exceeded_quota),
    (r"failed quota: (\S+): must specify (.+)", _diagnose_missing_resources),
    (r'failed calling webhook "([^"]+)": (.+)', _diagnose_webhook_down),
    (r'admission webhook "([^"]+)" denied the request: (.+)', _diagnose_webhook_denial),
    (r'serviceaccount "([^"]+)" not found', _diagnose_service_account),
    (r'violates PodSecurity "(\w+):[^"]*": (.+)', _diagnose_pod_security),
    (r"(maximum|minimum) (\S+) usage per Container is (\S+), but (limit|request) is \S+", _diagnose_limit_range),
    (r"no PriorityClass with name (\S+) was found", _diagnose_priority_class),
    (r'RuntimeClass "([^"]+)" not found', _diagnose_runtime_class),
)
