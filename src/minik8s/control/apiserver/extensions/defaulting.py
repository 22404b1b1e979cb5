"""Fills in the defaults of a custom object from the schema of its definition, in place. Pure and idempotent.

As k8s.io/apiextensions-apiserver schema/defaulting: a null that is not allowed counts as absent if the field has a
default. An absent object is not created only because its fields have defaults.
"""

import copy
from typing import Any

from minik8s.control.apiserver.resource import Document
from minik8s.control.apiserver.schemas.structural import OBJECT_META, SchemaNode


def apply_defaults(document: Document, node: SchemaNode) -> None:
    """Fills in the defaults of an object. apiVersion, kind and metadata have none."""
    _apply_defaults_to_object(document, node, is_resource=True)


def _apply_defaults_to_value(value: Any, node: SchemaNode) -> None:
    if not node.has_defaults_below:
        return
    if isinstance(value, dict):
        _apply_defaults_to_object(value, node, is_resource=node.is_resource)
    elif isinstance(value, list) and node.items is not None:
        for index, item in enumerate(value):
            if item is None and node.items.has_default and not node.items.is_nullable:
                value[index] = copy.deepcopy(node.items.default_value)
            else:
                _apply_defaults_to_value(item, node.items)


def _apply_defaults_to_object(value: Document, node: SchemaNode, *, is_resource: bool) -> None:
    for name, child in node.properties.items():
        if is_resource and name in OBJECT_META:
            continue
        if child.has_default and (name not in value or (value[name] is None and not child.is_nullable)):
            value[name] = copy.deepcopy(child.default_value)
        if child.has_defaults_below and name in value:
            _apply_defaults_to_value(value[name], child)
    if node.additional is not None:
        for name, item in value.items():
            if name not in node.properties and not (is_resource and name in OBJECT_META):
                _apply_defaults_to_value(item, node.additional)
