"""Rebuilds the workloads that a dump lacks from their pods, so that these are replaced as in the source."""

from collections.abc import Callable

from minik8s.api.documents import (
    Document,
    annotations_of,
    controller_of,
    is_active,
    labels_of,
    name_of,
    namespace_of,
    node_of,
)
from minik8s.api.nodes.simulation import COPIED
from minik8s.kit.data.json_tree import deep_copy
from minik8s.tools.cluster_copy.documents import controller_reference
from minik8s.tools.cluster_copy.draft import BUILT_IN_KINDS, CopyDraft
from minik8s.tools.cluster_copy.sources.contents import kind_of

_HASH = "pod-template-hash"
_HOSTNAME = "kubernetes.io/hostname"
_LABELS_OF_ONE_POD = (
    "controller-revision-hash",
    "pod-template-generation",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
)
_FIELDS_OF_ONE_POD = ("nodeName", "priority", "preemptionPolicy", "overhead", "ephemeralContainers", "hostname")
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def rebuild_missing_workloads(draft: CopyDraft) -> None:
    """Invent the controller of each active pod, if it is of a built-in kind and missing."""
    for pods in _active_pods_by_controller(draft):
        newest_pod = pods[0]
        oldest_pod = pods[-1]
        reference = controller_of(newest_pod) or {}
        namespace = namespace_of(newest_pod)
        kind = reference["kind"]
        if kind not in _COMPLETIONS or kind_of(reference) != BUILT_IN_KINDS[kind]:
            continue
        if draft.get(kind, reference["name"], namespace):
            continue

        template = _template_of(pods)
        workload = {
            "apiVersion": reference["apiVersion"],
            "kind": kind,
            "metadata": {"name": reference["name"], "namespace": namespace, "uid": reference["uid"]},
            "spec": {"selector": {"matchLabels": labels_of(template)}, "template": template},
        }
        workload["metadata"] |= {"labels": labels_of(template), "creationTimestamp": _creation_time(oldest_pod)}
        _COMPLETIONS[kind](draft, workload, pods)
        draft.invent(workload, "it is rebuilt from its pods")


def note_missing_pods(draft: CopyDraft) -> None:
    """Note the workloads whose pods the source does not have. Their controllers create new ones."""
    pods = draft.by_controller("Pod")
    for kind in ("ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet"):
        for workload in draft.of_kind(kind):
            count = workload["status"].get("currentNumberScheduled" if kind == "DaemonSet" else "replicas", 0)
            if len(pods[workload["metadata"]["uid"]]) < count:
                draft.note_change(workload, "the source lacks some of its pods, so the copy creates new ones")


def _creation_time(pod: Document) -> str:
    return str(pod["metadata"]["creationTimestamp"])


def _active_pods_by_controller(draft: CopyDraft) -> list[list[Document]]:
    """Return the active pods of each controller, newest first. The controller of the newest pod comes first."""
    groups = []
    for pods in draft.by_controller("Pod").values():
        if active := [pod for pod in pods if is_active(pod)]:
            groups.append(sorted(active, key=_creation_time, reverse=True))
    return sorted(groups, key=lambda pods: _creation_time(pods[0]), reverse=True)


def _template_of(pods: list[Document]) -> Document:
    """Return the newest pod as a template: without the fields of a single pod, and with the labels that all have."""
    newest_pod, *older_pods = pods
    labels = {key: value for key, value in labels_of(newest_pod).items() if key not in _LABELS_OF_ONE_POD}
    for pod in older_pods:
        labels = {key: value for key, value in labels.items() if labels_of(pod).get(key) == value}
    annotations = {key: value for key, value in annotations_of(newest_pod).items() if key != COPIED}
    spec = {name: deep_copy(value) for name, value in newest_pod["spec"].items() if name not in _FIELDS_OF_ONE_POD}
    return {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec}


def _complete_replicaset(draft: CopyDraft, replicaset: Document, pods: list[Document]) -> None:
    """Attach a ReplicaSet to its Deployment, if the copy has it.

    A Deployment finds its current ReplicaSet by the template, so the first one with pods gets that of the Deployment.
    """
    spec = replicaset["spec"]
    pod_hash = labels_of(pods[0]).get(_HASH)
    spec["replicas"] = len(pods)
    deployment = draft.get("Deployment", name_of(replicaset).removesuffix(f"-{pod_hash}"), namespace_of(replicaset))
    if deployment is None or pod_hash is None:
        return
    siblings = draft.by_controller("ReplicaSet")[deployment["metadata"]["uid"]]
    replicaset["metadata"]["ownerReferences"] = [controller_reference(deployment)]
    if not any(sibling["spec"]["replicas"] for sibling in siblings):
        spec["template"] = deep_copy(deployment["spec"]["template"])
        spec["template"]["metadata"]["labels"][_HASH] = pod_hash
        spec["selector"] = deep_copy(deployment["spec"]["selector"])
        spec["selector"].setdefault("matchLabels", {})[_HASH] = pod_hash


def _complete_replication_controller(draft: CopyDraft, controller: Document, pods: list[Document]) -> None:
    controller["spec"] |= {"replicas": len(pods), "selector": controller["spec"]["selector"]["matchLabels"]}


def _complete_job(draft: CopyDraft, job: Document, pods: list[Document]) -> None:
    job["spec"] |= {"manualSelector": True, "parallelism": len(pods)}


def _complete_statefulset(draft: CopyDraft, statefulset: Document, pods: list[Document]) -> None:
    spec = statefulset["spec"]
    pod_spec = statefulset["spec"]["template"]["spec"]
    suffixes = [name_of(pod).rpartition("-")[2] for pod in pods]
    ordinals = [int(suffix) for suffix in suffixes if suffix.isdecimal()]
    spec |= {"replicas": max(ordinals, default=0) + 1, "serviceName": pod_spec.pop("subdomain", "")}
    spec["updateStrategy"] = {"type": "OnDelete"}  # Its pods may be of several revisions.
    _turn_claims_into_templates(draft, statefulset, pod_name=name_of(pods[0]))


def _turn_claims_into_templates(draft: CopyDraft, statefulset: Document, *, pod_name: str) -> None:
    """Replace each volume whose claim is named VOLUME-POD, as a StatefulSet names its own, by a claim template."""
    spec = statefulset["spec"]
    pod_spec = spec["template"]["spec"]
    for volume in list(pod_spec.get("volumes", ())):
        claim_name = volume.get("persistentVolumeClaim", {}).get("claimName", "")
        claim = draft.get("PersistentVolumeClaim", claim_name, namespace_of(statefulset))
        if claim and claim_name == f"{volume['name']}-{pod_name}":
            pod_spec["volumes"].remove(volume)
            claim_spec = {name: value for name, value in claim["spec"].items() if name != "volumeName"}
            spec.setdefault("volumeClaimTemplates", []).append(
                {"metadata": {"name": volume["name"]}, "spec": claim_spec}
            )


def _complete_daemonset(draft: CopyDraft, daemonset: Document, pods: list[Document]) -> None:
    """A daemon pod does not have the node affinity of its template. The new one excludes the nodes without a pod."""
    daemonset["spec"]["updateStrategy"] = {"type": "OnDelete"}
    node_affinity = daemonset["spec"]["template"]["spec"].setdefault("affinity", {}).setdefault("nodeAffinity", {})
    node_affinity.pop(_REQUIRED, None)
    with_pod = {node_of(pod) for pod in pods}
    others = [node for node in draft.of_kind("Node") if name_of(node) not in with_pod]
    if hostnames := sorted(labels_of(node)[_HOSTNAME] for node in others if _HOSTNAME in labels_of(node)):
        term = {"matchExpressions": [{"key": _HOSTNAME, "operator": "NotIn", "values": hostnames}]}
        node_affinity[_REQUIRED] = {"nodeSelectorTerms": [term]}


# Each adds what is particular to its kind to a rebuilt workload. It gets the workload's active pods, newest first.
_COMPLETIONS: dict[str, Callable[[CopyDraft, Document, list[Document]], None]] = {
    "ReplicaSet": _complete_replicaset,
    "ReplicationController": _complete_replication_controller,
    "StatefulSet": _complete_statefulset,
    "DaemonSet": _complete_daemonset,
    "Job": _complete_job,
}
