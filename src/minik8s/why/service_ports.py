"""Finds out whether the ports of a Service lead to the programs of its pods. Pure.

Only a named targetPort needs a port in the pod's spec. A program can listen on a number that it does not declare,
and a declared one opens nothing. So what its log or its settings say about its ports comes first.
"""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.why.addresses import LOOPBACK, NetworkAddress, listening_addresses
from minik8s.why.cluster_objects import ClusterObjects, display_name, similar_name
from minik8s.why.connections import target_port
from minik8s.why.container_settings import ContainerContext
from minik8s.why.diagnosis import Diagnosis, replace_field_command
from minik8s.why.pod_template import template_of


def diagnose_ports(service: Document, pods: Sequence[Document], objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if a port of the Service is not one of these pods; None if all are, or none is declared."""
    declared = [port for pod in pods for port in _ports_of(pod)]
    for at, port in enumerate(service["spec"].get("ports") or ()):
        target, protocol = port.get("targetPort") or port["port"], port.get("protocol") or "TCP"
        serving = [pod for pod in pods if _has_port(pod, target, protocol)]
        if listening := _diagnose_listening(service, at, pods[0], objects):
            return listening
        if isinstance(target, str):
            diagnosis = None if serving else _diagnose_port_name(service, at, declared)
        elif serving:
            others = [pod for pod in pods if not _has_port(pod, target, protocol)]
            diagnosis = _diagnose_selector_too_broad(service, target, serving, others, objects)
        elif protocol != "TCP" or all(each.port != target for each in _listening(pods[0], objects)):
            diagnosis = _diagnose_port_number(service, at, declared)
        else:
            diagnosis = None
        if diagnosis := diagnosis or _diagnose_headless_port(service, port, pods[0]):
            return diagnosis
    return None


def declares_ports(pod: Document) -> bool:
    """Whether a container of a pod declares a port."""
    return bool(_ports_of(pod))


def _listening(pod: Document, objects: ClusterObjects) -> list[NetworkAddress]:
    containers = (ContainerContext(pod, each["name"], objects) for each in _serving_containers(pod))
    return [address for container in containers for address in listening_addresses(container)]


def _diagnose_listening(service: Document, at: int, pod: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the answer if the program says that it listens on another port, or only on localhost."""
    ports = service["spec"]["ports"]
    target = target_port(ports[at], pod)
    if not target or target in _probed_ports(pod):
        return None
    owners = [
        each
        for each in _serving_containers(pod)
        if any(port["containerPort"] == target for port in each.get("ports") or ())
    ]
    per_container = [
        listening_addresses(ContainerContext(pod, each["name"], objects)) for each in owners or _serving_containers(pod)
    ]
    own = [each for addresses in per_container for each in addresses if each.port in (target, 0)]
    subject = f"{display_name(service)} sends to the port {target} of its pods"
    if own and all(each.host in LOOPBACK for each in own):
        why = f"{subject}, but the program only listens on {own[0]}, as {own[0].setting.origin} says"
        advice = "Let it listen on 0.0.0.0. Only the pod itself reaches its localhost."
        if not any(each.is_surely_local for each in own):
            advice = "Some programs print localhost although they listen on 0.0.0.0. If this one does not, change that."
        return Diagnosis(why, advice=advice)
    served = {target_port(port, pod) for port in ports}
    others = [each for each in _listening(pod, objects) if each.port and each.port not in served]
    if own or not others or not all(per_container) or target in (each.port for each in _listening(pod, objects)):
        return None
    declared = {port["containerPort"] for owner in owners for port in owner["ports"]}
    numbers = {address.port for addresses in per_container for address in addresses if address.port}
    if owners and (len(numbers) > 1 or numbers <= declared):
        return None  # A program with several ports need not mention each of them.
    if len(candidates := sorted({address.port for address in others})) > 1:
        why = f"{subject}, but the program only mentions the ports {', '.join(map(str, candidates))}"
        return Diagnosis(why, advice="Use the one that your clients need as targetPort.", is_unknown=True)
    why = f"{subject}, but the program listens on the port {others[0].port}, as {others[0].setting.origin} says"
    why += ". A containerPort does not change that" if owners else ""
    fix = replace_field_command("service", service, f"/spec/ports/{at}/targetPort", others[0].port)
    if others[0].is_surely_local:
        return Diagnosis(f"{why}, and only on {others[0].host}", advice=f"Let it listen on 0.0.0.0:{target}.")
    return Diagnosis(why, fix, assumption=f"it does not also listen on {target}")


def _diagnose_headless_port(service: Document, port: Document, pod: Document) -> Diagnosis | None:
    target = target_port(port, pod)
    if service["spec"].get("clusterIP") != "None" or target in (0, port["port"]):
        return None
    why = (
        f"{display_name(service)} is headless, so its port {port['port']} is not changed to the targetPort {target}: "
        "clients connect directly to its pods"
    )
    return Diagnosis(
        why, advice=f"Connect to the port {target}, or create the Service without clusterIP: None."
    ).as_hint()


def _probed_ports(pod: Document) -> list[int | str]:
    """Returns the ports of the probes of a pod. If it is ready, they are open."""
    probes = [
        each.get(field) or {} for each in _serving_containers(pod) for field in ("readinessProbe", "livenessProbe")
    ]
    ports = [handler.get("port") for probe in probes for handler in probe.values() if isinstance(handler, dict)]
    return [target_port({"port": port}, pod) for port in ports if port]


def _serving_containers(pod: Document) -> list[Document]:
    sidecars = [each for each in pod["spec"].get("initContainers") or () if each.get("restartPolicy") == "Always"]
    return [*pod["spec"]["containers"], *sidecars]


def _ports_of(pod: Document) -> list[Document]:
    return [
        {"protocol": "TCP"} | port for container in _serving_containers(pod) for port in container.get("ports") or ()
    ]


def _has_port(pod: Document, target: str | int, protocol: str) -> bool:
    """Whether a pod declares a port, or has a probe for its number."""
    return (protocol == "TCP" and target in _probed_ports(pod)) or any(
        port["protocol"] == protocol and target in (port["containerPort"], port.get("name")) for port in _ports_of(pod)
    )


def _diagnose_port_name(service: Document, at: int, declared: Sequence[Document]) -> Diagnosis:
    port, pointer = service["spec"]["ports"][at], f"/spec/ports/{at}/targetPort"
    name, protocol = port["targetPort"], port.get("protocol") or "TCP"
    subject = f"{display_name(service)} has no endpoints for port {port['port']}"
    if other := next((each for each in declared if each.get("name") == name), None):
        why = f"{subject}: the port {name} of its pods has the protocol {other['protocol']}, not {protocol}"
        fix = replace_field_command("service", service, pointer, other["containerPort"])
        return Diagnosis(why, fix, assumption=f"the program listens on {other['containerPort']}/{protocol}")
    why, known = f"{subject}: its pods have no port {name}", [each for each in declared if each["protocol"] == protocol]
    if meant := similar_name(name, (each["name"] for each in known if "name" in each)):
        return Diagnosis(f"{why}, but {meant}", replace_field_command("service", service, pointer, meant))
    numbers = {each["containerPort"] for each in known}
    if len(numbers) != 1:
        return Diagnosis(why, advice="Give a port of the pods this name, or use its number as targetPort.")
    (number,) = numbers
    return Diagnosis(
        why, replace_field_command("service", service, pointer, number), assumption=f"you mean the port {number}"
    )


def _diagnose_port_number(service: Document, at: int, declared: Sequence[Document]) -> Diagnosis | None:
    port = service["spec"]["ports"][at]
    target, protocol = port.get("targetPort") or port["port"], port.get("protocol") or "TCP"
    if not declared:
        return None
    shown = ", ".join(sorted({f"{each['containerPort']}/{each['protocol']}" for each in declared}))
    state = (
        f"{display_name(service)} sends to the {protocol} port {target}, which its pods do not declare; "
        f"they declare {shown}"
    )
    if other := next((each["protocol"] for each in declared if each["containerPort"] == target), None):
        change = replace_field_command("service", service, f"/spec/ports/{at}/protocol", other)
        return Diagnosis(state, change, assumption=f"the program only uses {other} on this port", is_unknown=True)
    numbers = {each["containerPort"] for each in declared if each["protocol"] == protocol}
    numbers = numbers & {port["port"]} or numbers
    fix = (
        replace_field_command("service", service, f"/spec/ports/{at}/targetPort", min(numbers))
        if len(numbers) == 1
        else None
    )
    advice = "It works if the program listens on that port."
    return Diagnosis(state, fix, advice, assumption=f"the program does not listen on {target}", is_unknown=True)


def _diagnose_selector_too_broad(
    service: Document, target: int, serving: Sequence[Document], others: Sequence[Document], objects: ClusterObjects
) -> Diagnosis | None:
    """Returns the answer if the Service also selects the pods of another workload, which do not have the port."""
    owners = {display_name(template_of(pod, objects).owner) for pod in serving} if others else set()
    for pod in others:
        if (other := display_name(template_of(pod, objects).owner)) not in owners:
            why = (
                f"{display_name(service)} selects pods of {min(owners)} and of {other}, which declares no port {target}"
            )
            return Diagnosis(why, advice="All of them get connections. Add a label to the selector that only one has.")
    return None
