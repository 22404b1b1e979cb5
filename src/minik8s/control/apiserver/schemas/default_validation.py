"""Validates the defaults in the schema of a custom resource against that schema and its CEL rules. Pure.

Called by `schema_validation` for structural schemas. As ValidateDefaults in apiextensions-apiserver schema/defaulting:
a default is validated as written, before the defaults of its own fields are applied.
"""

import copy
import dataclasses
from collections.abc import Iterator
from typing import Any

from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import invalid
from minik8s.control.apiserver.cel.errors import REQUEST_COST_MAX, CelError, CostBudget
from minik8s.control.apiserver.schemas import cel_rule_evaluation, pruning, validation
from minik8s.control.apiserver.schemas.embedded_objects import embedded_object_errors, find_embedded_objects
from minik8s.control.apiserver.schemas.structural import OBJECT_META, SchemaNode

# The path of a value from the apiVersion, kind or metadata that it is in; empty elsewhere. None stands for an item.
_MetaPath = tuple[str | None, ...]
_ANY_OBJECT = SchemaNode({}, is_resource=True, holds_resources=True)


def check_defaults(node: SchemaNode, path: str) -> list[Cause]:
    """Returns the errors in the defaults of a schema, whose path is `path`."""
    root = dataclasses.replace(node, is_resource=True, holds_resources=True)
    return _check_node_defaults(root, path, (), CostBudget(REQUEST_COST_MAX))


def _check_node_defaults(node: SchemaNode, path: str, meta_path: _MetaPath, budget: CostBudget) -> list[Cause]:
    """As upstream, skips the values of maps."""
    causes: list[Cause] = []
    if node.has_default:
        causes += _check_default_value(node, f"{path}.default", meta_path, budget)
    if node.items is not None:
        causes += _check_node_defaults(node.items, f"{path}.items", (*meta_path, None) if meta_path else (), budget)
    for name, child in node.properties.items():
        is_meta = meta_path or (node.is_resource and name in OBJECT_META)
        here = f"{path}.properties[{name}]"
        causes += _check_node_defaults(child, here, (*meta_path, name) if is_meta else (), budget)
    return causes


def _check_default_value(node: SchemaNode, path: str, meta_path: _MetaPath, budget: CostBudget) -> list[Cause]:
    value = copy.deepcopy(node.default_value)
    if meta_path and (why := _metadata_error(value, meta_path)):
        return [invalid(path, value, f"must result in valid metadata: {why}")]
    try:
        pruned = pruning.prune_value(value, node)
    except ValueError as error:
        return [invalid(path, value, str(error))]
    has_unknown_fields = not meta_path and _has_unknown_fields(value, node)
    causes = [invalid(path, value, "must not have unknown fields")] if has_unknown_fields else []
    errors = embedded_object_errors(pruned, node) or validation.validate(value, node)
    wrong = [validation.prefix_error_path(cause, path) for cause in errors]
    return causes + (wrong or list(_violated_rule_errors(node, value, path, budget)))


def _has_unknown_fields(value: object, node: SchemaNode) -> bool:
    """As upstream, those in the metadata of embedded objects do not count: defaulting drops them."""
    without_metadata = copy.deepcopy(value)
    for _, embedded in list(find_embedded_objects(without_metadata, node)):
        embedded.pop("metadata", None)
    faults: list[str] = []
    pruning.prune_value(without_metadata, node, faults)
    return bool(faults)


def _metadata_error(value: Any, meta_path: _MetaPath) -> str:
    """Returns why an object with this value in its apiVersion, kind or metadata is invalid; empty if it is valid."""
    for name in reversed(meta_path):
        value = [value] if name is None else {name: value}
    try:
        document = pruning.prune_value({"apiVersion": "validation/v1", "kind": "Validation"} | value, _ANY_OBJECT)
    except ValueError as error:
        return str(error)
    return ", ".join(f"{cause.field}: {cause.message}" for cause in embedded_object_errors(document, _ANY_OBJECT))


def _violated_rule_errors(node: SchemaNode, value: object, path: str, budget: CostBudget) -> Iterator[Cause]:
    """Returns errors for CEL rules that a default violates. Rules that do not compile are reported elsewhere."""
    try:
        place = cel_rule_evaluation.compile_rules(node, is_resource=node.is_resource)
        if place is not None:
            causes = cel_rule_evaluation.evaluate_rules(place, value, value, budget, has_old=True)
            causes = causes or cel_rule_evaluation.evaluate_rules(place, value, None, budget, has_old=False)
            yield from (validation.prefix_error_path(cause, path) for cause in causes)
    except CelError:
        return
