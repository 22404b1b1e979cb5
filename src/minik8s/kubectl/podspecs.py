"""Finds the pod spec in a Pod, a workload or a CronJob, and creates patches for it."""

from minik8s.api.documents import Document
from minik8s.kubectl.connection.errors import CommandError, go_quote
from minik8s.kubectl.resource_arguments import ResourceArgument


def pod_spec_path(item: ResourceArgument) -> tuple[str, ...]:
    """Returns the path to the pod spec in an object. Raises CommandError for kinds without pods."""
    if item.resource.kind == "Pod":
        return ("spec",)
    place = ("spec", "template", "spec")
    if item.resource.kind == "CronJob":
        return ("spec", "jobTemplate", *place)
    if "template" not in item.document.get("spec", {}):
        raise CommandError(
            f"the object is not a pod or does not have a pod template: {item.resource.full_name}/{item.name}"
        )
    return place


def pod_spec_of(item: ResourceArgument) -> Document:
    """Returns the pod spec of an object."""
    spec = item.document
    for key in pod_spec_path(item):
        spec = spec[key]
    return spec


def wrap_pod_spec_patch(item: ResourceArgument, change: Document) -> Document:
    """Converts a change of the pod spec to a change of the whole object."""
    for key in reversed(pod_spec_path(item)):
        change = {key: change}
    return change


def matching_containers(item: ResourceArgument, pattern: str) -> list[Document]:
    """Returns the containers and init containers with this name, or all of them for `*`. Raises CommandError."""
    spec = pod_spec_of(item)
    every = [*(spec.get("initContainers") or []), *(spec.get("containers") or [])]
    containers = [each for each in every if pattern in ("*", each["name"])]
    if not containers:
        raise CommandError(f"unable to find container named {go_quote(pattern)}")
    return containers


def containers_patch(item: ResourceArgument, changes: dict[str, Document]) -> Document:
    """Returns a strategic merge patch that changes containers by name; {} if nothing changes."""
    patch: Document = {}
    for kind in ("initContainers", "containers"):
        names = [each["name"] for each in pod_spec_of(item).get(kind) or []]
        if containers := [{"name": name} | changes[name] for name in names if changes.get(name)]:
            patch[kind] = containers
    return wrap_pod_spec_patch(item, patch) if patch else {}
