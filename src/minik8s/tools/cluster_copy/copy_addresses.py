"""Gives the nodes, pods and Services of a plan their addresses in a cluster, and computes the EndpointSlices. Pure.

The slices have to exist from the start. Without them every webhook fails, and one may refuse the first slice.
"""

from collections import defaultdict
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network

import msgspec

from minik8s.api.core_v1 import Pod, Service
from minik8s.api.documents import Document, labels_of, name_of, namespace_of, node_of
from minik8s.cluster.directory.cluster import Cluster
from minik8s.control.controllers.network.endpoint_hints import ZONE
from minik8s.control.controllers.network.slice_plan import plan_slices
from minik8s.tools.cluster_copy.copy_plan import CopyPlan
from minik8s.tools.cluster_copy.documents import selects
from minik8s.tools.cluster_copy.errors import CopyError

_FIRST_POD = IPv4Address("240.0.0.1")  # reserved, and outside of the ranges from which new pods get theirs
_RESERVED_SERVICE_ADDRESSES = 256  # stay free at each end of the range
_KUBELET_PORT = 10250


def addressed_objects(plan: CopyPlan, cluster: Cluster) -> list[Document]:
    """Return the objects of a plan with addresses. The plan is not changed. Raises CopyError."""
    nodes = plan.of_kind("Node")
    pods = plan.of_kind("Pod")
    services = plan.of_kind("Service")
    replaced = {id(document) for document in (*nodes, *pods, *services)}
    others = [document for document in plan.objects if id(document) not in replaced]

    services = _addressed_services(services, cluster)
    node_addresses = _node_addresses(nodes, cluster)
    pod_ranges = IPv4Network(cluster.pod_cidr).subnets(new_prefix=cluster.node_cidr_mask_size)
    nodes = [_addressed_node(node, node_addresses[name_of(node)], str(next(pod_ranges))) for node in nodes]
    pods = [
        _addressed_pod(pod, node_addresses.get(node_of(pod)), str(_FIRST_POD + index)) for index, pod in enumerate(pods)
    ]
    return [*others, *nodes, *pods, *services, *_endpoint_slices(services, pods, nodes)]


def _addressed_services(services: list[Document], cluster: Cluster) -> list[Document]:
    """Return the Services with consecutive addresses. Raises CopyError if there are too many."""
    service_range = IPv4Network(cluster.service_cidr)
    services_max = service_range.num_addresses - 2 * _RESERVED_SERVICE_ADDRESSES
    if len(services) > services_max:
        raise CopyError(f"the source has {len(services)} Services, and a copy can have {services_max}")
    return [
        _addressed_service(service, str(service_range[_RESERVED_SERVICE_ADDRESSES + index]))
        for index, service in enumerate(services)
    ]


def _node_addresses(nodes: list[Document], cluster: Cluster) -> dict[str, str]:
    hosts = IPv4Network(cluster.node_cidrs).hosts()
    return {name_of(node): str(host) for node, host in zip(nodes, hosts, strict=False)}


def _addressed_node(node: Document, address: str, pod_range: str) -> Document:
    addresses = [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name_of(node)}]
    status = {"addresses": addresses, "daemonEndpoints": {"kubeletEndpoint": {"Port": _KUBELET_PORT}}}
    return node | {
        "spec": node["spec"] | {"podCIDR": pod_range, "podCIDRs": [pod_range]},
        "status": node["status"] | status,
    }


def _addressed_pod(pod: Document, node_address: str | None, address: str) -> Document:
    """Return a pod with new addresses. It gets one of its own only if it had one in the source."""
    status = {name: value for name, value in pod["status"].items() if name != "podIP"}
    if node_address:
        status |= {"hostIP": node_address, "hostIPs": [{"ip": node_address}]}
        if "podIP" in pod["status"]:
            pod_address = node_address if pod["spec"].get("hostNetwork") else address
            status |= {"podIP": pod_address, "podIPs": [{"ip": pod_address}]}
    return pod | {"status": status}


def _addressed_service(service: Document, address: str) -> Document:
    spec = service["spec"]
    if spec["type"] == "ExternalName":
        return service
    address = spec.get("clusterIP", address)  # A headless Service keeps its "None".
    addresses = {"clusterIP": address, "clusterIPs": [address], "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack"}
    return service | {"spec": spec | addresses}


def _endpoint_slices(services: list[Document], pods: list[Document], nodes: list[Document]) -> Iterator[Document]:
    zones = {name_of(node): labels_of(node).get(ZONE, "") for node in nodes}
    by_label: defaultdict[tuple[str, str, str], list[Document]] = defaultdict(list)
    for pod in pods:
        for key, value in labels_of(pod).items():
            by_label[namespace_of(pod), key, value].append(pod)
    for service in services:
        selector = service["spec"].get("selector")
        if not selector or service["spec"]["type"] == "ExternalName":
            continue
        # Every selected pod has all labels of the selector, so it is enough to examine those with the rarest one.
        candidates = min((by_label[namespace_of(service), key, value] for key, value in selector.items()), key=len)
        selected = [msgspec.convert(pod, Pod) for pod in candidates if selects(selector, pod)]
        for document in plan_slices(msgspec.convert(service, Service), selected, (), zones).create:
            yield {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice"} | document
