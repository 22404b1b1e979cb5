"""How the API server writes the subresources of built-in kinds, such as status, scale, resize and binding. Pure.

A subresource lets a client change one part of an object, with a permission of its own. For example, a kubelet may write
`pods/status`, and whatever it sends as the spec is ignored. Each SubresourceView here copies such a part from the
request into the stored object. A Binding is no part of a pod, so `bind_pod_to_node` applies it.

`pipeline` and `handler` call this module.
"""

from functools import partial

import msgspec

from minik8s.api import errors
from minik8s.api.conditions import set_condition
from minik8s.api.documents import Document
from minik8s.api.validation_causes import required
from minik8s.control.apiserver.bodies.validation_causes import validate_one_of
from minik8s.control.apiserver.request.subresource_views import SubresourceView
from minik8s.control.apiserver.resource import CLIENT_METADATA, Resource
from minik8s.control.apiserver.resources.namespace import NAME_LABEL
from minik8s.control.apiserver.resources.scale import SCALES, read_scale, write_scale
from minik8s.control.apiserver.rules.csr_status import validate_approval
from minik8s.control.apiserver.rules.ephemeralcontainers import (
    validate_ephemeral_update,
    write_ephemeral_containers,
)
from minik8s.control.apiserver.rules.podresize import apply_resize_to_pod, validate_resize
from minik8s.kit.data.json_tree import deep_copy


def status_view(resource: Resource) -> SubresourceView:
    """Returns the view of the subresource status of a built-in kind."""
    if not resource.kept_by_status:
        return STATUS
    return SubresourceView(write=partial(_write_status, kept=resource.kept_by_status), parts=STATUS.parts)


def _write_status(old: Document, update: Document, kept: tuple[str, ...] = ()) -> Document:
    """Returns `old` with the status and metadata of `update`. All other parts are shared, and not copied."""
    new = old | {"metadata": _merge_metadata(old, update, kept)}
    _copy_field(new, update, "status")
    return new


def _write_approval(old: Document, update: Document) -> Document:
    """Returns a CertificateSigningRequest with the given status conditions and metadata."""
    new = deep_copy(old)
    new["metadata"] = _merge_metadata(new, update)
    _copy_field(new.setdefault("status", {}), update.get("status", {}), "conditions")
    return new


def _write_finalizers(old: Document, update: Document) -> Document:
    """Returns a Namespace with the given spec.finalizers and metadata."""
    new = deep_copy(old)
    new["metadata"] = _merge_metadata(new, update)
    _add_to_metadata(new, "labels", {NAME_LABEL: new["metadata"]["name"]})  # A client cannot remove this label.
    spec = new.setdefault("spec", {})
    spec["finalizers"] = update.get("spec", {}).get("finalizers") or []
    return new


def _merge_metadata(old: Document, update: Document, kept: tuple[str, ...] = ()) -> Document:
    """Returns the old metadata with the fields that clients may change, except for those in `kept`.

    It also takes the uid and the resourceVersion that the client has sent, because they are its preconditions.
    """
    metadata = dict(old["metadata"])
    for name in CLIENT_METADATA:
        if name not in kept:
            _copy_field(metadata, update["metadata"], name)
    for name in ("uid", "resourceVersion"):
        if update["metadata"].get(name):
            metadata[name] = update["metadata"][name]
    return metadata


def _add_to_metadata(document: Document, field: str, added: dict[str, str] | None) -> None:
    """Adds labels or annotations to those that an object has."""
    if added:
        metadata = document["metadata"]
        metadata[field] = metadata.get(field, {}) | added


def _copy_field(new: Document, update: Document, name: str) -> None:
    """Makes a field of `new` equal to that of `update`, or removes it if `update` lacks it."""
    new.pop(name, None)
    if name in update:
        new[name] = update[name]


EPHEMERAL_CONTAINERS = SubresourceView(write=write_ephemeral_containers, validate_update=validate_ephemeral_update)
RESIZE = SubresourceView(write=apply_resize_to_pod, validate_update=validate_resize)
SCALE = SubresourceView(read_scale, write_scale, SCALES)
STATUS = SubresourceView(write=_write_status, parts=("status",))
APPROVAL = SubresourceView(write=_write_approval, validate_update=validate_approval)
FINALIZE = SubresourceView(write=_write_finalizers)


class BindingTarget(msgspec.Struct):
    """The node in the target of a Binding."""

    name: str = ""
    kind: str = ""


class BindingMetadata(msgspec.Struct):
    """The metadata of a Binding: the name of the pod, and labels and annotations to add to it."""

    name: str = ""
    uid: str = ""
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None
    resourceVersion: str | None = None


class PodBinding(msgspec.Struct):
    """The Binding in the body of a request that binds a pod to a node."""

    metadata: BindingMetadata = msgspec.field(default_factory=BindingMetadata)
    target: BindingTarget = msgspec.field(default_factory=BindingTarget)


def bind_pod_to_node(pod: Document, binding: PodBinding, now: str) -> Document:
    """Returns the pod with the node of a Binding. Raises StatusError Conflict if it already has a node."""
    _check_target(binding.target)
    _check_pod_can_be_bound(pod, binding)
    new = deep_copy(pod)
    new["spec"]["nodeName"] = binding.target.name
    _add_to_metadata(new, "labels", binding.metadata.labels)
    _add_to_metadata(new, "annotations", binding.metadata.annotations)
    status = new.setdefault("status", {})
    status.pop("nominatedNodeName", None)  # As upstream, a nomination ends when the pod has a node.
    conditions = status.setdefault("conditions", [])
    set_condition(conditions, {"type": "PodScheduled", "status": "True"}, now)
    return new


def _check_target(target: BindingTarget) -> None:
    """Raises StatusError if the target is no node. As upstream, it has the code 500, and no reason."""
    causes = validate_one_of("target.kind", target.kind, ("Node", ""))
    if not target.name:
        causes.append(required("target.name"))
    if not causes:
        return
    message = ", ".join(f"{cause.field}: {cause.message}" for cause in causes)
    message = message.replace('""', '"<empty>"')  # Upstream spells the empty kind in this way.
    raise errors.StatusError("", message if len(causes) == 1 else f"[{message}]", code=500)


def _check_pod_can_be_bound(pod: Document, binding: PodBinding) -> None:
    """Raises StatusError Conflict unless this is the pod that the scheduler has seen, and it waits for a node."""
    metadata = pod["metadata"]
    spec = pod.get("spec", {})
    name = metadata["name"]
    _check_precondition(name, "UID", binding.metadata.uid, actual=metadata.get("uid"))
    _check_precondition(
        name, "ResourceVersion", binding.metadata.resourceVersion, actual=metadata.get("resourceVersion")
    )
    if "deletionTimestamp" in metadata:
        raise _binding_conflict(name, f"pod {name} is being deleted, cannot be assigned to a host")
    if spec.get("schedulingGates"):
        raise _binding_conflict(name, f"pod {name} has non-empty .spec.schedulingGates")
    if node_name := spec.get("nodeName"):
        raise _binding_conflict(name, f'pod {name} is already assigned to node "{node_name}"')


def _check_precondition(pod_name: str, field: str, expected: str | None, *, actual: str | None) -> None:
    if expected and expected != actual:
        message = f"Precondition failed: {field} in precondition: {expected}, {field} in object meta: {actual}"
        raise _binding_conflict(pod_name, message)


def _binding_conflict(pod_name: str, message: str) -> errors.StatusError:
    return errors.conflict("pods/binding", "", pod_name, message)
