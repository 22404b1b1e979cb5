"""The status and scale subresources of custom objects. Pure.

As k8s.io/apiextensions-apiserver/pkg/registry/customresource: unlike for built-in kinds, a write to the status
subresource changes nothing but the status.
"""

from typing import Any

from minik8s.api import errors
from minik8s.api.documents import Document
from minik8s.api.encoding.go_format import format_go_value, go_type_name
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid
from minik8s.control.apiserver.request.subresource_views import OBJECT, SubresourceView
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.resources.scale import SCALES, build_scale
from minik8s.kit.data.json_tree import deep_copy

_INT32_MAX = 2**31 - 1
_UNSET = -(2**31)  # As upstream: the replicas that a patch sees if the object has none.
_PRECONDITIONS = ("uid", "resourceVersion")  # They make a write conditional.


def subresource_view(resource: Resource, subresource: str) -> SubresourceView | None:
    """Returns how a subresource of a custom kind is read and written, or None if the kind does not have it."""
    assert resource.custom
    match subresource:
        case "":
            return OBJECT
        case "status":
            return STATUS
        case "scale" if resource.custom.scale is not None:
            return scale_view(resource.custom.scale)
    return None


def _write_status(old: Document, update: Document) -> Document:
    new = old | {"metadata": dict(old["metadata"])}
    new.pop("status", None)
    if "status" in update:
        new["status"] = update["status"]
    return _copy_preconditions(new, update)


STATUS = SubresourceView(write=_write_status, parts=("status",))


def scale_view(paths: Document) -> SubresourceView:
    """Returns the view of the scale subresource, given the paths of replicas and selector in the object."""

    def read(document: Document) -> Document:
        """Returns the Scale that a write starts from, even if the object has no replicas."""
        desired = _value_at_path(document, paths["specReplicasPath"])
        if desired is None:
            desired = _UNSET
        current = _value_at_path(document, paths["statusReplicasPath"])
        selector = _value_at_path(document, paths.get("labelSelectorPath") or "")
        return build_scale(
            document,
            desired=desired if _is_integer(desired) else 0,
            there=current if _is_integer(current) else 0,
            selector=selector if isinstance(selector, str) else "",
        )

    def get(document: Document) -> Document:
        """Returns the Scale for a client. Raises StatusError if the object has no replicas."""
        path = paths["specReplicasPath"]
        if _value_at_path(document, path) is None:
            raise errors.internal(f'the spec replicas field "{path}" does not exist')
        return read(document)

    def write(document: Document, scale: Document) -> Document:
        replicas = scale.get("spec", {}).get("replicas", 0)  # validated with the object
        if replicas == _UNSET:
            raise errors.bad_request(f'the spec replicas field "{paths["specReplicasPath"]}" cannot be empty')
        new = deep_copy(document)
        _set_value_at_path(new, paths["specReplicasPath"], replicas)
        return _copy_preconditions(new, scale)

    return SubresourceView(read, write, SCALES, get=get)


def replicas_errors(document: Document, old: Document | None, scale: Document) -> list[Cause]:
    """Returns errors for invalid replica counts in an object; those in the spec only if they are new."""
    causes: list[Cause] = []
    if old is None or document.get("spec") != old.get("spec"):
        causes += _replica_count_errors(document, scale["specReplicasPath"])
    causes += _replica_count_errors(document, scale["statusReplicasPath"])
    if path := scale.get("labelSelectorPath"):
        value, why = _typed_value_at(document, path, str, "string")
        if why:
            causes.append(invalid(path, value, why))
    return causes


def _replica_count_errors(document: Document, path: str) -> list[Cause]:
    value, type_error = _typed_value_at(document, path, int, "int64")
    if type_error:
        return [invalid(path, value, type_error)]
    if value < 0:
        return [invalid(path, value, "should be a non-negative integer")]
    if value > _INT32_MAX:
        return [invalid(path, value, f"should be less than or equal to {_INT32_MAX}")]
    return []


def _typed_value_at(document: Document, path: str, expected_type: type[Any], go_type: str) -> tuple[Any, str]:
    """Returns the value at a path (or the empty value of its type), and an error message if it has another type."""
    node: Any = document
    for step in _split_field_path(path):
        if not isinstance(node, dict):
            return expected_type(), _wrong_field_type_message(path, node, "map[string]interface {}")
        if step not in node:
            return expected_type(), ""
        node = node[step]
    if type(node) is not expected_type:
        return expected_type(), _wrong_field_type_message(path, node, go_type)
    return node, ""


def _wrong_field_type_message(path: str, value: Any, expected: str) -> str:
    return f"{path} accessor error: {format_go_value(value)} is of the type {go_type_name(value)}, expected {expected}"


def _copy_preconditions(new: Document, update: Document) -> Document:
    for name in _PRECONDITIONS:
        if update["metadata"].get(name):
            new["metadata"][name] = update["metadata"][name]
    return new


def _split_field_path(path: str) -> list[str]:
    """Returns the field names in a path such as `.spec.replicas`. As upstream, brackets are part of a name."""
    return path.removeprefix(".").split(".")


def _value_at_path(document: Document, path: str) -> Any:
    node: Any = document
    for step in _split_field_path(path):
        node = node.get(step) if isinstance(node, dict) else None
    return node if path else None


def _set_value_at_path(document: Document, path: str, value: Any) -> None:
    """Sets a value, and creates the objects on the way to it."""
    *parents, last = _split_field_path(path)
    node = document
    for step in parents:
        if not isinstance(node.get(step), dict):
            node[step] = {}
        node = node[step]
    node[last] = value


def _is_integer(value: Any) -> bool:
    return isinstance(value, int) and not isinstance(value, bool)
