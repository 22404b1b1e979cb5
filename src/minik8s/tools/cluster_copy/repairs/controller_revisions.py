"""Lets DaemonSets and StatefulSets recognize their pods as up to date, so that nothing rolls out.

Their controllers look for the ControllerRevision with the current template, and compare its hash with that of the pods.
A dump may lack the revision, and the template of an older release has fewer defaults.
"""

import msgspec

from minik8s.api.apps_v1 import DaemonSet, StatefulSet
from minik8s.api.documents import Document, annotations_of, labels_of, name_of, namespace_of, pod_template_of
from minik8s.control.controllers.workloads.revision_history import HASH, template_restore_patch
from minik8s.tools.cluster_copy.documents import controller_reference
from minik8s.tools.cluster_copy.draft import CopyDraft

_MODELS: dict[str, type[DaemonSet | StatefulSet]] = {"DaemonSet": DaemonSet, "StatefulSet": StatefulSet}


def match_revisions_to_pods(draft: CopyDraft) -> None:
    """Give the current revision of each workload its template. Invent the revision if it is missing."""
    pods = draft.by_controller("Pod")
    revisions = draft.by_controller("ControllerRevision")
    for kind, model in _MODELS.items():
        for workload in draft.of_kind(kind):
            uid = workload["metadata"]["uid"]
            observed = workload["status"].get("observedGeneration")
            if observed and observed != workload["metadata"]["generation"]:
                continue  # The controller of the source had not seen this template either.
            name = _current_revision_name(workload, pods[uid], revisions[uid])
            data = template_restore_patch(msgspec.convert(workload, model))
            if revision := draft.get("ControllerRevision", name, namespace_of(workload)):
                revision["data"] = data
            elif name:
                number = max((sibling["revision"] for sibling in revisions[uid]), default=0) + 1
                revision = _revision_for(workload, name) | {"data": data, "revision": number}
                draft.invent(revision, "without it, the pods of its workload would be replaced")


def _current_revision_name(workload: Document, pods: list[Document], revisions: list[Document]) -> str:
    """Return the name of the revision of the current template; "" if no pod has that template."""
    newest_first = sorted(pods, key=lambda pod: pod["metadata"]["creationTimestamp"], reverse=True)
    if workload["kind"] == "StatefulSet":
        # The hash label of its pods is the whole name of the revision.
        return str(workload["status"].get("updateRevision") or _first_hash(newest_first) or "")
    return _daemonset_revision_name(workload, newest_first, revisions)


def _daemonset_revision_name(daemonset: Document, pods: list[Document], revisions: list[Document]) -> str:
    """A DaemonSet's status does not name its revision, so this takes the best evidence. `pods` are newest first."""
    generation = annotations_of(daemonset).get("deprecated.daemonset.template.generation")
    current_pods = [pod for pod in pods if generation and labels_of(pod).get("pod-template-generation") == generation]
    if current_pods:
        return _revision_name_from_pods(daemonset, current_pods)
    if revisions:
        return name_of(max(revisions, key=lambda revision: revision["revision"]))
    status = daemonset["status"]
    may_have_current_pod = status.get("updatedNumberScheduled") or not status.get("observedGeneration")
    return _revision_name_from_pods(daemonset, pods) if may_have_current_pod else ""


def _revision_name_from_pods(daemonset: Document, pods: list[Document]) -> str:
    pod_hash = _first_hash(pods)
    return "" if pod_hash is None else f"{name_of(daemonset)}-{pod_hash}"


def _first_hash(pods: list[Document]) -> str | None:
    return next((labels_of(pod)[HASH] for pod in pods if HASH in labels_of(pod)), None)


def _revision_for(workload: Document, name: str) -> Document:
    label = HASH if workload["kind"] == "DaemonSet" else "controller.kubernetes.io/hash"
    metadata = {
        "name": name,
        "namespace": namespace_of(workload),
        "labels": {**labels_of(pod_template_of(workload)), label: name.removeprefix(f"{name_of(workload)}-")},
        "ownerReferences": [controller_reference(workload)],
    }
    return {"apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": metadata}
