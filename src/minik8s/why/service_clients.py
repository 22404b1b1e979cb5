"""Finds mistakes around a Service that has endpoints: in the pods behind it, and in those that name it. Pure."""

import json

from minik8s.api.documents import Document, containers_of, controller_of, is_active, is_ready
from minik8s.why.cluster_objects import ClusterObjects, display_name
from minik8s.why.connections import diagnose_configured_addresses
from minik8s.why.container_settings import ContainerContext
from minik8s.why.diagnosis import Diagnosis
from minik8s.why.label_selectors import has_labels
from minik8s.why.missing_references import diagnose_references_of
from minik8s.why.pod_template import template_of
from minik8s.why.pods import diagnose_pod
from minik8s.why.services import diagnose_service

_CLIENTS_MAX = 20


def diagnose_service_and_clients(service: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why connections to a Service fail. If the Service is right, the mistake can be on either side of it."""
    diagnosis = diagnose_service(service, objects)
    if diagnosis.is_problem or diagnosis.fix or not objects.is_asked_about(service):
        return diagnosis
    mistake = _diagnose_clients(service, objects) or _diagnose_servers(service, objects)
    return mistake.with_symptom(diagnosis.cause).with_details(*diagnosis.details) if mistake else diagnosis


def _diagnose_clients(service: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Checks the addresses in one pod of each workload whose settings contain the name of the Service."""
    name, namespace = service["metadata"]["name"], service["metadata"]["namespace"]
    clients = {
        (controller_of(pod) or pod["metadata"]).get("uid"): pod
        for pod in objects.list_objects("pods") or objects.list_objects("pods", namespace)
        if not pod["metadata"].get("deletionTimestamp")
        and (pod["metadata"]["namespace"] == namespace or name in json.dumps(containers_of(pod)))
    }
    for pod in sorted(clients.values(), key=lambda pod: pod["metadata"]["namespace"] != namespace)[:_CLIENTS_MAX]:
        for container in containers_of(pod):
            if mistake := diagnose_configured_addresses(ContainerContext(pod, container["name"], objects), service):
                return mistake.with_subject(f"but its client {display_name(pod)} cannot reach it")
    return None


def _diagnose_servers(service: Document, objects: ClusterObjects) -> Diagnosis | None:
    selector = service["spec"].get("selector")
    for pod in objects.list_objects("pods", service["metadata"]["namespace"]) if selector else ():
        if is_active(pod) and has_labels(pod, selector) and is_ready(pod):
            is_governing = (
                service["spec"].get("clusterIP") == "None"
                or pod["spec"].get("subdomain") == service["metadata"]["name"]
            )
            owner = template_of(pod, objects).owner
            unnamed = diagnose_references_of(owner, objects, is_required=False) if is_governing else None
            diagnosis = diagnose_pod(pod, objects)
            return unnamed or (diagnosis if diagnosis.is_problem or diagnosis.is_hint else None)
    return None
