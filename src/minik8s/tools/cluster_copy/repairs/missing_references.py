"""Invents the objects without which the API server refuses new pods: namespaces, service accounts and classes."""

from minik8s.api.documents import Document, namespace_of
from minik8s.control.apiserver.builtin_objects.bootstrap import NAMESPACES
from minik8s.control.apiserver.resources.priorityclass import SYSTEM_CLASSES
from minik8s.tools.cluster_copy.draft import CopyDraft

_NAMED = "pods name it"


def invent_missing_references(draft: CopyDraft) -> None:
    """Invent them, unless the source shows that they did not exist. Then its pods cannot be replaced either."""
    for name in sorted({*NAMESPACES, *map(namespace_of, draft)} - {""}):
        if not draft.get("Namespace", name):
            reason = "every cluster has it" if name in NAMESPACES else "it has objects"
            draft.invent({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}, reason)
    # Pods come first, as only they have the value of their priority.
    for owner, pod in (*((pod, pod) for pod in draft.of_kind("Pod")), *draft.pod_templates()):
        spec = pod["spec"]
        if (account := spec.get("serviceAccountName")) not in (None, "default"):
            _invent_if_unknown(draft, "v1", "ServiceAccount", account, {}, namespace_of(owner))
        if (name := spec.get("priorityClassName")) and name not in SYSTEM_CLASSES:
            fields = {"value": spec.get("priority", 0), "preemptionPolicy": spec.get("preemptionPolicy")}
            _invent_if_unknown(draft, "scheduling.k8s.io/v1", "PriorityClass", name, fields)
        if name := spec.get("runtimeClassName"):
            fields = {"handler": "unknown"}
            if "overhead" in spec:
                fields["overhead"] = {"podFixed": spec["overhead"]}
            _invent_if_unknown(draft, "node.k8s.io/v1", "RuntimeClass", name, fields)


def _invent_if_unknown(
    draft: CopyDraft, api_version: str, kind: str, name: str, fields: Document, namespace: str = ""
) -> None:
    if not draft.is_complete(kind) and not draft.get(kind, name, namespace):
        metadata = {"name": name, "namespace": namespace}
        draft.invent({"apiVersion": api_version, "kind": kind, "metadata": metadata} | fields, _NAMED)
