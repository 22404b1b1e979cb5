"""Removes everything that would make the API server of a copy call a server, or refuse writes without cause.

A webhook whose Service selects pods stays. It is never called: it accepts a request if one of these pods is ready.
"""

from minik8s.api.documents import Document, name_of, namespace_of
from minik8s.tools.cluster_copy.copy_plan import CopyNote
from minik8s.tools.cluster_copy.documents import selects
from minik8s.tools.cluster_copy.draft import BUILT_IN_KINDS, CopyDraft
from minik8s.tools.cluster_copy.sources.contents import kind_of


def leave_out_external_webhooks(draft: CopyDraft) -> None:
    """Remove the admission webhooks that do not run in pods of the copy."""
    for kind in ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration"):
        for configuration in draft.of_kind(kind):
            for webhook in list(configuration.get("webhooks", ())):
                if reason := _why_left_out(draft, webhook["clientConfig"]):
                    configuration["webhooks"].remove(webhook)
                    draft.left_out.append(CopyNote("Webhook", name_of(configuration), webhook["name"], reason))


def convert_without_webhooks(draft: CopyDraft) -> None:
    """Let custom objects have the same fields in all versions."""
    for definition in draft.of_kind("CustomResourceDefinition"):
        if definition["spec"]["conversion"] != {"strategy": "None"}:
            definition["spec"]["conversion"] = {"strategy": "None"}
            draft.note_change(definition, "its objects are converted without its webhook")


def leave_out_policies_without_parameters(draft: CopyDraft) -> None:
    """Remove the admission policies whose parameters were not read. They would refuse every request.

    A policy stays if its parameters are known to be missing in the source, too.
    """
    definitions = draft.definitions()
    for kind in ("MutatingAdmissionPolicy", "ValidatingAdmissionPolicy"):
        for policy in draft.of_kind(kind):
            parameters = policy["spec"].get("paramKind")
            if parameters is None:
                continue
            parameter_kind = kind_of(parameters)
            is_served = parameter_kind in definitions or parameter_kind in BUILT_IN_KINDS.values()
            are_known = draft.of_kind(parameter_kind) or parameter_kind in draft.source.complete_kinds
            if not (is_served and are_known):
                reason = "the source does not have its parameters"
                draft.leave_out(policy, reason)
                draft.note_unenforced(policy, reason)


def _why_left_out(draft: CopyDraft, client_config: Document) -> str:
    """Return why a webhook cannot stay in the copy, or "" if it can."""
    if "url" in client_config or "service" not in client_config:
        return "a copy calls no URL"
    namespace = client_config["service"]["namespace"]
    name = client_config["service"]["name"]
    service = draft.get("Service", name, namespace)
    if any(note[:3] == ("Service", namespace, name) for note in draft.left_out):
        return "its Service is left out"
    if service is None:
        is_missing_in_cluster = draft.is_complete("Service") and _knows_all_pods(draft, namespace)
        return "" if is_missing_in_cluster else "the source lacks its Service"
    selector = service["spec"].get("selector")
    if not selector or service["spec"]["type"] == "ExternalName":
        return "its Service leads out of the cluster"
    candidates = [(pod, pod) for pod in draft.of_kind("Pod")] + list(draft.pod_templates())
    has_server = any(namespace_of(owner) == namespace and selects(selector, pod) for owner, pod in candidates)
    return "" if has_server or _knows_all_pods(draft, namespace) else "the source lacks its pods"


def _knows_all_pods(draft: CopyDraft, namespace: str) -> bool:
    """Return whether the source is known to have all pods of a namespace."""
    return draft.is_complete("Pod") and (
        draft.source.format == "live" or any(namespace_of(pod) == namespace for pod in draft.of_kind("Pod"))
    )
