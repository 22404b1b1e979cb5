"""Validates the defaults in the schema of a custom resource against that schema and its CEL rules. Pure.

Called by `schema_validation` for structural schemas. As ValidateDefaults in apiextensions-apiserver schema/defaulting:
a default is validated as written, before the defaults of its own fields are applied.
"""

import copy
from collections.abc import Iterator

from msgspec.structs import replace

from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import invalid
from minik8s.control.apiserver.cel.errors import REQUEST_COST_MAX, CelError, CostBudget
from minik8s.control.apiserver.schemas import cel_rule_evaluation, pruning, validation
from minik8s.control.apiserver.schemas.structural import OBJECT_META, SchemaNode


def check_defaults(node: SchemaNode, path: str) -> list[Cause]:
    """Returns the errors in the defaults of a schema, whose path is `path`."""
    return _check_node_defaults(node, path, is_resource=True, budget=CostBudget(REQUEST_COST_MAX))


def _check_node_defaults(node: SchemaNode, path: str, *, is_resource: bool, budget: CostBudget) -> list[Cause]:
    """As upstream, skips the values of maps, and apiVersion, kind and metadata."""
    causes: list[Cause] = []
    if node.has_default:
        causes += _check_default_value(node, f"{path}.default", budget)
    if node.items is not None:
        causes += _check_node_defaults(node.items, f"{path}.items", is_resource=node.items.is_resource, budget=budget)
    for name, child in node.properties.items():
        if not (is_resource and name in OBJECT_META):
            here = f"{path}.properties[{name}]"
            causes += _check_node_defaults(child, here, is_resource=child.is_resource, budget=budget)
    return causes


def _check_default_value(node: SchemaNode, path: str, budget: CostBudget) -> list[Cause]:
    value = copy.deepcopy(node.default_value)
    try:
        pruned = pruning.prune_value(value, node)
    except ValueError as error:
        return [invalid(path, value, str(error))]
    causes = [] if pruned == value else [invalid(path, value, "must not have unknown fields")]
    wrong = [_prefix_error_path(cause, path) for cause in validation.validate(value, node)]
    return causes + (wrong or list(_violated_rule_errors(node, value, path, budget)))


def _prefix_error_path(cause: Cause, path: str) -> Cause:
    """Returns the error with the path of the default before the path in its value."""
    return replace(cause, field=path if cause.field in ("", "<nil>") else f"{path}.{cause.field}")


def _violated_rule_errors(node: SchemaNode, value: object, path: str, budget: CostBudget) -> Iterator[Cause]:
    """Returns errors for CEL rules that a default violates. Rules that do not compile are reported elsewhere."""
    try:
        place = cel_rule_evaluation.compile_rules(node, is_resource=node.is_resource)
        if place is not None:
            causes = cel_rule_evaluation.evaluate_rules(place, value, value, budget, has_old=True)
            causes = causes or cel_rule_evaluation.evaluate_rules(place, value, None, budget, has_old=False)
            yield from (_prefix_error_path(cause, path) for cause in causes)
    except CelError:
        return
