"""Invents the custom objects that control pods, if the source does not have them.

Without its owner, a pod would be collected, and a budget could not tell how many pods to expect.
"""

from minik8s.api.documents import Document, controller_of, is_active, labels_of, namespace_of
from minik8s.api.syntax.selectors import label_selector_matches
from minik8s.tools.cluster_copy.draft import BUILT_IN_KINDS, CopyDraft
from minik8s.tools.cluster_copy.sources.contents import kind_of

_SCALE = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
_ANY_OBJECT = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}


def invent_owners_of_operator_pods(draft: CopyDraft) -> None:
    """Invent each owner whose kind is defined. A kind is only invented if a budget needs the size of its objects."""
    for pods in draft.by_controller("Pod").values():
        reference = controller_of(pods[0]) or {}
        namespace = namespace_of(pods[0])
        kind = kind_of(reference)
        if kind in BUILT_IN_KINDS.values() or draft.get(kind, reference["name"], namespace):
            continue
        definition = draft.definitions().get(kind)
        if definition is None and "." in kind.group and _has_counting_budget(draft, pods[0]):
            definition = draft.invent(_definition_for(reference), "a budget counts the pods of its objects")
        if definition and not draft.get(kind, reference["name"]):
            draft.invent(_owner_for(reference, definition, pods), "it controls pods")


def _has_counting_budget(draft: CopyDraft, pod: Document) -> bool:
    """Return whether the pod has a budget that depends on the number of replicas: any but a fixed `minAvailable`."""
    return any(
        namespace_of(budget) == namespace_of(pod)
        and not isinstance(budget["spec"].get("minAvailable"), int)
        and budget["status"].get("expectedPods")
        and label_selector_matches(budget["spec"].get("selector"), labels_of(pod))
        for budget in draft.of_kind("PodDisruptionBudget")
    )


def _definition_for(reference: Document) -> Document:
    group, _, version = reference["apiVersion"].partition("/")
    plural = f"{reference['kind'].lower()}s"
    served = {
        "name": version,
        "served": True,
        "storage": True,
        "schema": _ANY_OBJECT,
        "subresources": {"scale": _SCALE},
    }
    names = {"kind": reference["kind"], "plural": plural}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "names": names, "scope": "Namespaced", "versions": [served]},
    }


def _owner_for(reference: Document, definition: Document, pods: list[Document]) -> Document:
    version = next(candidate for candidate in definition["spec"]["versions"] if candidate["storage"])
    owner: Document = {
        "apiVersion": f"{definition['spec']['group']}/{version['name']}",
        "kind": reference["kind"],
        "metadata": {"name": reference["name"], "namespace": namespace_of(pods[0]), "uid": reference["uid"]},
    }
    replicas_path = version.get("subresources", {}).get("scale", {}).get("specReplicasPath", "")
    # The path ".spec.cluster.size" gives the spec {"cluster": {"size": 3}} for three active pods.
    if fields := replicas_path.split(".")[2:]:
        spec: Document = {fields[-1]: sum(map(is_active, pods))}
        for field in reversed(fields[:-1]):
            spec = {field: spec}
        owner["spec"] = spec
    return owner
