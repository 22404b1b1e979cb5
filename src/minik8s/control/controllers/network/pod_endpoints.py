"""Turns a pod into an endpoint of a Service: its address, its conditions and its ports. Pure."""

from minik8s.api.conditions import is_ready
from minik8s.api.core_v1 import Pod, Service
from minik8s.api.documents import Document
from minik8s.api.meta_v1 import is_terminating
from minik8s.api.pod_phases import has_ended
from minik8s.control.controllers.shared import pod_states


def endpoint_of(service: Service, pod: Pod, family: str = "IPv4") -> Document | None:
    """Returns the endpoint for a pod of the Service; None if it has finished, or has no address of the IP family."""
    if pod.status is None or has_ended(pod):
        return None
    addresses = [address for address in pod_states.pod_ips(pod) if _ip_family(address) == family]
    if not addresses:
        return None
    meta = pod.metadata
    spec = pod.spec
    serving = is_ready(pod)
    terminating = is_terminating(pod)
    endpoint: Document = {
        "addresses": addresses[:1],
        "conditions": {
            "ready": bool(service.spec.publishNotReadyAddresses) or (serving and not terminating),
            "serving": serving,
            "terminating": terminating,
        },
        "targetRef": {"kind": "Pod", "namespace": meta.namespace, "name": meta.name, "uid": meta.uid},
    }
    if spec.nodeName:
        endpoint["nodeName"] = spec.nodeName
    # As upstream: the pod gets a DNS name below the Service's, with which members of a StatefulSet find each other.
    if spec.hostname and spec.subdomain == service.metadata.name:
        endpoint["hostname"] = spec.hostname
    return endpoint


def ports_of(service: Service, pod: Pod) -> list[Document]:
    """Returns the Service's ports with the numbers of the pod's containers.

    Named ports that no container has are left out.
    """
    ports = []
    for port in service.spec.ports or ():
        protocol = port.protocol or "TCP"
        target = port.targetPort or port.port
        number = target if isinstance(target, int) else _container_port(pod, target, protocol)
        if number is not None:
            document: Document = {"name": port.name or "", "protocol": protocol, "port": number}
            if port.appProtocol:
                document["appProtocol"] = port.appProtocol
            ports.append(document)
    return ports


def ip_families_of(service: Service) -> list[str]:
    """Returns the IP families of a Service, with the primary one first."""
    return service.spec.ipFamilies or [_ip_family(service.spec.clusterIP or "")]


def _container_port(pod: Pod, name: str, protocol: str) -> int | None:
    sidecars = (container for container in pod.spec.initContainers or () if container.restartPolicy == "Always")
    for container in (*pod.spec.containers, *sidecars):
        for port in container.ports or ():
            if port.name == name and (port.protocol or "TCP") == protocol:
                return port.containerPort
    return None


def _ip_family(address: str) -> str:
    return "IPv6" if ":" in address else "IPv4"
