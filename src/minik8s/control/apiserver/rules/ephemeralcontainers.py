"""Ephemeral containers, which are added to a running pod for debugging: validation, and their subresource."""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden
from minik8s.control.apiserver.rules.container import default_container
from minik8s.control.apiserver.rules.container_roles import validate_ephemeral_list
from minik8s.control.apiserver.rules.podcontext import MIRROR, ContainerValidationContext
from minik8s.kit.data.json_tree import deep_copy

_PATH = "spec.ephemeralContainers"


def write_ephemeral_containers(old: Document, update: Document) -> Document:
    """Returns the old pod with the given ephemeral containers."""
    new = deep_copy(old)
    containers = [deep_copy(container) for container in update.get("spec", {}).get("ephemeralContainers", ())]
    for container in containers:
        default_container(container)
    new.setdefault("spec", {}).pop("ephemeralContainers", None)
    if containers:
        new["spec"]["ephemeralContainers"] = containers
    for name in ("uid", "resourceVersion"):  # They make the write conditional.
        if name in update["metadata"]:
            new["metadata"][name] = update["metadata"][name]
    return new


def validate_ephemeral_containers(
    containers: Sequence[Document], path: str, context: ContainerValidationContext, *, names: set[str]
) -> list[Cause]:
    """Returns errors for ephemeral containers. `names` has the names of the other containers."""
    return validate_ephemeral_list(containers, path, context, names)


def validate_ephemeral_update(new: Document, old: Document) -> list[Cause]:
    """Returns errors for an update through the subresource that does more than add containers."""
    if MIRROR in (old["metadata"].get("annotations") or {}):
        return [forbidden("", "static pods do not support ephemeral containers")]
    causes = []
    new_containers = {
        container.get("name"): container for container in new.get("spec", {}).get("ephemeralContainers", ())
    }
    for container in old.get("spec", {}).get("ephemeralContainers", ()):
        name = container.get("name", "")
        if name not in new_containers:
            causes.append(forbidden(_PATH, f'existing ephemeral containers "{name}" may not be removed\n'))
        elif new_containers[name] != container:
            causes.append(forbidden(_PATH, f'existing ephemeral containers "{name}" may not be changed\n'))
    return causes


def validate_ephemeral_create(pod: Document) -> list[Cause]:
    """Returns an error for a new pod with ephemeral containers."""
    return [forbidden(_PATH, "cannot be set on create")] if pod.get("spec", {}).get("ephemeralContainers") else []
