"""Finds out why a Service has no endpoints, or does not respond. Pure."""

import re
from collections.abc import Sequence
from itertools import product

from msgspec.structs import replace

from minik8s.api.cluster_dns import DNS_NAMESPACE, DNS_SERVICE
from minik8s.api.documents import Document, all_items, is_active, is_ready, labels_of, name_of, namespace_of, status_of
from minik8s.api.syntax.selectors import format_labels
from minik8s.kit.net.own_address import MACHINE_HOST
from minik8s.tools.why.answers.diagnosis import (
    DetailsTable,
    Diagnosis,
    EffectOnRequests,
    Level,
    gravest,
    healthy_diagnosis,
    hint_diagnosis,
    json_patch_command,
    replace_field_command,
    unknown_diagnosis,
)
from minik8s.tools.why.answers.start_times import while_starting
from minik8s.tools.why.network.service_connections import diagnose_connections, tried_connections
from minik8s.tools.why.network.service_ports import declares_ports, diagnose_ports
from minik8s.tools.why.objects.cluster_objects import ClusterObjects, display_name, key_of, object_names
from minik8s.tools.why.objects.event_log import event_messages
from minik8s.tools.why.objects.label_selectors import (
    active_pods_behind,
    find_nearly_selected_pods,
    has_labels,
    label_difference,
    selects,
)
from minik8s.tools.why.objects.near_misses import nearest_object
from minik8s.tools.why.objects.observations import (
    NOT_TRIED,
    are_pods_simulated,
    connection_to,
    is_loopback,
    listeners_of,
)
from minik8s.tools.why.objects.pod_template import template_of, workloads_of
from minik8s.tools.why.objects.service_addresses import (
    external_name,
    is_headless,
    load_balancer_addresses,
    service_ports_of,
    tcp_ports,
)
from minik8s.tools.why.programs.connections import target_port, with_ports
from minik8s.tools.why.programs.engine_limits import if_enforced
from minik8s.tools.why.programs.network_policies import POLICIES, diagnose_admitted_clients
from minik8s.tools.why.references.images import runs_own_programs
from minik8s.tools.why.workloads.autoscalers import autoscaler_at_zero
from minik8s.tools.why.workloads.pods import diagnose_pod
from minik8s.tools.why.workloads.workloads import diagnose_workload

_WORKLOADS = ("deployments.apps", "statefulsets.apps", "daemonsets.apps")
_SLICES = "endpointslices.discovery.k8s.io"
_SERVICE_NAME = "kubernetes.io/service-name"
_SHOWN_MAX = 20
_OPEN_PORT = "If it listens only on 127.0.0.1, start the cluster with --open-port PORT."


def diagnose_service(service: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why connections to a Service fail."""
    return _find_service_problem(service, objects).with_origin(key_of(service))


def _find_service_problem(service: Document, objects: ClusterObjects) -> Diagnosis:
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        return _problem_as_failure(_diagnose_external_name(service, objects))
    if not spec.get("selector"):
        return _problem_as_failure(_diagnose_without_selector(service, objects))
    objects.list_or_raise("pods", namespace_of(service))
    selected = active_pods_behind(service, objects)
    is_down = not any(is_ready(pod) for pod in selected)
    if is_down and (revision := _diagnose_other_revision(service, objects)):
        return revision.with_effect(EffectOnRequests.FAILURE)
    if not selected:
        finding = _diagnose_selector(service, objects)
        finding = finding if finding.has_passed else finding.with_effect(EffectOnRequests.FAILURE)
        return finding if finding.origin else finding.with_named("selector")
    rows = tuple((name_of(pod), str(is_ready(pod))) for pod in selected[:_SHOWN_MAX])
    table = DetailsTable("Selected pods", ("POD", "READY"), rows)
    return _diagnose_pods(service, selected, objects).with_details(table)


def _problem_as_failure(diagnosis: Diagnosis) -> Diagnosis:
    return diagnosis.with_effect(EffectOnRequests.FAILURE) if diagnosis.level <= Level.HINT else diagnosis


def _diagnose_pods(service: Document, pods: Sequence[Document], objects: ClusterObjects) -> Diagnosis:
    subject = display_name(service)
    ready = [pod for pod in pods if is_ready(pod)]
    waiting = [pod for pod in pods if not is_ready(pod)]
    unready = gravest(diagnose_pod(pod, objects) for pod in waiting[:_SHOWN_MAX])
    is_published = service["spec"].get("publishNotReadyAddresses")  # Pods that are not ready are endpoints, too.
    what = "pods" if is_published else "endpoints"
    if unready and not ready:
        unready = unready.with_level(min(unready.level, Level.UNKNOWN)).with_subject(f"{subject} has no ready {what}")
        return unready if is_published else unready.with_effect(EffectOnRequests.FAILURE)
    findings = [
        _diagnose_crashing_pod(service, ready, objects) or diagnose_connections(service, ready, objects),
        _diagnose_declared_ports(service, [*ready, *waiting], objects),
        _diagnose_network_policies(service, ready, objects),
        _diagnose_local_traffic_policy(service, ready, objects),
        _diagnose_load_balancer(service, ready, objects),
    ]
    if unready and unready.is_problem:
        missing = unready.with_subject(f"{subject} has {len(ready)} of {len(pods)} ready {what}")
        findings.append(missing if is_published else missing.with_effect(EffectOnRequests.NONE))
    if finding := gravest(findings):
        return finding
    if not _ready_slices(service, objects):
        return unknown_diagnosis(f"{subject} has {len(ready)} ready pods, but no EndpointSlice with a ready endpoint")
    return _describe_working_service(service, ready, objects)


def _diagnose_declared_ports(service: Document, pods: Sequence[Document], objects: ClusterObjects) -> Diagnosis | None:
    """Charts offer ports for features that are switched off. So a port is only a note if another one of its pods fits.

    A number can be open without being declared, so for that, a port of any of their Services is enough.
    """
    finding = diagnose_ports(service, pods, objects)
    if finding is None or is_headless(service):
        return finding and finding.with_level(Level.NOTE)
    siblings = [] if finding.is_problem else objects.list_objects("services", namespace_of(service))
    others = [other for other in siblings if name_of(other) != name_of(service) and selects(other, pods[0])]
    single_ports = [with_ports(other, [port]) for other in (service, *others) for port in service_ports_of(other)]
    has_fitting_port = not all(diagnose_ports(single, pods, objects) for single in single_ports)
    return finding.with_level(Level.NOTE) if has_fitting_port else finding.with_named("targetPort")


def _diagnose_crashing_pod(service: Document, ready: Sequence[Document], objects: ClusterObjects) -> Diagnosis | None:
    """A pod without a readiness probe is ready between its crashes, and its closed port is only their result."""
    for pod in ready[:_SHOWN_MAX]:
        statuses = status_of(pod).get("containerStatuses") or ()
        has_restarted = any(status.get("restartCount", 0) > 1 for status in statuses)
        is_suspect = has_restarted and tcp_ports(service) and listeners_of(pod, objects) == []
        if is_suspect and ((failure := diagnose_pod(pod, objects)).is_past or failure.is_problem):
            subject = f"{display_name(service)} has a pod that listens on no TCP port"
            return replace(failure, level=Level.PROBLEM, unclear_until_s=0).with_subject(subject)
    return None


def _describe_working_service(service: Document, ready: Sequence[Document], objects: ClusterObjects) -> Diagnosis:
    """Returns the healthy answer, with what was checked."""
    tried = tried_connections(service, ready, objects)
    has_declared_ports = any(map(declares_ports, ready))
    checked = ["its pods", "its EndpointSlices", *tried]
    if has_declared_ports and not tried:
        checked.append("the ports that the pods declare")
    if objects.is_readable(POLICIES, namespace_of(service)):
        checked.append("NetworkPolicies for its pods")

    workloads = sorted(map(display_name, workloads_of(ready, objects)))
    sentences = [f"{display_name(service)} has {len(ready)} ready endpoints, in {' and '.join(workloads[:3])}"]
    if ports := [] if tried or has_declared_ports else service_ports_of(service):
        targets = ", ".join(str(port.get("targetPort") or port["port"]) for port in ports)
        sentences.append(f"It sends to the port {targets}, and its pods declare no ports")
    if not tried:
        sentences.append(NOT_TRIED)
    return healthy_diagnosis(". ".join(sentences), *checked)


def _diagnose_external_name(service: Document, objects: ClusterObjects) -> Diagnosis:
    subject = display_name(service)
    name = service["spec"].get("externalName") or ""
    if is_loopback(external_name(service)):
        return _diagnose_alias_of_localhost(service, objects)
    if re.fullmatch(r"[\d.]+", name):
        why = f"{subject} is not resolved: its externalName {name} is an IP address, but DNS takes it for a name"
        return hint_diagnosis(why, advice="Use a Service without a selector, and an EndpointSlice with this address.")
    # The namespace of the Service is appended as the default for a name with one label.
    first, namespace, *rest = [*str(name).rstrip(".").split("."), namespace_of(service)]
    target = objects.get("services", first, namespace) if len(rest) < 2 or rest[0] == "svc" else None
    if target and len(rest) < 3:
        full = f"{first}.{namespace}.svc.cluster.local"
        why = f"{subject} is not resolved: DNS appends no search domain to its externalName {name}"
        fix = replace_field_command("service", service, "/spec/externalName", full)
        return hint_diagnosis(why, fix if target != service else None, assumption=f"you mean {full}")
    if rest[:1] == ["svc"] and objects.is_missing("services", first, namespace):
        near = nearest_object("services", first, namespace, objects)
        why = f"{subject} is an alias of {name}, and there is no Service {namespace}/{first}{near.text}"
        return Diagnosis(why, advice="Correct its externalName.")
    if target and (problem := objects.problem_of(target)):
        return problem.with_subject(f"{subject} is an alias of {name}")
    state = f"{subject} is an alias of {name}"
    for port in service_ports_of(service):
        if port.get("targetPort") not in (None, port["port"]):
            why = f"{state}, so its port {port['port']} is not changed to the targetPort {port['targetPort']}"
            advice = f"Connect to the port {port['targetPort']}, and make it the port of the Service."
            return hint_diagnosis(why, advice=advice)
    if name.rstrip(".") == MACHINE_HOST:
        return unknown_diagnosis(f"{state}, which is this machine", f"Check that its server runs. {_OPEN_PORT}")
    state += ". Its clients still send the Service's name as Host, and expect it in the certificate"
    return unknown_diagnosis(state, f"Check that pods can resolve and reach {name}.")


def _diagnose_alias_of_localhost(service: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns a hint, because an API server can reach a server of its own machine in this way."""
    why = f"{display_name(service)} is an alias of {external_name(service)}, which leads each client to itself"
    if not any(map(runs_own_programs, objects.list_objects("nodes"))):
        return hint_diagnosis(why, advice="Use a name that the server has in the network of the nodes.")
    fix = replace_field_command("service", service, "/spec/externalName", MACHINE_HOST)
    return hint_diagnosis(why, fix, _OPEN_PORT, assumption="you mean a server on this machine")


def _diagnose_network_policies(
    service: Document, pods: Sequence[Document], objects: ClusterObjects
) -> Diagnosis | None:
    """Returns the answer if NetworkPolicies restrict the connections to a pod. The client is not known."""
    for pod in pods[:_SHOWN_MAX]:
        ports = [(target_port(port, pod), port.get("protocol") or "TCP") for port in service_ports_of(service)]
        if diagnosis := diagnose_admitted_clients(pod, ports or [(0, "TCP")], objects):
            return if_enforced(_problem_as_failure(diagnosis.with_subject(display_name(service))), objects)
    return None


def _diagnose_local_traffic_policy(
    service: Document, pods: Sequence[Document], objects: ClusterObjects
) -> Diagnosis | None:
    """With the traffic policy Local, a node without an endpoint drops connections. Load balancers avoid such nodes."""
    spec = service["spec"]
    fields = ["internalTrafficPolicy"]
    if spec.get("type") == "NodePort":
        fields.append("externalTrafficPolicy")
    for field in fields:
        if spec.get(field) != "Local":
            continue
        if nodes := set(object_names(objects.list_or_raise("nodes"))) - {pod["spec"].get("nodeName") for pod in pods}:
            why = f"{display_name(service)} drops connections: its {field} is Local, "
            why += f"and node {min(nodes)} has no ready endpoint"
            fix = replace_field_command("service", service, f"/spec/{field}", "Cluster")
            return hint_diagnosis(why, fix, assumption="clients use such nodes").with_effect(EffectOnRequests.FAILURE)
    return None


def _diagnose_load_balancer(service: Document, pods: Sequence[Document], objects: ClusterObjects) -> Diagnosis | None:
    if service["spec"].get("type") != "LoadBalancer" or load_balancer_addresses(service):
        return None
    # Its node ports still work.
    return _diagnose_missing_balancer(service, pods, objects).with_effect(EffectOnRequests.NONE)


def _diagnose_missing_balancer(service: Document, pods: Sequence[Document], objects: ClusterObjects) -> Diagnosis:
    why = f"{display_name(service)} has {len(pods)} endpoints, but no controller has given it an external address"
    if name := service["spec"].get("loadBalancerClass"):
        return Diagnosis(f"{why}: it has the loadBalancerClass {name}", advice="Install the controller of this class.")
    if failures := event_messages(service, objects, "SyncLoadBalancerFailed", "AllocationFailed"):
        return Diagnosis(f"{why}: {failures[0]}", advice="Change what the message names.")
    fix = replace_field_command("service", service, "/spec/type", "NodePort")
    diagnosis = Diagnosis(why, fix, assumption="the cluster has no load balancers")
    return while_starting(diagnosis, service["metadata"].get("creationTimestamp"))


def _diagnose_without_selector(service: Document, objects: ClusterObjects) -> Diagnosis:
    subject = display_name(service)
    name = name_of(service)
    if slices := _ready_slices(service, objects):
        offered = {port.get("name") or "" for port in all_items(slices, "ports")}
        for port in service_ports_of(service):
            if (port.get("name") or "") not in offered:
                why = (
                    f"{subject} has no endpoints for port {port['port']}: its name is {port.get('name') or ''!r}, "
                    f"but the ports of its endpoints are named {', '.join(map(repr, sorted(offered)))}"
                )
                return Diagnosis(why, advice="Give the ports the same names in the Service and its EndpointSlices.")
        return _diagnose_manual_endpoints(service, slices[0], objects)
    if (namespace_of(service), name) == (DNS_NAMESPACE, DNS_SERVICE) and are_pods_simulated(objects):
        return Diagnosis(f"{subject} has no endpoints, because simulated pods need no DNS server", level=Level.NOTE)
    why = f"{subject} has no endpoints: it has no selector, and no EndpointSlice with a ready endpoint"
    if unused := _unused_endpoints(service, objects):
        return Diagnosis(f"{why}. {unused}", advice="Endpoints need the name and namespace of their Service.")
    for workload in _workloads_in_namespace(service, objects):
        if name_of(workload) == name and (labels := workload["spec"]["selector"].get("matchLabels")):
            fix = json_patch_command("service", service, [{"op": "add", "path": "/spec/selector", "value": labels}])
            return Diagnosis(why, fix, assumption=f"it is meant for {display_name(workload)}")
    return Diagnosis(why, advice="Give it a selector, or create an EndpointSlice.")


def _diagnose_manual_endpoints(service: Document, endpoints: Document, objects: ClusterObjects) -> Diagnosis:
    """No probe vouches for endpoints that somebody has written. They are only tried if they are pods."""
    state = f"{display_name(service)} has the endpoints of the EndpointSlice {name_of(endpoints)}"
    if (namespace_of(service), name_of(service)) == ("default", "kubernetes"):
        return healthy_diagnosis(state, "its EndpointSlices")
    addresses = all_items(endpoints["endpoints"], "addresses")
    ports = _tcp_port_numbers(endpoints)
    pods = [pod for pod in objects.list_objects("pods") if is_active(pod) and status_of(pod).get("podIP") in addresses]
    attempts = []
    for pod, port in product(pods[:_SHOWN_MAX], ports):
        attempt = connection_to(pod, port, pod, objects)
        if attempt.error:
            why = f"{state}, and a connection to the port {port} of {display_name(pod)} fails: {attempt.error}"
            return Diagnosis(why, advice="Correct the EndpointSlice, or delete it and give the Service a selector.")
        attempts.append(attempt)
    if attempts and all(attempt.is_accepted for attempt in attempts) and len(pods) == len(addresses):
        return healthy_diagnosis(state, "its EndpointSlices", "a TCP connection to their pods")
    state += f": {', '.join(addresses[:3])}, at the port {', '.join(map(str, ports)) or 'that it names'}"
    if not pods and objects.is_readable("pods"):
        state += ". No pod has such an address"
    return unknown_diagnosis(f"{state}. {NOT_TRIED}", "Check that a server listens there.")


def _tcp_port_numbers(endpoint_slice: Document) -> list[int]:
    ports = endpoint_slice.get("ports") or ()
    return [port["port"] for port in ports if port.get("protocol", "TCP") == "TCP" and port.get("port")]


def _unused_endpoints(service: Document, objects: ClusterObjects) -> str:
    """Returns a sentence about Endpoints or an EndpointSlice that belong to no Service; "" if there are none."""
    name = name_of(service)
    namespace = namespace_of(service)
    scope = "" if objects.is_readable("services") else namespace
    if not objects.is_readable("services", scope):
        return ""
    services = {(namespace_of(other), name_of(other)) for other in objects.list_objects("services", scope)}
    for endpoints in objects.list_objects("endpoints", scope):
        is_near = namespace_of(endpoints) == namespace or name_of(endpoints) == name
        if is_near and (namespace_of(endpoints), name_of(endpoints)) not in services:
            return f"The {display_name(endpoints)} belong to no Service, because none has their name there"
    for endpoint_slice in objects.list_objects(_SLICES, namespace):
        if (namespace, labels_of(endpoint_slice).get(_SERVICE_NAME)) not in services:
            return f"The {display_name(endpoint_slice)} lacks the label {_SERVICE_NAME}={name}"
    return ""


def _diagnose_selector(service: Document, objects: ClusterObjects) -> Diagnosis:
    """No pod matches the selector: finds a workload without pods, or a typing error."""
    subject = f"{display_name(service)} has no endpoints"
    selector = service["spec"]["selector"]
    workloads = _workloads_in_namespace(service, objects)
    for workload in workloads:
        if has_labels(workload["spec"]["template"], selector):
            diagnosis = diagnose_workload(workload, objects)
            if diagnosis.level is Level.NOTE and autoscaler_at_zero(workload, objects):
                diagnosis = diagnosis.with_effect(EffectOnRequests.FAILURE)  # It matters only to a client that fails.
            elif diagnosis.level is Level.NOTE and workload["kind"] != "DaemonSet":  # That one is for other nodes.
                diagnosis = diagnosis.with_level(Level.PROBLEM)
            return (unknown_diagnosis(diagnosis.cause) if diagnosis.is_healthy else diagnosis).with_subject(subject)
    why = f"{subject}: no pod has the labels {format_labels(selector)} of its selector"
    if near := find_nearly_selected_pods(selector, service, objects):
        fix = replace_field_command("service", service, "/spec/selector", near.labels) if near.labels else None
        advice = "" if fix else "Create the Service beside the pods that you mean, with their labels as its selector."
        return Diagnosis(f"{why}; {near.text}", fix, advice, assumption=near.assumption)
    for workload in workloads:
        labels = workload["spec"]["selector"].get("matchLabels")
        if labels and name_of(workload) == name_of(service):
            fix = replace_field_command("service", service, "/spec/selector", labels)
            return Diagnosis(why, fix, assumption=f"it is meant for {display_name(workload)}")
    return Diagnosis(why, advice=f"Compare: kubectl get pods -n {namespace_of(service)} --show-labels")


def _diagnose_other_revision(service: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if the selector has a label that a rollout changes, and no selected pod is ready."""
    selector = service["spec"]["selector"]
    for workload in _workloads_in_namespace(service, objects):
        labels = workload["spec"]["selector"].get("matchLabels") or {}
        is_narrower = labels and labels.items() < selector.items()
        if not (is_narrower and has_labels(workload["spec"]["template"], selector)):
            continue
        for pod in objects.list_objects("pods", namespace_of(service)):
            is_of_workload = has_labels(pod, labels) and key_of(template_of(pod, objects).owner) == key_of(workload)
            if is_of_workload and is_active(pod) and is_ready(pod):
                why = (
                    f"{display_name(service)} has no ready endpoints: its selector only matches the new revision of "
                    f"{display_name(workload)}. The pods that are ready have {label_difference(selector, pod)}"
                )
                fix = replace_field_command("service", service, "/spec/selector", labels)
                return Diagnosis(why, fix, assumption="the pods of every revision may get its connections")
    return None


def _ready_slices(service: Document, objects: ClusterObjects) -> list[Document]:
    """Returns the EndpointSlices of a Service that have a ready endpoint."""
    ready_slices = []
    objects.list_or_raise(_SLICES, namespace_of(service))
    for endpoint_slice in objects.list_labelled({_SERVICE_NAME: name_of(service)}, _SLICES, namespace_of(service)):
        conditions = [endpoint.get("conditions") or {} for endpoint in endpoint_slice.get("endpoints") or ()]
        if any(condition.get("ready") is not False for condition in conditions):
            ready_slices.append(endpoint_slice)
    return ready_slices


def _workloads_in_namespace(service: Document, objects: ClusterObjects) -> list[Document]:
    return [workload for resource in _WORKLOADS for workload in objects.list_objects(resource, namespace_of(service))]
