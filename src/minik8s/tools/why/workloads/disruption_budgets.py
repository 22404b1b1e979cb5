"""Finds out why a PodDisruptionBudget allows no eviction, so that nodes cannot be drained. Pure."""

from minik8s.api.documents import Document, is_active, is_ready, labels_of, name_of, namespace_of, status_of
from minik8s.api.syntax.selectors import format_label_selector, label_selector_matches
from minik8s.tools.why.answers.diagnosis import (
    Diagnosis,
    Level,
    gravest,
    healthy_diagnosis,
    kubectl_command,
    outdated_diagnosis,
    replace_field_command,
    unknown_diagnosis,
)
from minik8s.tools.why.objects.cluster_objects import ClusterObjects, condition_or_empty, display_name, is_spec_observed
from minik8s.tools.why.objects.label_selectors import find_nearly_selected_pods, selected_workload_at_zero
from minik8s.tools.why.objects.pod_template import workloads_of
from minik8s.tools.why.workloads.pods import diagnose_pod
from minik8s.tools.why.workloads.workloads import diagnose_workload, matching_pods

BUDGETS = "poddisruptionbudgets.policy"


def diagnose_budget(budget: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why a budget allows no disruption."""
    subject = display_name(budget)
    spec = budget["spec"]
    status = status_of(budget)
    refusing = f"{subject} allows no eviction"
    pods = list(filter(is_active, matching_pods(spec.get("selector"), namespace_of(budget), objects)))
    if not pods:
        return _diagnose_selector(budget, objects)
    if shared := _diagnose_overlap(budget, pods, objects):
        return shared.with_subject(refusing)
    if (verdict := condition_or_empty(budget, "DisruptionAllowed")).get("reason") == "SyncFailed":
        advice = "Select only pods of workloads that can be scaled, or give minAvailable as a number."
        return Diagnosis(f"{refusing}: {verdict.get('message')}", advice=advice)
    if not is_spec_observed(budget):
        return outdated_diagnosis(subject)
    if allowed := status.get("disruptionsAllowed"):
        checked = "its status", "that its pods have no other budget"
        return healthy_diagnosis(f"{subject} allows {allowed} evictions", *checked)

    field = "minAvailable" if "minAvailable" in spec else "maxUnavailable"
    has_all_pods = len(pods) == status.get("expectedPods") and all(map(is_ready, pods))
    if has_all_pods and len(pods) <= status.get("desiredHealthy", 0):
        return _diagnose_strict_budget(budget, field, len(pods)).with_subject(refusing)
    counts = f"{status.get('currentHealthy', 0)} of {status.get('expectedPods')} pods are ready"
    state = f"{refusing} ({field} is {spec.get(field)}, and {counts})"
    missing = _diagnose_unready_pods(pods, objects)
    return missing.with_subject(state) if missing else unknown_diagnosis(state)


def _diagnose_strict_budget(budget: Document, field: str, pod_count: int) -> Diagnosis:
    """The budget needs all of its pods, because of its minAvailable or maxUnavailable."""
    value = budget["spec"].get(field)
    why = f"its {field} is {value}, and it has {pod_count} {'pods' if pod_count > 1 else 'pod'}"
    looser = pod_count - 1 if field == "minAvailable" else 1
    fix = replace_field_command("poddisruptionbudget", budget, f"/spec/{field}", looser)
    advice = ""
    if field == "minAvailable" and isinstance(value, int):
        advice = "Or run one more replica." if pod_count > 1 else "Or run a second replica, so that one pod stays."
    return Diagnosis(why, fix, advice, assumption="one of its pods may be missing during a drain")


def _diagnose_selector(budget: Document, objects: ClusterObjects) -> Diagnosis:
    if idle := selected_workload_at_zero(budget["spec"].get("selector"), namespace_of(budget), objects):
        why = f"{display_name(budget)} has no pods to protect: {display_name(idle)} is scaled to 0"
        return Diagnosis(why, advice="It applies as soon as there are pods.", level=Level.NOTE)
    selector = budget["spec"].get("selector") or {}
    why = f"{display_name(budget)} protects nothing: it selects no pods with {format_label_selector(selector)}"
    labels = selector.get("matchLabels")
    if not labels or not (near := find_nearly_selected_pods(labels, budget, objects)):
        return Diagnosis(why, advice="Compare its selector with the pods.")
    pointer = "/spec/selector/matchLabels"
    fix = replace_field_command("poddisruptionbudget", budget, pointer, near.labels) if near.labels else None
    return Diagnosis(f"{why}; {near.text}", fix, "" if fix else "Correct its selector.", assumption=near.assumption)


def _diagnose_unready_pods(pods: list[Document], objects: ClusterObjects) -> Diagnosis | None:
    """Returns why one of these pods is not ready, or why their workloads lack pods."""
    diagnoses = [diagnose_pod(pod, objects) for pod in pods if not is_ready(pod)]
    workloads = [owner for owner in workloads_of(pods, objects) if "replicas" in owner["spec"]]
    diagnoses += [diagnose_workload(workload, objects) for workload in workloads]
    return gravest(diagnosis for diagnosis in diagnoses if not diagnosis.has_passed)


def _diagnose_overlap(budget: Document, pods: list[Document], objects: ClusterObjects) -> Diagnosis | None:
    """The API server refuses to evict a pod that has more than one budget."""
    for other in objects.list_or_raise(BUDGETS, namespace_of(budget)):
        name = name_of(other)
        shared = [pod for pod in pods if label_selector_matches(other["spec"].get("selector"), labels_of(pod))]
        if shared and name != name_of(budget):
            why = f"its pod {name_of(shared[0])} also belongs to the PodDisruptionBudget {name}, "
            why += "and the API server evicts no pod that has two budgets"
            fix = kubectl_command("delete", "poddisruptionbudget", name, namespace=namespace_of(budget))
            return Diagnosis(why, fix, "Or narrow the selector of one of them.", assumption=f"{name} is not needed")
    return None
