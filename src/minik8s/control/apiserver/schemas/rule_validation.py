"""Compiles the CEL rules of a custom resource definition, and limits their cost. Pure.

Called by `schema_validation`. A rule runs once for each value that its schema describes, so its estimate is multiplied
by the sizes of the lists and maps around it.
"""

import math
from collections.abc import Iterable, Iterator
from operator import itemgetter
from typing import NamedTuple

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import forbidden, invalid, new_cause
from minik8s.control.apiserver.cel.checker import CheckedExpression, check_expression
from minik8s.control.apiserver.cel.cost_estimation import estimate_max_cost
from minik8s.control.apiserver.cel.cost_ranges import UNBOUNDED
from minik8s.control.apiserver.cel.errors import CelError
from minik8s.control.apiserver.cel.types import BOOL, STRING, CelType, optional_of
from minik8s.control.apiserver.schemas.cel_types import REQUEST_BYTES_MAX, declare_schema_type
from minik8s.control.apiserver.schemas.internal_version import cel_rule_for_error_message
from minik8s.control.apiserver.schemas.subschemas import LIST_TYPE, RULES, Subschema

COST_MAX = 10_000_000  # of one rule
TOTAL_COST_MAX = 100_000_000  # of all rules of a schema

# If the total is too high, the errors name a few of the most expensive expressions.
_BLAMED_COST_MIN = 1_000_000
_BLAMED_COUNT_MAX = 4
_UNTYPED = (
    f"Internal error: internal error: failed to construct type information for {RULES} rules: "
    "unable to convert structural schema to CEL declarations"
)


_CostAndPath = tuple[int, str]
"""The estimated cost of an expression, and the path of its field."""


class _ExpressionField(NamedTuple):
    """What a field of a rule with a CEL expression must evaluate to, and the messages if it does not."""

    result_type: CelType
    wrong_type_message: str
    failure_message: str


_EXPRESSIONS = {
    "rule": _ExpressionField(BOOL, "cel expression must evaluate to a bool", "compilation failed"),
    "messageExpression": _ExpressionField(
        STRING, "messageExpression must evaluate to a string", "messageExpression compilation failed"
    ),
}


def rule_errors(parts: Iterable[Subschema], path: str, *, is_known: bool) -> Iterator[Cause]:
    """Yields the errors in the rules of a schema. If it is already stored, only their total cost is limited."""
    costs: list[_CostAndPath] = []
    for part in parts:
        if part.schema.get(RULES):
            yield from expression_errors(part, costs, is_known=is_known)
    yield from total_cost_errors(sum(cost for cost, _ in costs), most_expensive(costs), path)


def most_expensive(costs: list[_CostAndPath]) -> list[_CostAndPath]:
    """Returns the costs and paths of the expressions that are named if the total is too high."""
    ranking = sorted(costs, key=itemgetter(0), reverse=True)
    return [(cost, path) for cost, path in ranking[:_BLAMED_COUNT_MAX] if cost >= _BLAMED_COST_MIN]


def total_cost_errors(total: int, blamed: list[_CostAndPath], path: str) -> Iterator[Cause]:
    """Yields errors if the rules of a schema cost too much together."""
    if total > TOTAL_COST_MAX:
        scope = "for entire OpenAPIv3 schema"
        for _, blamed_path in blamed:
            yield forbidden(blamed_path, f"contributed to estimated rule cost total exceeding cost limit {scope}")
        yield _over_budget(path, f"{RULES} estimated rule cost total {scope}", total / TOTAL_COST_MAX)


def expression_errors(part: Subschema, costs: list[_CostAndPath], *, is_known: bool) -> Iterator[Cause]:
    """Yields the errors in the rules of one part, and adds the cost and path of each valid expression to `costs`."""
    declared = declare_schema_type(part.schema, is_resource=part.is_resource)
    if declared is None:
        yield new_cause("InternalError", _UNTYPED, f"{part.path}.{RULES}")
        return
    self_type = declared.cel_type("selfType")
    run_count = _run_count_max(part, declared.bytes_min)

    for index, rule in enumerate(part.schema[RULES]):
        path = f"{part.path}.{RULES}[{index}]"
        uses_old = False
        for field in _EXPRESSIONS:
            if not rule.get(field):
                continue
            checked = _compile(rule, field, self_type)
            if isinstance(checked, str):
                yield invalid(f"{path}.{field}", cel_rule_for_error_message(rule), checked)
                break
            cost = estimate_max_cost(checked, declared.max_size_at)
            if field == "rule":
                cost = min(cost * run_count, UNBOUNDED)
                uses_old = "oldSelf" in checked.names
            costs.append((cost, f"{path}.{field}"))
            if cost > COST_MAX and not is_known:
                yield _over_budget(f"{path}.{field}", f"estimated {field} cost", cost / COST_MAX)
        yield from _transition_errors(part, rule, path, uses_old=uses_old)


def _run_count_max(part: Subschema, value_bytes_min: int) -> int:
    """Returns how many values of one object a part can describe. Its rules run once for each."""
    *outer_parts, _ = part.lineage()
    limits = [length_limit(outer.schema) for outer in outer_parts]
    if None in limits:  # Only the size of a request limits the number of values, each of which takes a comma too.
        return REQUEST_BYTES_MAX // (value_bytes_min + 1)
    return math.prod(max(limit, 0) for limit in limits if limit is not None)


def _compile(rule: Document, field: str, self_type: CelType) -> CheckedExpression | str:
    """Returns one expression of a rule with its types, or why it is invalid."""
    expected = _EXPRESSIONS[field]
    old_self_type = optional_of(self_type) if rule.get("optionalOldSelf") else self_type
    try:
        checked = check_expression(rule[field], {"self": self_type, "oldSelf": old_self_type})
    except CelError as error:
        return f"{expected.failure_message}: {error.message}"
    return checked if checked.result_type == expected.result_type else expected.wrong_type_message


def length_limit(schema: Document) -> int | None:
    """Returns how often a value can contain each of its subschemas, or None if there is no limit."""
    if schema.get("type") == "object" and schema.get("additionalProperties") is not None:
        return schema.get("maxProperties")
    return schema.get("maxItems") if schema.get("type") == "array" else 1


def _transition_errors(part: Subschema, rule: Document, path: str, *, uses_old: bool) -> Iterator[Cause]:
    """Yields errors in the use of `oldSelf`. An item has an old value only in a list of the type `map`."""
    if not uses_old:
        if (optional := rule.get("optionalOldSelf")) is not None:
            yield invalid(f"{path}.optionalOldSelf", optional, "may not be set if oldSelf is not used in rule")
        return
    for step in part.lineage():
        if step.parent and step.keyword == "items" and step.parent.schema.get(LIST_TYPE) != "map":
            why = f"oldSelf cannot be used on the uncorrelatable portion of the schema within {step.parent.path}"
            yield invalid(f"{path}.rule", rule["rule"], why)
            return


def _over_budget(path: str, subject: str, factor: float) -> Cause:
    digits = 6 if factor < 1.5 else 1  # A small excess must not be rounded to "1.0x".
    factor_text = "more than 100" if factor > 100 else f"{factor:.{digits}f}"
    return forbidden(
        path,
        f"{subject} exceeds budget by factor of {factor_text}x (try simplifying the rule, or adding maxItems, "
        "maxProperties, and maxLength where arrays, maps, and strings are declared)",
    )
