"""The smallest change that makes a node accept a pod, for each reason of the scheduler against a node. Pure."""

import copy
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec

from minik8s.control.scheduler.plugins import (
    interpodaffinity,
    nodeaffinity,
    nodeports,
    noderesources,
    nodeunschedulable,
    podtopologyspread,
    tainttoleration,
)
from minik8s.control.scheduler.pod_info import CPU, MEMORY, PodInfo
from minik8s.control.scheduler.snapshot import NodeInfo
from minik8s.why.cluster_objects import similar_name
from minik8s.why.diagnosis import ShellCommand, kubectl_command
from minik8s.why.spec_edits import APPEND, REMOVE, FieldEdit

Document = dict[str, Any]
_MEBIBYTE = 1024 * 1024
_OF_NODES = "node.kubernetes.io/"  # Taints that describe the state of a node.
_ANY_NODE = "the pod may run on other nodes"
_RESERVED = ("kubernetes.io", "k8s.io")


class SchedulingRemedy(msgspec.Struct, frozen=True):
    """A change that removes one reason against a node. It concerns the pod's spec, the node, or the number of pods."""

    reason: str  # what is wrong, as the end of «node n1 …»
    edits: tuple[FieldEdit, ...] = ()  # of the pod's spec
    node: Document | None = None  # the Node after `command`
    command: ShellCommand | None = None
    is_fewer_pods: bool = False  # the workload has more pods than fit
    assumption: str = ""  # of the Diagnosis


class NodeRejection(msgspec.Struct, frozen=True):
    """A pod that a node does not accept, and the reasons of the scheduler plugin that excludes the node."""

    pod: Document
    info: PodInfo
    node: Document
    node_info: NodeInfo
    nodes: Sequence[Document]  # all nodes
    reasons: Sequence[str]


def find_remedy(plugin: str, obstacle: NodeRejection) -> SchedulingRemedy | None:
    """Returns the change that removes the reason against the node; None if no change is known."""
    find = _REMEDIES.get(plugin)
    return find(obstacle) if find else None


def _taint_remedy(obstacle: NodeRejection) -> SchedulingRemedy | None:
    taints = (obstacle.node.get("spec") or {}).get("taints") or ()
    typed = (obstacle.node_info.node and obstacle.node_info.node.spec and obstacle.node_info.node.spec.taints) or ()
    unwelcome = [
        document
        for document, taint in zip(taints, typed, strict=True)
        if taint.effect in ("NoSchedule", "NoExecute") and not tainttoleration.is_tolerated(obstacle.info, taint)
    ]
    if any(taint["key"].startswith(_OF_NODES) for taint in unwelcome):
        return None  # The node has a problem, which no change of the pod solves.
    edits = map(toleration_for, unwelcome)
    shown = ", ".join(map(taint_text, unwelcome))
    return SchedulingRemedy(
        f"has the taint {shown}, which the pod does not tolerate",
        tuple(edits),
        assumption="the pod may run on such nodes",
    )


def toleration_for(taint: Document) -> FieldEdit:
    """Returns the change of a pod's spec that tolerates a taint."""
    match = {"operator": "Equal", "value": taint["value"]} if taint.get("value") else {"operator": "Exists"}
    return FieldEdit(("tolerations",), {"key": taint["key"], "effect": taint["effect"]} | match, APPEND)


def taint_text(taint: Document) -> str:
    """Formats a taint as `kubectl taint` does: `dedicated=gpu:NoSchedule`."""
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint['key']}{value}:{taint['effect']}"


def _cordon_remedy(obstacle: NodeRejection) -> SchedulingRemedy:
    node = copy.deepcopy(obstacle.node)
    node["spec"].pop("unschedulable", None)
    node["spec"]["taints"] = [
        taint for taint in node["spec"].get("taints") or () if taint["key"] != "node.kubernetes.io/unschedulable"
    ]
    return SchedulingRemedy("is cordoned", node=node, command=kubectl_command("uncordon", node["metadata"]["name"]))


def _node_label_remedy(obstacle: NodeRejection) -> SchedulingRemedy:
    """The node lacks a label that the pod selects: label the node, or change what the pod selects."""
    labels = obstacle.node["metadata"].get("labels") or {}
    selector = obstacle.pod["spec"].get("nodeSelector") or {}
    for key, value in selector.items():
        if labels.get(key) == value:
            continue
        reason = f"does not have the label {key}={value}, which the pod's nodeSelector requires"
        values = {(other["metadata"].get("labels") or {}).get(key) for other in obstacle.nodes} - {None}
        if not values and not _is_reserved_label(key):
            node = copy.deepcopy(obstacle.node)
            node["metadata"]["labels"] = labels | {key: value}
            command = kubectl_command("label", "node", node["metadata"]["name"], f"{key}={value}")
            return SchedulingRemedy(reason, node=node, command=command, assumption="the label is true for this node")
        if value not in values and (meant := similar_name(value, filter(None, values))):
            return SchedulingRemedy(f"{reason}, but nodes have {meant}", (FieldEdit(("nodeSelector", key), meant),))
        return SchedulingRemedy(reason, (FieldEdit(("nodeSelector", key), action=REMOVE),), assumption=_ANY_NODE)
    path = ("affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    return SchedulingRemedy(
        "does not match the pod's required node affinity", (FieldEdit(path, action=REMOVE),), assumption=_ANY_NODE
    )


def _is_reserved_label(key: str) -> bool:
    return key.partition("/")[0].endswith(_RESERVED)


def _host_port_remedy(obstacle: NodeRejection) -> SchedulingRemedy | None:
    taken = {number for other in obstacle.node_info.pods.values() for _, _, number in other.host_ports}
    ports = sorted(number for _, _, number in obstacle.info.host_ports if number in taken)
    edits = [
        FieldEdit(("containers", container["name"], "ports", at, "hostPort"), action=REMOVE)
        for container in obstacle.pod["spec"]["containers"]
        for at, port in enumerate(container.get("ports") or ())
        if port.get("hostPort") in ports
    ]
    if obstacle.pod["spec"].get("hostNetwork"):
        return None
    shown = ", ".join(map(str, ports))
    return SchedulingRemedy(
        f"has another pod that uses the host port {shown}", tuple(edits), assumption="no client needs the host port"
    )


def _resource_request_remedy(obstacle: NodeRejection) -> SchedulingRemedy | None:
    """Lowers the largest request for each scarce resource to what the node has left."""
    info, node = obstacle.info, obstacle.node_info
    if "Too many pods" in obstacle.reasons:
        return SchedulingRemedy(f"has room for no more than {node.allocatable.get('pods', 0)} pods", is_fewer_pods=True)
    edits, scarce = [], []
    for reason in obstacle.reasons:
        name = reason.removeprefix("Insufficient ")
        wanted, capacity = info.requests[name], node.allocatable.get(name, 0)
        room = capacity - node.requested.get(name, 0)
        scarce.append(f"{format_amount(name, room)} {name} left for the pod's request of {format_amount(name, wanted)}")
        if name not in (CPU, MEMORY, "ephemeral-storage"):
            edits += _edits_removing_resource(name, obstacle.pod) if not capacity else []
            continue
        if room <= 0 or (wanted <= capacity and 2 * room < wanted):
            return SchedulingRemedy(f"has {' and '.join(scarce)}", is_fewer_pods=True)
        container = max(obstacle.pod["spec"]["containers"], key=lambda each: _requested_amount(each, name))
        least = _requested_amount(container, name) - (wanted - room)
        if least <= 0:
            return SchedulingRemedy(f"has {' and '.join(scarce)}", is_fewer_pods=True)
        edits.append(
            FieldEdit(("containers", container["name"], "resources", "requests", name), format_amount(name, least))
        )
    reason = f"has {' and '.join(scarce)}"
    if not edits:
        return SchedulingRemedy(reason, is_fewer_pods=True)
    return SchedulingRemedy(reason, tuple(edits), assumption="what is left is enough, and other pods do not need it")


def _edits_removing_resource(name: str, pod: Document) -> list[FieldEdit]:
    return [
        FieldEdit(("containers", container["name"], "resources", field, name), action=REMOVE)
        for container in pod["spec"]["containers"]
        for field in ("requests", "limits")
        if name in ((container.get("resources") or {}).get(field) or {})
    ]


def _requested_amount(container: Document, name: str) -> int:
    from minik8s.control.scheduler.pod_info import parse_amounts

    return parse_amounts((container.get("resources") or {}).get("requests") or {}).get(name, 0)


def format_amount(name: str, number: int) -> str:
    """Formats an amount of the scheduler as a quantity, rounded down: `1500m`, `512Mi`."""
    if name == CPU:
        return str(number // 1000) if number % 1000 == 0 else f"{number}m"
    if name in (MEMORY, "ephemeral-storage") and number >= _MEBIBYTE:
        return f"{number // _MEBIBYTE}Mi"
    return str(number)


def _pod_affinity_remedy(obstacle: NodeRejection) -> SchedulingRemedy:
    affinity = obstacle.pod["spec"].get("affinity") or {}
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    if "pod affinity rules" in obstacle.reasons[0]:
        edit = FieldEdit(("affinity", "podAffinity", required), action=REMOVE)
        return SchedulingRemedy(
            "has no pod that the pod's required pod affinity selects", (edit,), assumption=_ANY_NODE
        )
    own = (affinity.get("podAntiAffinity") or {}).get(required)
    reason = "has a pod that the anti-affinity excludes" if own else "has a pod whose anti-affinity excludes this pod"
    return SchedulingRemedy(reason, is_fewer_pods=True)


def _topology_spread_remedy(obstacle: NodeRejection) -> SchedulingRemedy:
    constraints = obstacle.pod["spec"].get("topologySpreadConstraints") or ()
    edits = tuple(
        FieldEdit(("topologySpreadConstraints", at, "whenUnsatisfiable"), "ScheduleAnyway")
        for at, constraint in enumerate(constraints)
        if constraint.get("whenUnsatisfiable") == "DoNotSchedule"
    )
    return SchedulingRemedy(
        "would break the pod's topologySpreadConstraints", edits, assumption="the pods may be spread unevenly"
    )


_REMEDIES: Mapping[str, Callable[[NodeRejection], SchedulingRemedy | None]] = {
    tainttoleration.NAME: _taint_remedy,
    nodeunschedulable.NAME: _cordon_remedy,
    nodeaffinity.NAME: _node_label_remedy,
    nodeports.NAME: _host_port_remedy,
    noderesources.FIT: _resource_request_remedy,
    interpodaffinity.NAME: _pod_affinity_remedy,
    podtopologyspread.NAME: _topology_spread_remedy,
}
