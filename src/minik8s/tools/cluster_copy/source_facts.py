"""Finds out what a copy cannot imitate, or does not know, so that a verdict can say what it depends on. Pure."""

import re

from minik8s.api.documents import annotations_of, controller_of, is_active, labels_of, name_of, namespace_of
from minik8s.tools.cluster_copy.draft import BUILT_IN_KINDS, CopyDraft
from minik8s.tools.cluster_copy.sources.contents import SourceKind, kind_of

_EXPECTED_KINDS = (
    "Node",
    "Pod",
    "Deployment",
    "StatefulSet",
    "DaemonSet",
    "PodDisruptionBudget",
    "Service",
    "ResourceQuota",
    "PersistentVolumeClaim",
    "PersistentVolume",
    "MutatingWebhookConfiguration",
    "ValidatingWebhookConfiguration",
)
DECIDING_KINDS = (
    *_EXPECTED_KINDS,
    "ReplicaSet",
    "ReplicationController",
    "HorizontalPodAutoscaler",
    "Namespace",
    "LimitRange",
    "PriorityClass",
    "RuntimeClass",
    "StorageClass",
    "CSINode",
    "CSIDriver",
    "ValidatingAdmissionPolicy",
    "MutatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "MutatingAdmissionPolicyBinding",
)
"""If the source has such objects and the copy lacks them, a verdict is incomplete."""
_KARPENTER = "Karpenter"
_CLUSTER_AUTOSCALER = "Cluster Autoscaler"
_IMAGE_VERSION = re.compile(r"[:@][^/]*$")  # :v1.30.0 or @sha256:…


def missing_kinds(draft: CopyDraft) -> tuple[SourceKind, ...]:
    """Return the deciding kinds that could not be read, or that the source neither has nor is known to lack."""
    return tuple(
        BUILT_IN_KINDS[kind]
        for kind in _EXPECTED_KINDS
        if BUILT_IN_KINDS[kind] in draft.source.unreadable_kinds or not (draft.of_kind(kind) or draft.is_complete(kind))
    )


def node_autoscaler(draft: CopyDraft) -> str:
    """Return the name of the program that adds nodes; "" if there is no sign of one.

    In managed clusters it has no pod. Then only its status, or its marks on nodes, show it.
    """
    keys: set[str] = set()
    for node in draft.of_kind("Node"):
        keys.update(labels_of(node), annotations_of(node))
        keys.update(taint["key"] for taint in node["spec"].get("taints", ()))
    images: set[str] = set()
    for pod in filter(is_active, draft.of_kind("Pod")):
        images.update(_IMAGE_VERSION.sub("", container.get("image", "")) for container in pod["spec"]["containers"])
    if any(key.startswith("karpenter.sh/") for key in keys) or any("karpenter" in image for image in images):
        return _KARPENTER
    signs = (
        any(key.startswith("cluster-autoscaler.kubernetes.io/") or key.endswith("ClusterAutoscaler") for key in keys),
        any(image.endswith("/cluster-autoscaler") for image in images),
        any(name_of(config_map) == "cluster-autoscaler-status" for config_map in draft.of_kind("ConfigMap")),
        bool(draft.of_kind(SourceKind("autoscaling.openshift.io", "ClusterAutoscaler"))),
    )
    return _CLUSTER_AUTOSCALER if any(signs) else ""


def operator_pods(draft: CopyDraft) -> dict[tuple[str, str], str]:
    """Return the pods that only an operator would replace, each with the kind of its owner."""
    built_in = set(BUILT_IN_KINDS.values())
    return {
        (namespace_of(pod), name_of(pod)): owner["kind"]
        for pod in filter(is_active, draft.of_kind("Pod"))
        if (owner := controller_of(pod)) and kind_of(owner) not in built_in
    }
