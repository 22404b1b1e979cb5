"""Stops enforcing a Pod Security Standard where pods may only meet it because admission has changed them.

A copy runs no mutating webhooks. So it would refuse the new pods of templates that the source accepts.
"""

from minik8s.api.documents import Document, all_items, annotations_of, labels_of, namespace_of
from minik8s.control.apiserver.admission.pod_security import SecurityStandard
from minik8s.tools.cluster_copy.draft import CopyDraft

_ENFORCE = "pod-security.kubernetes.io/enforce"
_OPENSHIFT_CONSTRAINT = "openshift.io/scc"  # The API server of OpenShift changes pods without a webhook.


def stop_enforcing_on_mutated_pods(draft: CopyDraft) -> None:
    """Remove the label from namespaces that have a pod which meets the standard, although its template does not."""
    if not _may_mutate_pods(draft):
        return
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
            reason = "its Pod Security Standard is not enforced, as webhooks may make pods meet it"
            draft.note_change(namespace, reason)
            draft.note_unenforced(namespace, reason)


def _may_mutate_pods(draft: CopyDraft) -> bool:
    """Return False only if the source is known to have nothing that changes the security settings of new pods."""
    if not (draft.is_complete("MutatingWebhookConfiguration") and draft.is_complete("MutatingAdmissionPolicy")):
        return True
    rules = all_items(all_items(draft.of_kind("MutatingWebhookConfiguration"), "webhooks"), "rules")
    return (
        any(resource.partition("/")[0] in ("pods", "*") for rule in rules for resource in rule["resources"])
        or bool(draft.of_kind("MutatingAdmissionPolicy"))
        or any(_OPENSHIFT_CONSTRAINT in annotations_of(pod) for pod in draft.of_kind("Pod"))
    )


def _violates(pod: Document, standard: SecurityStandard) -> bool:
    return bool(standard.find_violations(pod.get("metadata", {}), pod["spec"]))
