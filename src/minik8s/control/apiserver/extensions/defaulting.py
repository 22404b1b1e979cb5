"""Fills in the defaults of a custom object from the schema of its definition, in place. Pure and idempotent.

As k8s.io/apiextensions-apiserver schema/defaulting: a null that is not allowed counts as absent if the field has a
default. An absent object is not created only because its fields have defaults.
"""

from typing import Any

import msgspec
from lightkube.models.meta_v1 import ObjectMeta

from minik8s.api.documents import Document
from minik8s.api.errors import StatusError
from minik8s.control.apiserver.schemas.embedded_objects import find_embedded_objects
from minik8s.control.apiserver.schemas.structural import SchemaNode
from minik8s.kit.data.json_tree import deep_copy

_SCALARS = frozenset({str, int, float, bool})
_METADATA_FIELDS = frozenset(ObjectMeta.__annotations__)  # Defaults cannot add others.
_ADDED_BYTES_MAX = 3 * 1024 * 1024  # twice as much as the store takes

_encode = msgspec.json.Encoder().encode


def apply_defaults(document: Any, node: SchemaNode) -> None:
    """Fills in the defaults of an object, or of a value in it. Raises StatusError RequestEntityTooLarge."""
    if node.has_defaults_below:
        _Defaulting().fill(document, node)


class _Defaulting:
    """Limits what defaults add to one object: each of many tiny items of a list can get a large one."""

    def __init__(self) -> None:
        self._added_bytes = 0

    def fill(self, document: Any, node: SchemaNode) -> None:
        if not node.has_defaults_below:
            return
        if isinstance(document, dict):
            for name, child in node.properties.items():
                if child.has_default and name not in document:
                    document[name] = self._new_value(child, len(name))
            for name, value in document.items():
                if type(value) not in _SCALARS:
                    self._fill_entry(document, name, node.child(name))
            if node.is_resource:
                _drop_unknown_metadata(document)
        elif isinstance(document, list):
            for index in range(len(document)):
                self._fill_entry(document, index, node.items)

    def _fill_entry(self, container: Any, key: str | int, node: SchemaNode | None) -> None:
        if node is None:
            return
        if container[key] is None and node.has_default and not node.is_nullable:
            container[key] = self._new_value(node, 0)
        self.fill(container[key], node)

    def _new_value(self, node: SchemaNode, name_bytes: int) -> object:
        self._added_bytes += name_bytes + len(_encode(node.default_value))
        if self._added_bytes > _ADDED_BYTES_MAX:
            why = f"the defaults of the CustomResourceDefinition add more than {_ADDED_BYTES_MAX} bytes to the object"
            raise StatusError("RequestEntityTooLarge", f"Request entity too large: {why}")
        return _copy_default(node)


def _copy_default(node: SchemaNode) -> object:
    if type(node.default_value) in _SCALARS:
        return node.default_value
    value = deep_copy(node.default_value)
    for _, embedded in find_embedded_objects(value, node):
        _drop_unknown_metadata(embedded)
    return value


def _drop_unknown_metadata(document: Document) -> None:
    if isinstance(metadata := document.get("metadata"), dict):
        document["metadata"] = {name: value for name, value in metadata.items() if name in _METADATA_FIELDS}
