"""Creates the pods of a DaemonSet from its template, and decides which nodes they may run on. Pure."""

from typing import Any

from minik8s.api.apps_v1 import DAEMONSETS, DaemonSet
from minik8s.api.core_v1 import Node, Pod, Toleration
from minik8s.api.nodes.node_selectors import pod_matches_node
from minik8s.api.nodes.taints import tolerates
from minik8s.control.controllers.shared.pod_control import generate_name, pod_document
from minik8s.control.controllers.workloads.revision_history import HASH

GENERATION_LABEL = "pod-template-generation"

# As upstream: daemon pods tolerate the taints of unhealthy nodes.
_TOLERATED = (
    ("not-ready", "NoExecute"),
    ("unreachable", "NoExecute"),
    ("disk-pressure", "NoSchedule"),
    ("memory-pressure", "NoSchedule"),
    ("pid-pressure", "NoSchedule"),
    ("unschedulable", "NoSchedule"),
)
_ON_HOST_NETWORK = ("network-unavailable", "NoSchedule")


def node_eligibility(daemonset: DaemonSet, node: Node) -> tuple[bool, bool]:
    """Returns whether the node should have a daemon pod, and whether an existing one may stay."""
    spec = daemonset.spec.template.spec
    assert spec is not None
    if spec.nodeName and spec.nodeName != node.metadata.name:
        return False, False
    if not pod_matches_node(spec, node):
        return False, False
    tolerations = [
        *(spec.tolerations or ()),
        *(
            Toleration(key=fields["key"], operator=fields["operator"], effect=fields["effect"])
            for fields in _daemon_tolerations(bool(spec.hostNetwork))
        ),
    ]
    taints = node.spec.taints or ()
    bad = {taint.effect for taint in taints if not any(tolerates(toleration, taint) for toleration in tolerations)}
    return not bad & {"NoSchedule", "NoExecute"}, "NoExecute" not in bad


def target_node_name(pod: Pod) -> str:
    """Returns the node that a pod runs on or was created for; "" if it is unknown."""
    if pod.spec.nodeName:
        return pod.spec.nodeName
    affinity = pod.spec.affinity.nodeAffinity if pod.spec.affinity else None
    required = affinity.requiredDuringSchedulingIgnoredDuringExecution if affinity else None
    for term in required.nodeSelectorTerms if required else ():
        for field in term.matchFields or ():
            if field.key == "metadata.name" and field.operator == "In" and len(field.values or ()) == 1:
                return str((field.values or [""])[0])
    return ""


def template_generation(daemonset: DaemonSet) -> str | None:
    """Returns the number of the DaemonSet's template, which the API server raises with each change."""
    return (daemonset.metadata.annotations or {}).get("deprecated.daemonset.template.generation")


def daemon_pod_document(daemonset: DaemonSet, node: str, suffix: str, *, revision: str) -> dict[str, Any]:
    """Returns the DaemonSet's pod for a node."""
    pod = pod_document(daemonset, DAEMONSETS, generate_name(f"{daemonset.metadata.name}-", suffix))
    pod["metadata"]["labels"][HASH] = revision
    if generation := template_generation(daemonset):
        pod["metadata"]["labels"][GENERATION_LABEL] = generation
    spec = pod["spec"]
    # Replaces the template's required node affinity, which `node_eligibility` has checked already.
    term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
    affinity = spec["affinity"] = spec.get("affinity") or {}
    by_node = affinity["nodeAffinity"] = affinity.get("nodeAffinity") or {}
    by_node["requiredDuringSchedulingIgnoredDuringExecution"] = {"nodeSelectorTerms": [term]}
    added = _daemon_tolerations(bool(spec.get("hostNetwork")))
    own = [
        toleration
        for toleration in spec.get("tolerations") or ()
        if (toleration.get("key"), toleration.get("effect")) not in _key_effect_pairs(added)
    ]
    spec["tolerations"] = [*own, *added]
    return pod


def _daemon_tolerations(on_host_network: bool) -> list[dict[str, str]]:
    taints = [*_TOLERATED, *([_ON_HOST_NETWORK] if on_host_network else [])]
    return [{"key": f"node.kubernetes.io/{key}", "operator": "Exists", "effect": effect} for key, effect in taints]


def _key_effect_pairs(tolerations: list[dict[str, str]]) -> set[tuple[str | None, str | None]]:
    return {(toleration["key"], toleration["effect"]) for toleration in tolerations}
