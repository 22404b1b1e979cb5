"""The answer for kinds that work if what they name works, such as bindings and webhook configurations. Pure."""

from minik8s.api.documents import Document
from minik8s.why.cluster_objects import RESOURCES, ClusterObjects, display_name
from minik8s.why.diagnosis import Diagnosis, healthy_diagnosis, unknown_diagnosis
from minik8s.why.missing_references import find_references

REFERRING_KINDS = tuple(
    RESOURCES[kind]
    for kind in ("RoleBinding", "ClusterRoleBinding", "ValidatingWebhookConfiguration", "MutatingWebhookConfiguration")
)


def diagnose_referring_object(document: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns the problem of a Service that an object names. Its references are known not to be broken."""
    if problem := diagnose_named_services(document, objects):
        return problem
    references = [each for each in find_references(document, objects) if each.resource]
    found = dict.fromkeys(
        each.target_text for each in references if objects.get(each.resource, each.name, each.namespace)
    )
    if not found:
        return unknown_diagnosis(f"{display_name(document)} names no object that can be read")
    return healthy_diagnosis(f"{display_name(document)} names objects that exist", *(f"the {text}" for text in found))


def diagnose_named_services(document: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the problem of the first Service that an object names and that has one."""
    for reference in find_references(document, objects):
        service = objects.get("services", reference.name, reference.namespace) if reference.kind == "Service" else None
        if service and (problem := objects.problem_of(service)):
            return problem.with_subject(display_name(document))
    return None
