"""Ephemeral containers, which are added to a running pod for debugging: validation, and their subresource."""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import duplicate, forbidden, not_found
from minik8s.control.apiserver.rules.container import default_container, validate_container, validate_image
from minik8s.control.apiserver.rules.podcontext import MIRROR, ContainerValidationContext
from minik8s.kit.data.json_tree import deep_copy

_PATH = "spec.ephemeralContainers"
_NOT_ALLOWED = "cannot be set for an Ephemeral Container"
# Fields that ephemeral containers must not have.
_FIELDS = (
    "ports",
    "resources",
    "resizePolicy",
    "restartPolicy",
    "restartPolicyRules",
    "livenessProbe",
    "readinessProbe",
    "startupProbe",
    "lifecycle",
)


def write_ephemeral_containers(old: Document, update: Document) -> Document:
    """Returns the old pod with the given ephemeral containers."""
    new = deep_copy(old)
    containers = [deep_copy(each) for each in update.get("spec", {}).get("ephemeralContainers", ())]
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
    causes = []
    taken = set(names)
    for index, container in enumerate(containers):
        here, name = f"{path}[{index}]", container.get("name", "")
        causes += validate_container(container, here, context) + validate_image(container, here)
        if name in taken:
            causes.append(duplicate(f"{here}.name", name))
        taken.add(name)
        target = container.get("targetContainerName")
        if target and target not in names:
            causes.append(not_found(f"{here}.targetContainerName", target))
        causes += [forbidden(f"{here}.{field}", _NOT_ALLOWED) for field in _FIELDS if _is_field_set(container, field)]
        for place, mount in enumerate(container.get("volumeMounts", ())):
            for field in ("subPath", "subPathExpr"):
                if mount.get(field):
                    causes.append(forbidden(f"{here}.volumeMounts[{place}].{field}", _NOT_ALLOWED))
    return causes


def _is_field_set(container: Document, field: str) -> bool:
    """Whether a field is set. An empty object counts, except for `resources`, which every container has."""
    return bool(container.get(field)) or (field in container and field not in ("ports", "resources"))


def validate_ephemeral_update(new: Document, old: Document) -> list[Cause]:
    """Returns errors for an update through the subresource that does more than add containers."""
    if MIRROR in (old["metadata"].get("annotations") or {}):
        return [forbidden("", "static pods do not support ephemeral containers")]
    causes = []
    there = {each.get("name"): each for each in new.get("spec", {}).get("ephemeralContainers", ())}
    for container in old.get("spec", {}).get("ephemeralContainers", ()):
        name = container.get("name", "")
        if name not in there:
            causes.append(forbidden(_PATH, f'existing ephemeral containers "{name}" may not be removed\n'))
        elif there[name] != container:
            causes.append(forbidden(_PATH, f'existing ephemeral containers "{name}" may not be changed\n'))
    return causes


def validate_ephemeral_create(pod: Document) -> list[Cause]:
    """Returns an error for a new pod with ephemeral containers."""
    return [forbidden(_PATH, "cannot be set on create")] if pod.get("spec", {}).get("ephemeralContainers") else []
