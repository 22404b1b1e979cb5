"""Keeps `minik8s why` from calling an object healthy beside a current warning about it. Pure.

A warning is *current* if it was seen in the last five minutes, and nothing has happened to the object since: no normal
event, no change of a condition, and no write.
"""

import re
from collections.abc import Iterator

from minik8s.api.documents import Document, is_condition_true, last_seen, name_of, namespace_of, status_of
from minik8s.api.nodes.runtime_version import has_pod_networks
from minik8s.tools.why.answers.diagnosis import Diagnosis, Level, gravest, unknown_diagnosis
from minik8s.tools.why.answers.start_times import whole_seconds
from minik8s.tools.why.objects.cluster_objects import ClusterObjects, condition_or_empty, display_name
from minik8s.tools.why.objects.conditions import conditions_of
from minik8s.tools.why.objects.event_log import events_of, warnings_of
from minik8s.tools.why.objects.observations import are_pods_simulated
from minik8s.tools.why.objects.service_addresses import service_ports_of

_CURRENT_S = 300  # Kubernetes writes a lasting warning at least this often.
_UNSERVED_S = 330  # The proxy tries once a minute, so the limit on events delays its warning a little longer.
_FIRST_UNPRIVILEGED_PORT = 1024
_FRONTEND = re.compile(r"\S+:(?P<port>[0-9]{1,5})/(?P<protocol>\w+): (?P<why>.*)")  # 10.0.0.7:80/TCP: in use
_FAILED_METRIC = re.compile(r"FailedGet\w+Metric|FailedComputeMetricsReplicas")
_FAILED_METRIC_OF_PODS = re.compile(r"FailedGet(Resource|ContainerResource|Pods)Metric")
_RETRIED = "The proxy takes a free port within seconds, but its warning counts for about five more minutes."
_TAKEN_PORT = f"Stop the program that has this port. A pod must listen on $POD_IP, not on all addresses. {_RETRIED}"


def with_current_warning(
    diagnosis: Diagnosis, document: Document, objects: ClusterObjects, now_s: float | None
) -> Diagnosis:
    """Returns the answer for an object of any kind. A current warning goes before one that has passed."""
    warning = _current_warning(document, objects, now_s) if diagnosis.has_passed else None
    if warning is None:
        return diagnosis
    subject = display_name(document)
    reason = warning.get("reason")
    if not diagnosis.is_healthy:
        return diagnosis.with_level(Level.UNKNOWN).with_symptom(f"{subject} has the warning {reason}")
    warned = unknown_diagnosis(f"{subject} passes the checks, but has the warning {reason}")
    return warned.with_details(*diagnosis.details)


def diagnose_unserved_port(service: Document, objects: ClusterObjects, now_s: float | None) -> Diagnosis | None:
    """Returns the answer if the proxy cannot serve a port that the Service still has. Other changes do not help it."""
    if (service["apiVersion"], service["kind"]) != ("v1", "Service"):
        return None
    unserved = gravest(_unserved_ports(service, objects, now_s))
    return unserved if unserved and not are_pods_simulated(objects) else None


def _unserved_ports(service: Document, objects: ClusterObjects, now_s: float | None) -> Iterator[Diagnosis]:
    for event in events_of(service, objects):
        frontend = _FRONTEND.search(event.get("message") or "") if event.get("reason") == "FailedToServe" else None
        if frontend is None:
            continue
        number = int(frontend["port"])
        protocol = frontend["protocol"]
        is_taken = "in use" in frontend["why"]
        is_permanent = not is_taken and (number < _FIRST_UNPRIVILEGED_PORT or protocol == "SCTP")
        if not is_permanent and _is_older(event, _UNSERVED_S, now_s):
            continue
        ports = [port for port in service_ports_of(service) if port.get("protocol", "TCP") == protocol]
        is_node_port = any(port.get("nodePort") == number for port in ports)
        if is_node_port or any(port["port"] == number for port in ports):
            why = f"{display_name(service)} is not served to the programs of this machine at {event['message']}"
            answer = _word_unserved_port(why, number, protocol, is_taken=is_taken, is_node_port=is_node_port)
            is_reached = protocol != "SCTP" and not is_node_port and _has_other_way_for_clients(service, objects)
            yield answer.with_level(Level.NOTE) if is_reached else answer


def _has_other_way_for_clients(service: Document, objects: ClusterObjects) -> bool:
    """Whether a port is meant for pods, which reach it in their own networks. The API server has its own address."""
    if (namespace_of(service), name_of(service)) == ("default", "kubernetes"):
        return True
    is_for_pods = service["spec"].get("type") != "LoadBalancer" and not service["spec"].get("externalIPs")
    return is_for_pods and all(map(has_pod_networks, objects.list_objects("nodes")))


def _word_unserved_port(why: str, number: int, protocol: str, *, is_taken: bool, is_node_port: bool) -> Diagnosis:
    if protocol == "SCTP":
        return Diagnosis(why, advice="Use TCP or UDP, or `minik8s up --engine oci`.")
    if is_node_port:
        why += f"; another program has the node port {number}" if is_taken else ""
        return Diagnosis(why, advice=f"Choose another nodePort, or free this one. {_RETRIED}")
    return Diagnosis(why, advice=_TAKEN_PORT if is_taken else f"Change the port {number}/{protocol} of the Service.")


def _current_warning(document: Document, objects: ClusterObjects, now_s: float | None) -> Document | None:
    events = events_of(document, objects)
    warnings = [event for event in warnings_of(document, objects) if event.get("reason") != "FailedToServe"]
    warnings = [event for event in warnings if not _has_succeeded_since(event.get("reason") or "", document)]
    warning = max(warnings, key=_moment_of_event, default=None)
    if warning is None or _is_older(warning, _CURRENT_S, now_s):
        return None
    times = [str(condition.get("lastTransitionTime")) for condition in conditions_of(document.get("status"))]
    times += [entry.get("time") or "" for entry in document["metadata"].get("managedFields") or ()]
    changes = [_moment(time, document) for time in times]
    changes += [_moment_of_event(event) for event in events if event.get("type") != "Warning"]
    return warning if all(change < _moment_of_event(warning) for change in changes) else None


def _has_succeeded_since(reason: str, document: Document) -> bool:
    """Whether the status shows that the step works of which a warning tells.

    Events are written in the background, so a warning can arrive after the status that ends it.
    """
    status = status_of(document)
    if document["kind"] == "PersistentVolumeClaim":
        return reason == "ProvisioningFailed" and status.get("phase") == "Bound"
    if document["kind"] != "HorizontalPodAutoscaler":
        return False
    if reason == "FailedGetScale":
        return condition_or_empty(document, "AbleToScale").get("status") == "True"
    if is_condition_true(document, "ScaledToZero") and _FAILED_METRIC_OF_PODS.fullmatch(reason):
        return True  # There is no pod to measure, and the other metrics decide.
    metrics = status.get("currentMetrics") or ()  # One that has failed has only its type.
    has_all_metrics = bool(metrics) and all(metric.keys() - {"type"} for metric in metrics)
    return has_all_metrics and _FAILED_METRIC.fullmatch(reason) is not None


def _is_older(event: Document, age_s: int, now_s: float | None) -> bool:
    return now_s is not None and now_s - whole_seconds(last_seen(event)) > age_s


def _moment_of_event(event: Document) -> tuple[int, int]:
    return _moment(last_seen(event), event)


def _moment(timestamp: str, document: Document) -> tuple[int, int]:
    """Times have whole seconds, and a warning often follows its cause at once. So the store's revisions break ties."""
    revision = document["metadata"].get("resourceVersion") or ""
    return whole_seconds(timestamp), int(revision) if revision.isdecimal() else 0
