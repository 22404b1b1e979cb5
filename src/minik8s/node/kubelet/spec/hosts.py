"""Builds a pod's hostname, and the /etc/hosts of its containers, as upstream does. Pure.

With --services-in-hosts-file, the file also lists the cluster's Services at its end, with the names
that the pod's namespace uses. They are updated when Services change.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple

from minik8s.api.core_v1 import Pod, Service
from minik8s.api.discovery_v1 import Endpoint, EndpointSlice
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError

PATH = "/etc/hosts"
SERVICE_NAME = "kubernetes.io/service-name"
# The most lines about Services, as resolvers read them all for each name. Those of the pod's namespace come first.
SERVICES_MAX = 1000
HOSTNAME_MAX = 63
FQDN_MAX = 64  # the kernel's limit

_HEADER = """\
# Kubernetes-managed hosts file.
127.0.0.1	localhost
::1	localhost ip6-localhost ip6-loopback
fe00::0	ip6-localnet
fe00::0	ip6-mcastprefix
fe00::1	ip6-allnodes
fe00::2	ip6-allrouters
"""
_HOST_HEADER = "# Kubernetes-managed hosts file (host network).\n"
_SERVICES = "\n# Services of the cluster.\n"


class _ServiceEntry(NamedTuple):
    """A line about a Service. The order of the fields is that of the lines."""

    is_in_other_namespace: bool
    namespace: str
    service: str
    ip: str
    names: list[str]


def hostname_and_domain(pod: Pod, domain: str) -> tuple[str, str]:
    """Returns a pod's hostname, and its domain, which is empty unless the pod has a subdomain."""
    spec = pod.spec
    name = (spec.hostnameOverride or spec.hostname or pod.metadata.name)[:HOSTNAME_MAX].rstrip("-.")
    if not spec.subdomain or spec.hostnameOverride:
        return name, ""
    return name, f"{spec.subdomain}.{pod.metadata.namespace}.svc.{domain}"


def kernel_hostname(pod: Pod, domain: str) -> str:
    """Returns the kernel's hostname in the pod; "" for the node's. Raises ContainerConfigError if it is too long."""
    if pod.spec.hostNetwork:
        return ""
    name, pod_domain = hostname_and_domain(pod, domain)
    if not pod_domain or not pod.spec.setHostnameAsFQDN:
        return name
    fqdn = f"{name}.{pod_domain}"
    if len(fqdn) > FQDN_MAX:
        why = f"FQDN {fqdn} is too long ({FQDN_MAX} is the max, {len(fqdn)} characters requested)"
        raise ContainerConfigError(f"failed to construct FQDN from pod hostname and cluster domain, {why}")
    return fqdn


def hosts_file(pod: Pod, pod_ips: Iterable[str], domain: str, host_file: str) -> str:
    """Returns the hosts file without Services. For pods on the node's network it contains `host_file`, the node's."""
    if pod.spec.hostNetwork:
        text = _HOST_HEADER + host_file
    else:
        name, pod_domain = hostname_and_domain(pod, domain)
        names = f"{name}.{pod_domain}\t{name}" if pod_domain else name
        text = _HEADER + "".join(f"{ip}\t{names}\n" for ip in pod_ips)
    if aliases := pod.spec.hostAliases:
        text += "\n# Entries added by HostAliases.\n"
        for alias in aliases:
            hostnames = "\t".join(alias.hostnames or ())
            text += f"{alias.ip}\t{hostnames}\n"
    return text


def replace_services_section(text: str, section: str) -> str:
    """Returns the file with its Services replaced by `section`."""
    return text.partition(_SERVICES)[0] + section


def services_section(namespace: str, services: Iterable[Service], slices: Iterable[EndpointSlice], domain: str) -> str:
    """Returns the section of Services for pods of a namespace: cluster IPs, and ready endpoints of headless ones."""
    endpoints_by_service: dict[tuple[str, str], list[Endpoint]] = defaultdict(list)
    for endpoint_slice in slices:
        meta = endpoint_slice.metadata
        if owner := (meta.labels or {}).get(SERVICE_NAME):
            endpoints_by_service[meta.namespace, owner] += endpoint_slice.endpoints or ()

    entries = []
    for service in services:
        meta = service.metadata
        for ip, hostname in _service_addresses(service, endpoints_by_service[meta.namespace, meta.name]):
            names = _resolvable_names(meta.name, meta.namespace, namespace, domain)
            if hostname:
                names = _resolvable_names(f"{hostname}.{meta.name}", meta.namespace, namespace, domain) + names
            entries.append(_ServiceEntry(meta.namespace != namespace, meta.namespace, meta.name, ip, names))
    entries.sort()

    lines = [f"{entry.ip}\t{' '.join(entry.names)}\n" for entry in entries[:SERVICES_MAX]]
    if len(entries) > SERVICES_MAX:
        lines.append(f"# {len(entries) - SERVICES_MAX} more names are omitted.\n")
    return _SERVICES + "".join(lines)


def _service_addresses(service: Service, endpoints: Iterable[Endpoint]) -> set[tuple[str, str]]:
    """Returns the addresses of a Service, each with the endpoint's hostname, if it has one."""
    address = service.spec.clusterIP or ""
    if address != "None":  # It is not headless.
        return {(address, "")} if address else set()
    # Unknown readiness counts as ready.
    ready = [
        endpoint for endpoint in endpoints if endpoint.conditions is None or endpoint.conditions.ready is not False
    ]
    return {(endpoint.addresses[0], endpoint.hostname or "") for endpoint in ready}


def _resolvable_names(name: str, namespace: str, pod_namespace: str, domain: str) -> list[str]:
    """Returns all names by which a pod of `pod_namespace` can refer to something in `namespace`."""
    names = [f"{name}.{namespace}.svc.{domain}", f"{name}.{namespace}.svc", f"{name}.{namespace}"]
    return [*names, name] if namespace == pod_namespace else names
