"""Compiles the CEL rules (x-kubernetes-validations) of a custom resource definition, and limits their cost. Pure.

Called by `keyword_validation` for valid schemas. As cel_validation.go and schema/cel/compilation.go of
k8s.io/apiextensions-apiserver. The estimated cost of a rule is that of its expression, times the greatest possible
number of values that it applies to.
"""

from dataclasses import dataclass, field

import msgspec

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.control.apiserver.bodies.validation_causes import forbidden, invalid
from minik8s.control.apiserver.cel.checker import CheckedExpression, check_expression
from minik8s.control.apiserver.cel.cost_estimation import estimate_max_cost
from minik8s.control.apiserver.cel.cost_ranges import UNBOUNDED
from minik8s.control.apiserver.cel.errors import CelError
from minik8s.control.apiserver.cel.types import optional_of
from minik8s.control.apiserver.schemas.cel_types import REQUEST_BYTES_MAX, DeclaredType, declare_schema_type
from minik8s.control.apiserver.schemas.internal_version import cel_rule_for_error_message

COST_MAX = 10_000_000  # of one rule
TOTAL_COST_MAX = 100_000_000  # of all rules of a schema
_REPORTED_RULES_MAX = 4  # the number of most expensive rules in the message


@dataclass(slots=True)
class RuleCost:
    """The estimated cost of all CEL rules in a schema, and the most expensive ones."""

    cost: int = 0
    expensive: list[tuple[int, str]] = field(default_factory=list)  # (cost, path), the most expensive first

    def add(self, path: str, cost: int) -> None:
        """Adds the cost of a rule."""
        self.cost = min(self.cost + cost, UNBOUNDED)
        if cost >= TOTAL_COST_MAX // 100:
            self.expensive = sorted([*self.expensive, (cost, path)], key=lambda each: -each[0])[:_REPORTED_RULES_MAX]

    def total_cost_errors(self, path: str) -> list[Cause]:
        """Returns errors if the total cost is too high."""
        if self.cost <= TOTAL_COST_MAX:
            return []
        why = "contributed to estimated rule cost total exceeding cost limit for entire OpenAPIv3 schema"
        what = "x-kubernetes-validations estimated rule cost total for entire OpenAPIv3 schema"
        causes = [forbidden(place, why) for _, place in self.expensive]
        return [*causes, forbidden(path, _cost_exceeded_message(what, self.cost, TOTAL_COST_MAX))]


class RuleCostContext(msgspec.Struct, frozen=True):
    """One node of a schema, with the data from which the cost of its CEL rules is estimated.

    `count_max` is the greatest possible number of its values in an object, or None if the schema does not limit it.
    """

    schema: Document
    total: RuleCost
    count_max: int | None = 1
    is_resource: bool = True
    is_known: bool = False  # whether the stored definition has these rules, so that their single costs are not checked

    def for_property(self, name: str) -> "RuleCostContext":
        """Returns the node of a property."""
        return self._child_context(self.schema["properties"][name])

    def for_list_items(self) -> "RuleCostContext":
        """Returns the node of the list items."""
        return self._child_context(self.schema["items"])

    def for_map_values(self) -> "RuleCostContext":
        """Returns the node of the map values."""
        return self._child_context(self.schema["additionalProperties"])

    def _child_context(self, schema: Document) -> "RuleCostContext":
        factor = _max_element_count(self.schema)
        count = None if factor is None or self.count_max is None else min(self.count_max * factor, UNBOUNDED)
        return RuleCostContext(
            schema, self.total, count, bool(schema.get("x-kubernetes-embedded-resource")), self.is_known
        )

    def declared_type(self) -> DeclaredType | None:
        """Returns the CEL type of the values."""
        return declare_schema_type(self.schema, is_resource=self.is_resource)


def _max_element_count(schema: Document) -> int | None:
    """Returns the greatest number of items or map values in one value, or None."""
    is_map = schema.get("type") == "object" and schema.get("additionalProperties") is not None
    if not is_map and schema.get("type") != "array":
        return 1
    limit = schema.get("maxProperties" if is_map else "maxItems")
    return None if limit is None else max(int(limit), 0)


def check_rules(place: RuleCostContext, path: str, keeper: str) -> list[Cause]:
    """Returns the errors in the CEL rules of a node. `keeper` is the list without keys that contains it."""
    here = f"{path}.x-kubernetes-validations"
    declared = place.declared_type()
    if declared is None:
        why = "failed to construct type information for x-kubernetes-validations rules: "
        why += "unable to convert structural schema to CEL declarations"
        return [Cause("InternalError", f"Internal error: internal error: {why}", here)]
    causes: list[Cause] = []
    for index, rule in enumerate(place.schema["x-kubernetes-validations"]):
        causes += _RuleValidator(rule, place, declared, f"{here}[{index}]").validation_errors(keeper)
    return causes


class _RuleValidator:
    """One CEL rule in the schema of a custom resource, to be compiled and costed."""

    def __init__(self, rule: Document, place: RuleCostContext, declared: DeclaredType, path: str) -> None:
        self._rule = rule
        self._place = place
        self._declared = declared
        self._path = path

    def validation_errors(self, keeper: str) -> list[Cause]:
        """Returns the errors in the rule."""
        causes: list[Cause] = []
        path, uses_old = f"{self._path}.rule", False
        try:
            checked = self._type_check(self._rule["rule"], "bool", "cel expression must evaluate to a bool")
        except CelError as error:
            causes.append(invalid(path, cel_rule_for_error_message(self._rule), error.message))
        else:
            causes += self._charge_estimated_cost(checked, path, "estimated rule cost", self._max_cardinality())
            causes += self._message_expression_errors()
            uses_old = "oldSelf" in checked.names
        if uses_old and keeper:
            why = f"oldSelf cannot be used on the uncorrelatable portion of the schema within {keeper}"
            causes.append(invalid(path, self._rule["rule"], why))
        elif not uses_old and self._rule.get("optionalOldSelf") is not None:
            why = "may not be set if oldSelf is not used in rule"
            causes.append(invalid(f"{self._path}.optionalOldSelf", self._rule["optionalOldSelf"], why))
        return causes

    def _message_expression_errors(self) -> list[Cause]:
        expression, path = self._rule.get("messageExpression"), f"{self._path}.messageExpression"
        if not expression:
            return []
        try:
            checked = self._type_check(expression, "string", "messageExpression must evaluate to a string")
        except CelError as error:
            why = error.message
            if why.startswith("compilation"):
                why = f"messageExpression {why}"
            return [invalid(path, cel_rule_for_error_message(self._rule), why)]
        return self._charge_estimated_cost(checked, path, "estimated messageExpression cost", 1)

    def _type_check(self, expression: str, result: str, otherwise: str) -> CheckedExpression:
        """Compiles an expression and checks its type. Raises CelError."""
        kind = self._declared.cel_type("selfType")
        old = optional_of(kind) if self._rule.get("optionalOldSelf") else kind
        try:
            checked = check_expression(expression, {"self": kind, "oldSelf": old})
        except CelError as error:
            raise CelError(f"compilation failed: {error.message}") from error
        if checked.result_type.name != result:
            raise CelError(otherwise)
        return checked

    def _max_cardinality(self) -> int:
        """Returns how many values the rule may apply to.

        Without a limit in the schema, the size of a request limits it.
        """
        if self._place.count_max is not None:
            return self._place.count_max
        return REQUEST_BYTES_MAX // (self._declared.bytes_min + 1)

    def _charge_estimated_cost(self, checked: CheckedExpression, path: str, what: str, count: int) -> list[Cause]:
        cost = min(estimate_max_cost(checked, self._declared.max_size_at) * count, UNBOUNDED)
        self._place.total.add(path, cost)
        if cost <= COST_MAX or self._place.is_known:
            return []
        return [forbidden(path, _cost_exceeded_message(what, cost, COST_MAX))]


def _cost_exceeded_message(what: str, cost: int, cost_max: int) -> str:
    factor = cost / cost_max
    shown = "more than 100x" if factor > 100 else f"{factor:f}x" if factor < 1.5 else f"{factor:.1f}x"
    hint = "try simplifying the rule, or adding maxItems, maxProperties, and maxLength where arrays, maps, and strings"
    return f"{what} exceeds budget by factor of {shown} ({hint} are declared)"
