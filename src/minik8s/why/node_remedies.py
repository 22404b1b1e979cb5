"""The smallest change that makes a node accept a pod, for each reason of the scheduler against a node. Pure."""

import copy
from collections.abc import Callable, Mapping, Sequence

import msgspec

from minik8s.api.documents import Document, is_active, labels_of
from minik8s.api.syntax.selectors import format_label_selector, label_selector_matches
from minik8s.control.scheduler.plugins import (
    interpodaffinity,
    nodeaffinity,
    nodeports,
    noderesources,
    nodeunschedulable,
    podtopologyspread,
    tainttoleration,
)
from minik8s.control.scheduler.pod_info import CPU, MEMORY, PodInfo, parse_amounts
from minik8s.control.scheduler.snapshot import NodeInfo
from minik8s.why.cluster_objects import ClusterObjects, similar_name
from minik8s.why.diagnosis import ShellCommand, kubectl_command
from minik8s.why.near_misses import related_name
from minik8s.why.nodes import NO_MAINTENANCE
from minik8s.why.spec_edits import APPEND, REMOVE, FieldEdit, Path

_MEBIBYTE = 1024 * 1024
STATE_TAINTS = "node.kubernetes.io/"  # Taints that describe the state of a node.
_ANY_NODE = "the pod may run on other nodes"
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_VALUES_MAX = 5
_SUCCESSORS = {"node-role.kubernetes.io/master": "node-role.kubernetes.io/control-plane"}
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
    objects: ClusterObjects = msgspec.field(default_factory=lambda: ClusterObjects({}, is_complete=True))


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
    if any(taint["key"].startswith(STATE_TAINTS) for taint in unwelcome):
        return None  # The node has a problem, which no change of the pod solves.
    edits = map(toleration_for, unwelcome)
    shown = ", ".join(map(taint_text, unwelcome))
    keys = [taint["key"] for taint in unwelcome]
    near = [
        f"{each['key']}={each.get('value', '')}:{each.get('effect', '')}"
        for each in obstacle.pod["spec"].get("tolerations") or ()
        if each.get("key") and (each["key"] in keys or related_name(each["key"], keys))
        if not each["key"].startswith(STATE_TAINTS)
    ]
    return SchedulingRemedy(
        f"has the taint {shown}, which the pod does not tolerate" + (f" (it tolerates {near[0]})" if near else ""),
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
    command = kubectl_command("uncordon", node["metadata"]["name"])
    return SchedulingRemedy("is cordoned", node=node, command=command, assumption=NO_MAINTENANCE)


def _node_label_remedy(obstacle: NodeRejection) -> SchedulingRemedy:
    """The node lacks a label that the pod selects: label the node, or change what the pod selects."""
    labels = obstacle.node["metadata"].get("labels") or {}
    selector = obstacle.pod["spec"].get("nodeSelector") or {}
    for key, value in selector.items():
        if labels.get(key) == value:
            continue
        reason = f"does not have the label {key}={value}, which the pod's nodeSelector requires"
        values = {(other["metadata"].get("labels") or {}).get(key) for other in obstacle.nodes} - {None}
        if not values and (meant := _label_key_meant(key, obstacle.nodes, value)):
            edits = FieldEdit(("nodeSelector", key), action=REMOVE), FieldEdit(("nodeSelector", meant), value)
            return SchedulingRemedy(
                f"{reason}, but nodes have {meant}={value}", edits, assumption="you mean this label"
            )
        if not values and not _is_reserved_label(key):
            node = copy.deepcopy(obstacle.node)
            node["metadata"]["labels"] = labels | {key: value}
            command = kubectl_command("label", "node", node["metadata"]["name"], f"{key}={value}")
            return SchedulingRemedy(reason, node=node, command=command, assumption="the label is true for this node")
        if value not in values and (meant := similar_name(value, filter(None, values))):
            return SchedulingRemedy(f"{reason}, but nodes have {meant}", (FieldEdit(("nodeSelector", key), meant),))
        edit = FieldEdit(("nodeSelector", key), action=REMOVE)
        return SchedulingRemedy(f"{reason} ({label_values_text(key, obstacle.nodes)})", (edit,), assumption=_ANY_NODE)
    required = ((obstacle.pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}).get(_REQUIRED) or {}
    terms = [term.get("matchExpressions") or () for term in required.get("nodeSelectorTerms") or ()]
    wanted = " or ".join(format_label_selector({"matchExpressions": term}) for term in terms if term)
    keys = dict.fromkeys(each["key"] for term in terms for each in term)
    reason = "does not match the pod's required node affinity"
    if wanted:
        reason += f" {wanted} ({'; '.join(label_values_text(key, obstacle.nodes) for key in keys)})"
    if any(len(term) > len({each["key"] for each in term}) for term in terms):
        reason += ". All expressions of one term must match the same node"
    edit = FieldEdit(("affinity", "nodeAffinity", _REQUIRED), action=REMOVE)
    return SchedulingRemedy(reason, (edit,), assumption=_ANY_NODE)


def label_values_text(key: str, nodes: Sequence[Document]) -> str:
    """Returns which values the nodes have for a label."""
    if values := sorted({labels_of(node)[key] for node in nodes if key in labels_of(node)}):
        return f"nodes have {key}={'|'.join(values[:_VALUES_MAX])}"
    meant = _label_key_meant(key, nodes)
    return f"no node has the label {key}" + (f", but {meant}" if meant else "")


def _label_key_meant(key: str, nodes: Sequence[Document], value: str | None = None) -> str:
    """Returns the label of nodes that has replaced `key`, or differs in its spelling or prefix; "" if none does."""
    keys = {name for node in nodes for name, given in labels_of(node).items() if value in (None, given)}
    same = [name for name in keys if name.rpartition("/")[2] == key.rpartition("/")[2].lower() and "beta." not in name]
    successor = _SUCCESSORS.get(key, "")
    return successor if successor in keys else similar_name(key, keys) or (same[0] if len(same) == 1 else "")


def _topology_key_remedy(obstacle: NodeRejection, key: str, path: Path, user: str) -> SchedulingRemedy | None:
    """Returns the remedy if the node lacks the label that a topologyKey names. `user` is the field with this key."""
    if key in labels_of(obstacle.node):
        return None
    reason = f"does not have the label {key}, which is the topologyKey of the pod's {user}"
    if any(key in labels_of(node) for node in obstacle.nodes):
        return SchedulingRemedy(reason)
    if meant := _label_key_meant(key, obstacle.nodes):
        edit = FieldEdit((*path, "topologyKey"), meant)
        return SchedulingRemedy(f"{reason}; nodes have {meant}", (edit,), assumption="you mean this label")
    return SchedulingRemedy(f"{reason}; no node has it")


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
    shown = ", ".join(map(str, ports))
    if obstacle.pod["spec"].get("hostNetwork"):
        reason = f"has another pod that uses the host port {shown}; with hostNetwork, each containerPort is a host port"
        return SchedulingRemedy(reason, is_fewer_pods=True)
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
        scarce[-1] += _request_origin(obstacle, name)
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


def _request_origin(obstacle: NodeRejection, name: str) -> str:
    """Returns a note on where a request comes from that its author may not have written; "" if there is none."""
    spec = obstacle.pod["spec"]
    total = obstacle.info.requests[name]
    if not any(name in ((node.get("status") or {}).get("allocatable") or {}) for node in obstacle.nodes):
        return " (no node offers this resource)"
    if name in (obstacle.pod["metadata"].get("annotations") or {}).get("kubernetes.io/limit-ranger", ""):
        return " (a LimitRange of the namespace has set it)"
    for container in spec.get("initContainers") or ():
        if _requested_amount(container, name) == total:
            return f" (of its init container {container['name']})"
    limits = [
        parse_amounts((each.get("resources") or {}).get("limits") or {}).get(name, 0) for each in spec["containers"]
    ]
    return " (its limit, which is also the default of the request)" if sum(limits) == total else ""


def _edits_removing_resource(name: str, pod: Document) -> list[FieldEdit]:
    return [
        FieldEdit(("containers", container["name"], "resources", field, name), action=REMOVE)
        for container in pod["spec"]["containers"]
        for field in ("requests", "limits")
        if name in ((container.get("resources") or {}).get(field) or {})
    ]


def _requested_amount(container: Document, name: str) -> int:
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
    if "pod affinity rules" in obstacle.reasons[0]:
        return _missing_neighbour_remedy(obstacle, affinity["podAffinity"][_REQUIRED])
    if not (terms := (affinity.get("podAntiAffinity") or {}).get(_REQUIRED)):
        return SchedulingRemedy("has a pod whose anti-affinity excludes this pod", is_fewer_pods=True)
    key = terms[0]["topologyKey"]
    count = len({labels_of(node).get(key) for node in obstacle.nodes} - {None})
    reason = (
        f"has a pod that the anti-affinity excludes: it allows no pod with "
        f"{format_label_selector(terms[0].get('labelSelector'))} in the same {key}, and the nodes have {count} of those"
    )
    return SchedulingRemedy(reason, is_fewer_pods=True)


def _missing_neighbour_remedy(obstacle: NodeRejection, terms: Sequence[Document]) -> SchedulingRemedy:
    """The required pod affinity finds no pod: it names a wrong topologyKey, namespace or labels."""
    path, namespace = ("affinity", "podAffinity", _REQUIRED), obstacle.pod["metadata"]["namespace"]
    shown = " and ".join(format_label_selector(term.get("labelSelector")) for term in terms)
    reason = f"has no pod that the pod's required pod affinity selects ({shown})"
    pods = [pod for pod in obstacle.objects.list_objects("pods") if is_active(pod) and pod["spec"].get("nodeName")]
    for at, term in enumerate(terms):
        if remedy := _topology_key_remedy(obstacle, term["topologyKey"], (*path, at), "pod affinity"):
            return remedy
        namespaces = {
            pod["metadata"]["namespace"]
            for pod in pods
            if label_selector_matches(term.get("labelSelector"), labels_of(pod))
        }
        if (
            namespaces
            and "namespaceSelector" not in term
            and not namespaces & {*(term.get("namespaces") or [namespace])}
        ):
            reason += f": such pods are in the namespace {min(namespaces)}, which the term does not name"
            edit = FieldEdit((*path, at, "namespaces"), min(namespaces), APPEND)
            return SchedulingRemedy(reason, (edit,), assumption="you mean these pods")
    return SchedulingRemedy(reason, (FieldEdit(path, action=REMOVE),), assumption=_ANY_NODE)


def _topology_spread_remedy(obstacle: NodeRejection) -> SchedulingRemedy:
    constraints = obstacle.pod["spec"].get("topologySpreadConstraints") or ()
    strict = {at: each for at, each in enumerate(constraints) if each.get("whenUnsatisfiable") == "DoNotSchedule"}
    for at, each in strict.items():
        path = ("topologySpreadConstraints", at)
        if remedy := _topology_key_remedy(obstacle, each["topologyKey"], path, "topologySpreadConstraints"):
            return remedy
    shown = "; ".join(
        ", ".join(f"{field} {each[field]}" for field in ("topologyKey", "maxSkew", "minDomains") if field in each)
        for each in strict.values()
    )
    reason = f"would break the pod's topologySpreadConstraints ({shown})"
    if tainted := [
        node["metadata"]["name"]
        for node in obstacle.nodes
        if any(taint["effect"] != "PreferNoSchedule" for taint in (node.get("spec") or {}).get("taints") or ())
        and any(each.get("nodeTaintsPolicy") != "Honor" for each in strict.values())
    ]:
        honor = tuple(FieldEdit(("topologySpreadConstraints", at, "nodeTaintsPolicy"), "Honor") for at in strict)
        reason += f", which also count the tainted node {tainted[0]}"
        return SchedulingRemedy(reason, honor, assumption="only nodes that the pod tolerates should count")
    edits = tuple(FieldEdit(("topologySpreadConstraints", at, "whenUnsatisfiable"), "ScheduleAnyway") for at in strict)
    return SchedulingRemedy(reason, edits, assumption="the pods may be spread unevenly")


_REMEDIES: Mapping[str, Callable[[NodeRejection], SchedulingRemedy | None]] = {
    tainttoleration.NAME: _taint_remedy,
    nodeunschedulable.NAME: _cordon_remedy,
    nodeaffinity.NAME: _node_label_remedy,
    nodeports.NAME: _host_port_remedy,
    noderesources.FIT: _resource_request_remedy,
    interpodaffinity.NAME: _pod_affinity_remedy,
    podtopologyspread.NAME: _topology_spread_remedy,
}
