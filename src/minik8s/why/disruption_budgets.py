"""Finds out why a PodDisruptionBudget allows no eviction, so that nodes cannot be drained. Pure."""

from typing import Any

from minik8s.api.syntax.selectors import label_selector_matches
from minik8s.why.cluster_objects import (
    ClusterObjects,
    display_name,
    find_condition,
    is_condition_true,
    is_pod_active,
    is_spec_observed,
)
from minik8s.why.diagnosis import (
    Diagnosis,
    healthy_diagnosis,
    kubectl_command,
    replace_field_command,
    unknown_diagnosis,
)
from minik8s.why.pods import diagnose_pod
from minik8s.why.workloads import matching_pods

Document = dict[str, Any]


def diagnose_budget(budget: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a budget allows no disruption."""
    subject, spec, status = display_name(budget), budget["spec"], budget.get("status") or {}
    refusing = f"{subject} allows no eviction"
    pods = list(filter(is_pod_active, matching_pods(spec.get("selector"), budget["metadata"]["namespace"], objects)))
    if not pods:
        return Diagnosis(
            f"{subject} protects nothing: it selects no pods", advice="Compare its selector with the pods."
        )
    if shared := _diagnose_overlap(budget, pods, objects):
        return shared.with_subject(refusing)
    if (verdict := find_condition(budget, "DisruptionAllowed")).get("reason") == "SyncFailed":
        advice = "Select only pods of workloads that can be scaled, or give minAvailable as a number."
        return Diagnosis(f"{refusing}: {verdict.get('message')}", advice=advice)
    if not is_spec_observed(budget):
        return unknown_diagnosis(
            f"{subject} has the status of an earlier spec", "Check whether its controller is running."
        )
    if allowed := status.get("disruptionsAllowed"):
        return healthy_diagnosis(
            f"{subject} allows {allowed} evictions", "its status", "that its pods have no other budget"
        )
    for pod in pods:
        if not is_condition_true(pod, "Ready"):
            return diagnose_pod(pod, objects).with_subject(refusing)
    if not len(pods) == status.get("expectedPods") <= status.get("desiredHealthy", 0):
        return unknown_diagnosis(
            f"{refusing}: {status.get('currentHealthy')} of {status.get('expectedPods')} pods are healthy"
        )
    field = "minAvailable" if "minAvailable" in spec else "maxUnavailable"
    why = f"{refusing}: its {field} is {spec.get(field)}, and it has {len(pods)} pods"
    value = len(pods) - 1 if field == "minAvailable" else 1
    fix = replace_field_command("poddisruptionbudget", budget, f"/spec/{field}", value)
    return Diagnosis(why, fix, "One of its pods can then be missing during a drain.")


def _diagnose_overlap(budget: Document, pods: list[Document], objects: ClusterObjects) -> Diagnosis | None:
    """The API server refuses to evict a pod that has more than one budget."""
    namespace = budget["metadata"]["namespace"]
    for other in objects.list_or_raise("poddisruptionbudgets.policy", namespace):
        name = other["metadata"]["name"]
        for pod in pods if name != budget["metadata"]["name"] else ():
            if label_selector_matches(other["spec"].get("selector"), pod["metadata"].get("labels")):
                why = f"its pod {pod['metadata']['name']} also belongs to the PodDisruptionBudget {name}"
                fix = kubectl_command("delete", "poddisruptionbudget", name, namespace=namespace)
                return Diagnosis(why, fix, "A pod can only have one budget.", assumption=f"{name} is not needed")
    return None
