"""Validates apiVersion, kind and metadata of the objects that a custom object or a default embeds. Pure.

As k8s.io/apiextensions-apiserver schema/objectmeta.
"""

from collections.abc import Iterator
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import (
    dns_1035_label_errors,
    dns_label_name_error,
    parse_api_group,
    path_segment_name_error,
)
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.rules.objectmeta import validate_metadata
from minik8s.control.apiserver.schemas.structural import SchemaNode
from minik8s.kit.data.json_tree import is_same_json


def embedded_object_errors(value: Any, node: SchemaNode, old: Any = None) -> list[Cause]:
    """Returns the errors in embedded objects, except for those that are unchanged since `old`."""
    causes: list[Cause] = []
    old_objects = dict(find_embedded_objects(old, node))
    for path, embedded in find_embedded_objects(value, node):
        if not is_same_json(embedded, old_objects.get(path)):
            causes += _type_meta_errors(embedded, path)
            if isinstance(metadata := embedded.get("metadata"), dict):
                causes += validate_metadata(metadata, _join(path, "metadata"), is_builtin=False)
                causes += _name_errors(metadata, _join(path, "metadata"))
    return causes


def check_decodable(document: Document, node: SchemaNode) -> None:
    """Raises ValueError if the apiVersion or kind of an embedded object is not a string."""
    for path, embedded in find_embedded_objects(document, node):
        for name in ("apiVersion", "kind"):
            if not isinstance(embedded.get(name, ""), str):
                cause = invalid(_join(path, name), embedded[name], "must be a string")
                raise ValueError(f"{cause.field}: {cause.message}")


def find_embedded_objects(value: Any, node: SchemaNode, path: str = "") -> Iterator[tuple[str, Document]]:
    """Yields the embedded objects in a value, each with its path."""
    if not node.holds_resources:
        return
    if isinstance(value, dict):
        if node.is_resource:
            yield path, value
        for name, item in value.items():
            if (child := node.child(name)) is not None:
                yield from find_embedded_objects(item, child, _join(path, name))
    elif isinstance(value, list) and node.items is not None:
        for index, item in enumerate(value):
            yield from find_embedded_objects(item, node.items, f"{path}[{index}]")


def _type_meta_errors(value: Document, path: str) -> list[Cause]:
    causes = [required(_join(path, name)) for name in ("apiVersion", "kind") if name not in value]
    for name, syntax_error in (("apiVersion", _api_version_error), ("kind", _kind_error)):
        if name not in value:
            continue
        text = value[name]
        if not isinstance(text, str):
            causes.append(invalid(_join(path, name), text, "must be a string"))
        elif not text:
            causes.append(invalid(_join(path, name), text, "must not be empty"))
        elif why := syntax_error(text):
            causes.append(invalid(_join(path, name), text, why))
    return causes


def _name_errors(metadata: Document, path: str) -> list[Cause]:
    causes = []
    # A generated name has more characters after the prefix.
    if "generateName" in metadata and (why := path_segment_name_error(metadata["generateName"] + "a")):
        causes.append(invalid(f"{path}.generateName", metadata["generateName"], why))
    if "name" in metadata and (why := path_segment_name_error(metadata["name"])):
        causes.append(invalid(f"{path}.name", metadata["name"], why))
    if "namespace" in metadata and (why := dns_label_name_error(metadata["namespace"])):
        causes.append(invalid(f"{path}.namespace", metadata["namespace"], why))
    return causes


def _api_version_error(api_version: str) -> str:
    try:
        parse_api_group(api_version)
    except ValueError as error:
        return str(error)
    return ""


def _kind_error(kind: str) -> str:
    errors = dns_1035_label_errors(kind.lower())
    return f"may have mixed case, but should otherwise match: {','.join(errors)}" if errors else ""


def _join(path: str, name: str) -> str:
    return f"{path}.{name}" if path else name
