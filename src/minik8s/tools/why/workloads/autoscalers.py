"""Finds out why a HorizontalPodAutoscaler does not scale its workload. Pure."""

import re

from minik8s.api.documents import Document, controller_of, is_condition_true, name_of, namespace_of, status_of
from minik8s.tools.why.answers.diagnosis import (
    Diagnosis,
    Level,
    healthy_diagnosis,
    kubectl_command,
    replace_field_command,
    unknown_diagnosis,
)
from minik8s.tools.why.objects.cluster_objects import (
    RESOURCES,
    ClusterObjects,
    condition_or_empty,
    display_name,
    key_of,
)
from minik8s.tools.why.objects.pod_template import PodTemplate, resources_of, template_of
from minik8s.tools.why.objects.spec_edits import FieldEdit
from minik8s.tools.why.workloads.deletion import APISERVICES
from minik8s.tools.why.workloads.rejected_pods import DEFAULT_REQUESTS

_METRICS_APIS = {
    "custom.metrics|custom metrics|unable to get metric ": "custom.metrics.k8s.io",
    "external.metrics|external metric": "external.metrics.k8s.io",
    "pods.metrics.k8s.io|resource metrics API": "metrics.k8s.io",
}
_NOT_SERVED = "could not find the requested resource"
_METRICS_SERVER = "https://github.com/kubernetes-sigs/metrics-server/releases/latest/download/components.yaml"


def diagnose_autoscaler(autoscaler: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why an autoscaler does not change the number of pods."""
    subject = display_name(autoscaler)
    spec = autoscaler["spec"]
    target = _scale_target(autoscaler, objects)
    active = condition_or_empty(autoscaler, "ScalingActive")
    able = condition_or_empty(autoscaler, "AbleToScale")
    if able.get("status") == "False":
        return Diagnosis(f"{subject} does nothing: {able.get('message')}", advice="Check its scaleTargetRef.")
    if target and (active.get("reason") == "ScalingDisabled" or _lacks_pods_to_measure(autoscaler, target)):
        why = f"{subject} does nothing: {display_name(target)} is scaled to 0"
        return Diagnosis(why, PodTemplate(target).scale_command(max(1, spec.get("minReplicas") or 1)))
    if active.get("reason") == "AmbiguousSelector":
        why = f"{subject} does nothing: {active.get('message')}"
        return Diagnosis(why, advice="Keep one, with the metrics of all.")
    if active.get("status") == "False":
        measured = target if target and target["spec"].get("replicas") != 0 else None
        return _diagnose_metric(subject, active.get("message") or "", measured, objects)
    is_limited = condition_or_empty(autoscaler, "ScalingLimited").get("reason") == "ScaleUpLimit"
    if is_limited and not status_of(autoscaler).get("desiredReplicas"):
        why = f"{subject} does not add pods: its behavior.scaleUp allows none to be added to 0{_usage_text(autoscaler)}"
        advice = "A percentage of 0 is 0. Add a policy of the type Pods, with the selectPolicy Max."
        return Diagnosis(why, advice=advice)
    if target and objects.is_asked_about(autoscaler) and (problem := objects.problem_of(target)):
        return problem.with_subject(f"{subject} wants {status_of(autoscaler).get('desiredReplicas')} pods")
    return _diagnose_limits(autoscaler, active, able)


def diagnose_idle_workload(workload: Document, autoscaler: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns a note for a workload that its autoscaler has scaled to zero, unless load would not bring it back."""
    why = f"{display_name(workload)} has no pods: {display_name(autoscaler)} has scaled it to 0"
    own = diagnose_autoscaler(autoscaler, objects)
    if not own.has_passed:
        return own.with_origin(key_of(autoscaler)).with_symptom(why)
    return Diagnosis(why, advice="To keep a pod without load, set its minReplicas to 1.", level=Level.NOTE)


def autoscaler_at_zero(workload: Document, objects: ClusterObjects) -> Document | None:
    """Returns the autoscaler that has scaled a workload or its owner to zero, and has a metric that needs no pods."""
    itself = {"apiVersion": workload["apiVersion"], "kind": workload["kind"], "name": name_of(workload)}
    targets = [_identity_of(reference) for reference in (itself, controller_of(workload)) if reference]
    for autoscaler in objects.list_objects(RESOURCES["HorizontalPodAutoscaler"], namespace_of(workload)):
        is_idle = is_condition_true(autoscaler, "ScaledToZero") and not _lacks_pods_to_measure(autoscaler, workload)
        if is_idle and _identity_of(autoscaler["spec"]["scaleTargetRef"]) in targets:
            return autoscaler
    return None


def _identity_of(reference: Document) -> tuple[str, str, str]:
    """Returns the group, the kind and the name that a reference has."""
    return (reference.get("apiVersion") or "").rpartition("/")[0], reference["kind"], reference["name"]


def _lacks_pods_to_measure(autoscaler: Document, target: Document) -> bool:
    """Whether the target is scaled to zero, and all metrics come from its pods."""
    types = {metric["type"] for metric in autoscaler["spec"].get("metrics") or ()}
    return target["spec"].get("replicas") == 0 and types.isdisjoint(("External", "Object"))


def _scale_target(autoscaler: Document, objects: ClusterObjects) -> Document | None:
    """Returns the workload of an autoscaler; None for a custom resource, which can have the name of a built-in kind."""
    group, kind, name = _identity_of(autoscaler["spec"]["scaleTargetRef"])
    resource = RESOURCES.get(kind, "")
    if not resource or resource.partition(".")[2] != group:
        return None
    return objects.get(resource, name, namespace_of(autoscaler))


def _diagnose_limits(autoscaler: Document, active: Document, able: Document) -> Diagnosis:
    """Returns what limits an autoscaler that has no mistake. It gets the conditions ScalingActive and AbleToScale."""
    subject = display_name(autoscaler)
    spec = autoscaler["spec"]
    limited = condition_or_empty(autoscaler, "ScalingLimited")
    usage = _usage_text(autoscaler)
    if limited.get("status") == "True" and limited.get("reason") == "TooManyReplicas":
        why = f"{subject} does not add pods: it has reached its maxReplicas of {spec['maxReplicas']}{usage}"
        fix = replace_field_command("horizontalpodautoscaler", autoscaler, "/spec/maxReplicas", 2 * spec["maxReplicas"])
        return Diagnosis(why, fix, assumption="it may have twice as many pods")
    if active.get("status") != "True":
        return unknown_diagnosis(f"{subject} has not been evaluated yet")
    state = f"{subject} works: {able.get('message') or active.get('message')}{usage}"
    if able.get("reason") == "ScaleDownStabilized":
        window = ((spec.get("behavior") or {}).get("scaleDown") or {}).get("stabilizationWindowSeconds", 300)
        state += f". It removes pods only after its stabilizationWindowSeconds of {window}"
    if limited.get("status") == "True":
        state += f". It is limited: {limited.get('message')} (minReplicas is {spec.get('minReplicas', 1)})"
    return healthy_diagnosis(state, "its conditions", "its target")


def _usage_text(autoscaler: Document) -> str:
    """Returns the current value and the target of each metric, as a sentence to append."""
    texts = []
    currents = status_of(autoscaler).get("currentMetrics") or ()
    for metric, current in zip(autoscaler["spec"].get("metrics") or (), currents, strict=False):
        field = metric["type"][0].lower() + metric["type"][1:]
        source = metric[field]
        values = (current.get(field) or {}).get("current") or {}
        name = source.get("name") or source["metric"]["name"]
        for key, unit in (("averageUtilization", "% of the request"), ("averageValue", ""), ("value", "")):
            if key in source["target"]:
                target = f"{source['target'][key]}{'%' if unit else ''}"
                texts.append(f"{name} is {values.get(key, 'unknown')}{unit}, with a target of {target}")
    several = ". The metric that needs most pods decides" if len(texts) > 1 else ""
    return f". Its metric {'; '.join(texts)}{several}" if texts else ""


def _diagnose_metric(subject: str, message: str, target: Document | None, objects: ClusterObjects) -> Diagnosis:
    if target and (match := re.search(r"missing request for (\S+) in container (\S+) of Pod (\S+)", message)):
        return _diagnose_missing_request(match, target, objects).with_subject(f"{subject} does nothing")
    for pattern, group in _METRICS_APIS.items():
        if not re.search(pattern, message) or not objects.is_readable(APISERVICES):
            continue
        served = [api for api in objects.list_objects(APISERVICES) if api["spec"].get("group") == group]
        if not served and group == "metrics.k8s.io":
            if _NOT_SERVED not in message:  # The metrics server of minik8s has no APIService.
                break
            why = f"{subject} does nothing: the cluster has no metrics server"
            return Diagnosis(why, kubectl_command("apply", "-f", _METRICS_SERVER), assumption="you want to install it")
        if not served:
            why = f"{subject} does nothing: no server provides the API {group} ({message})"
            return Diagnosis(why, advice="Install an adapter for it, such as prometheus-adapter or KEDA.")
        if problem := objects.problem_of(served[0]):
            return problem.with_subject(f"{subject} gets no metrics")
    if target and (problem := objects.problem_of(target)):
        return problem.with_subject(f"{subject} gets no metrics")
    advice = "Check the pods and the source of the metric."
    if "no metrics returned from resource metrics API" in message:
        advice = "New pods have no metrics at first, so ask again in a minute. Then check the metrics server."
    return Diagnosis(f"{subject} does nothing: {message}", advice=advice)


def _diagnose_missing_request(match: re.Match[str], target: Document, objects: ClusterObjects) -> Diagnosis:
    """A utilization is a share of the requests of all containers, in all pods that have the labels of the target."""
    resource, container, name = match.groups()
    why = f"container {container} of the pod {name} has no request for {resource}"
    pod = objects.get("pods", name, namespace_of(target))
    if pod is None:
        return Diagnosis(why, advice="Give each container a request.")
    template = template_of(pod, objects)
    if template.owner["metadata"]["uid"] != target["metadata"]["uid"]:
        why += f". It has the labels of {display_name(target)}, but does not belong to it"
        return Diagnosis(why, advice="Give the pod other labels.")
    amount = DEFAULT_REQUESTS.get(resource, "1")
    edits = []
    for field in ("containers", "initContainers"):
        for spec in template.spec.get(field) or ():
            keeps_running = field == "containers" or spec.get("restartPolicy") == "Always"
            if keeps_running and resource not in resources_of(spec, "requests") | resources_of(spec, "limits"):
                edits.append(FieldEdit((field, spec["name"], "resources", "requests", resource), amount))
    if not any(edit.path[1] == container for edit in edits):
        advice = "It is not so in the template. Check the rollout, and webhooks that add containers."
        return Diagnosis(why, advice=advice)
    return Diagnosis(why, template.change_command(edits), assumption=f"{amount} is the usual need of such a container")
