"""Stops enforcing a Pod Security Standard where pods only meet it because admission has changed them.

A copy runs no mutating webhooks. So it would refuse the new pods of templates that the source accepts.
"""

from minik8s.api.documents import Document, labels_of, namespace_of
from minik8s.control.apiserver.admission.pod_security import SecurityStandard
from minik8s.tools.cluster_copy.draft import CopyDraft

_ENFORCE = "pod-security.kubernetes.io/enforce"


def stop_enforcing_on_mutated_pods(draft: CopyDraft) -> None:
    """Remove the label from namespaces that have a pod which meets the standard, although its template does not."""
    pods = draft.by_controller("Pod")
    for workload, template in draft.pod_templates():
        namespace = draft.get("Namespace", namespace_of(workload))
        level = labels_of(namespace).get(_ENFORCE) if namespace else None
        if namespace is None or level not in ("baseline", "restricted"):
            continue
        standard = SecurityStandard(level)
        own_pods = pods[workload["metadata"]["uid"]]
        if own_pods and _violates(template, standard) and not all(_violates(pod, standard) for pod in own_pods):
            del namespace["metadata"]["labels"][_ENFORCE]
            draft.note_change(namespace, "its Pod Security Standard is not enforced, as webhooks make pods meet it")


def _violates(pod: Document, standard: SecurityStandard) -> bool:
    return bool(standard.find_violations(pod.get("metadata", {}), pod["spec"]))
