"""Estimates the maximum cost of a CEL expression when it is written. Pure.

Called for the validation rules of CustomResourceDefinitions. As cel-go's checker/cost.go: each node has a cost, and
loops multiply it by the maximum length of the list in the schema. Estimates decide which definitions are accepted, so
they must equal upstream's. This includes a quirk: the schema path of a value begins with a variable, whichever it is.
"""

from collections.abc import Callable, Sequence

import msgspec

from minik8s.control.apiserver.cel import call_costs, syntax_nodes
from minik8s.control.apiserver.cel.call_costs import (
    LIST,
    MAP,
    OBJECT,
    TEXT,
    ArgumentEstimate,
    CallEstimate,
    OverloadCall,
)
from minik8s.control.apiserver.cel.checker import CheckedExpression
from minik8s.control.apiserver.cel.cost_ranges import ANY, ONE, CostRange, exact_range
from minik8s.control.apiserver.cel.declarations import Signature
from minik8s.control.apiserver.cel.macro_expansion import RESULT
from minik8s.control.apiserver.cel.syntax_nodes import Node, qualified_name
from minik8s.control.apiserver.cel.types import CelType

_NOTHING = exact_range(0)
_SCALARS = frozenset(["bool", "double", "google.protobuf.Duration", "int", "google.protobuf.Timestamp", "uint"])
_TEXTS = ("string", "bytes")
_SUMS = (*_TEXTS, "list")
_ORDERS = ("_<_", "_<=_", "_>_", "_>=_")

Sizes = Callable[[Sequence[str]], CostRange | None]
"""Returns the size range of the value at a path in the schema. The path begins with a variable."""


def estimate_max_cost(checked: CheckedExpression, sizes: Sizes) -> int:
    """Returns the maximum cost of evaluating an expression."""
    return _CostEstimator(checked, sizes).cost(checked.root).most


class _KeyAndValueSizeRanges(msgspec.Struct, frozen=True):
    """The sizes of keys and values in a list or map that the expression creates."""

    container: str  # list, map
    key: CostRange
    value: CostRange

    def union(self, other: "_KeyAndValueSizeRanges | None") -> "_KeyAndValueSizeRanges | None":
        """Returns sizes that include both."""
        if other is None:
            return None
        return _KeyAndValueSizeRanges(self.container, self.key.union(other.key), self.value.union(other.value))


class _MacroVariable(msgspec.Struct, frozen=True):
    """A variable of a macro: its path in the schema, and its size."""

    path: tuple[str, ...]
    size: CostRange | None
    entries: _KeyAndValueSizeRanges | None = None


class _CostEstimator:
    """Estimates the costs and sizes of the nodes in one expression."""

    def __init__(self, checked: CheckedExpression, sizes: Sizes) -> None:
        self._checked = checked
        self._schema = sizes
        self._paths: dict[int, tuple[str, ...]] = {}
        self._sizes: dict[int, CostRange] = {}
        self._entries: dict[int, _KeyAndValueSizeRanges] = {}
        self._variables: dict[str, list[_MacroVariable]] = {}

    def cost(self, node: Node) -> CostRange:
        """Returns the cost of a node, including its children."""
        match node:
            case syntax_nodes.Literal():
                return _NOTHING
            case syntax_nodes.Identifier(name=name):
                variable = self._find_variable(name)
                self._paths[id(node)] = variable.path if variable else (name,)
                return ONE
            case syntax_nodes.FieldSelection(is_optional=False) if id(node.operand) not in self._checked.types:
                self._paths[id(node)] = (qualified_name(node) or "",)  # A qualified name, such as a type.
                return ONE
            case syntax_nodes.FieldSelection(is_optional=False):
                return self._select_cost(node)
            case syntax_nodes.FieldSelection(operand=operand):
                return self.cost(operand).plus(ONE)
            case syntax_nodes.PresenceTest(operand=operand):
                return self.cost(operand)  # The check itself has no cost.
            case syntax_nodes.IndexAccess():
                return self._call_cost(node, None, (node.operand, node.index))
            case syntax_nodes.FunctionCall(function="dyn", arguments=(argument,)):
                cost = ONE.plus(self.cost(argument))
                self._copy_size_estimates(node, argument)
                return cost
            case syntax_nodes.FunctionCall():
                # In `lists.range(3)`, `lists` is not a value.
                is_method = self._checked.meanings[id(node)][0].is_method
                return self._call_cost(node, node.target if is_method else None, node.arguments)
            case syntax_nodes.LogicalOperation():
                costs = [self.cost(operand) for operand in node.operands]
                return CostRange(costs[0].least, _sum_costs(costs).most)  # Evaluation may end after the first operand.
            case syntax_nodes.Conditional():
                return self._conditional_cost(node)
            case syntax_nodes.ListLiteral():
                return self._list_literal_cost(node)
            case syntax_nodes.MapLiteral():
                return self._map_literal_cost(node)
            case syntax_nodes.MessageLiteral():
                return _sum_costs([self.cost(value) for _, value, _ in node.entries]).plus(OBJECT)
            case syntax_nodes.Comprehension():
                return self._bind_macro_cost(node) if node.accumulator != RESULT else self._comprehension_cost(node)
        raise AssertionError(node)

    def _select_cost(self, node: syntax_nodes.FieldSelection) -> CostRange:
        cost = self.cost(node.operand)
        kind = self._node_type(node.operand)
        if kind.name == "map" or _is_object(kind):
            cost = cost.plus(ONE)
        self._paths[id(node)] = (*self._schema_path(node.operand), node.field)
        return cost

    def _call_cost(self, node: Node, target: Node | None, arguments: Sequence[Node]) -> CostRange:
        costs, parts = [], []
        for argument in arguments:
            costs.append(self.cost(argument))
            parts.append(self._argument_estimate(argument))
        total, part = _NOTHING, None
        if target is not None:
            total = self.cost(target)
            part = self._argument_estimate(target)
        arguments_cost = _sum_costs(costs)
        call_cost: CostRange | None = None
        size: CostRange | None = None
        for meaning in self._checked.meanings[id(node)]:
            estimated = self._overload_cost(meaning, part, parts)
            cost = estimated.cost.plus(arguments_cost)
            call_cost = cost if call_cost is None else call_cost.union(cost)
            if estimated.size is not None:
                size = estimated.size if size is None else size.union(estimated.size)
            kind = meaning.parameters[0].name if meaning.parameters else ""
            entries = self._key_and_value_sizes(arguments[0]) if meaning.name in ("_[_]", "_+_") else None
            if meaning.name == "_[_]" and kind in ("list", "map"):
                size = entries.value if entries else None
                step = "@items" if kind == "list" else "@values"
                self._paths[id(node)] = (*self._schema_path(arguments[0]), step)
            elif entries and kind in _SUMS and (joined := entries.union(self._key_and_value_sizes(arguments[1]))):
                self._entries[id(node)] = joined
            if size is None:
                size = self._value_size(node)
        if size is not None:
            self._sizes[id(node)] = size
        assert call_cost
        return total.plus(call_cost)

    def _overload_cost(
        self, meaning: Signature, target: ArgumentEstimate | None, parts: Sequence[ArgumentEstimate]
    ) -> CallEstimate:
        """Returns the cost of one overload without its arguments."""
        if estimated := call_costs.estimate_call_cost(OverloadCall(meaning, target, parts, self._schema)):
            return estimated
        kinds = [kind.name for kind in meaning.parameters]
        sizes = [part.size or ANY for part in parts]
        match meaning.name:
            case "format" if target:
                return CallEstimate((target.size or ANY).scaled_by(TEXT))
            case "bytes" if kinds == ["string"]:
                return CallEstimate(sizes[0].scaled_by(TEXT), CostRange(sizes[0].least, sizes[0].most * 4 % 2**64))
            case "string" if kinds == ["bytes"]:
                return CallEstimate(sizes[0].scaled_by(TEXT), CostRange(sizes[0].least // 4, sizes[0].most))
            case "strings.quote":
                least, most = sizes[0].least + 2, sizes[0].most * 2 + 2
                return CallEstimate(sizes[0].scaled_by(TEXT), CostRange(least % 2**64, most % 2**64))
            case "startsWith" | "endsWith":
                return CallEstimate(sizes[0].scaled_by(TEXT))
            case "@in" if kinds[1] == "list":
                return CallEstimate(sizes[1].scaled_by(1))
            case "matches" if target:
                text = (target.size or ANY).plus(ONE).scaled_by(TEXT)
                return CallEstimate(text.times(sizes[0].scaled_by(call_costs.PATTERN)))
            case "contains" if target:
                return CallEstimate((target.size or ANY).scaled_by(TEXT).times(sizes[0].scaled_by(TEXT)))
            case "_+_" if kinds[0] in _SUMS:
                size = sizes[0].plus(sizes[1])
                return CallEstimate(ONE if kinds[0] == "list" else size.scaled_by(TEXT), size)
            case "_==_" | "_!=_":
                return _comparison_cost(sizes)
            case name if name in _ORDERS and kinds[0] in _TEXTS:
                return _comparison_cost(sizes)
        return CallEstimate(ONE)

    def _conditional_cost(self, node: syntax_nodes.Conditional) -> CostRange:
        condition, yes, no = (self.cost(each) for each in (node.condition, node.yes, node.no))
        self._sizes[id(node)] = self._size_range_or_unbounded(node.yes).union(self._size_range_or_unbounded(node.no))
        entries = self._key_and_value_sizes(node.yes)
        if entries and (joined := entries.union(self._key_and_value_sizes(node.no))):
            self._entries[id(node)] = joined
        return condition.plus(yes.union(no))

    def _list_literal_cost(self, node: syntax_nodes.ListLiteral) -> CostRange:
        items = [item for item, _ in node.items]
        cost = _sum_costs([self.cost(item) for item in items]).plus(LIST)
        self._entries[id(node)] = _KeyAndValueSizeRanges("list", ONE, self._combined_size_range(items))
        return cost

    def _map_literal_cost(self, node: syntax_nodes.MapLiteral) -> CostRange:
        cost = _NOTHING
        for key, value, _ in node.entries:
            cost = cost.plus(self.cost(key)).plus(self.cost(value))
        keys, values = [key for key, _, _ in node.entries], [value for _, value, _ in node.entries]
        self._entries[id(node)] = _KeyAndValueSizeRanges(
            "map", self._combined_size_range(keys), self._combined_size_range(values)
        )
        return cost.plus(MAP)

    def _combined_size_range(self, parts: Sequence[Node]) -> CostRange:
        widest = _NOTHING
        for index, node in enumerate(parts):
            size = self._size_range_or_unbounded(node)
            widest = widest.union(size) if index else size
        return widest

    def _comprehension_cost(self, node: syntax_nodes.Comprehension) -> CostRange:
        cost = self.cost(node.source).plus(self.cost(node.initial))
        self._push_variable(node.accumulator, self._variable_for_value(node.initial))
        for name, variable in zip(node.names, self._loop_variables(node), strict=True):
            self._push_variable(name, variable)
        each = self.cost(node.condition)
        each = self.cost(node.step).plus(each)
        for name in node.names:
            self._variables[name].pop()
        cost = cost.plus(self.cost(node.result))
        self._variables[node.accumulator].pop()
        count = self._size_range_or_unbounded(node.source)
        cost = cost.plus(count.times(each))
        if isinstance(node.initial, syntax_nodes.Literal):
            self._sizes[id(node)] = ONE
        elif isinstance(node.initial, syntax_nodes.ListLiteral | syntax_nodes.MapLiteral):
            self._sizes[id(node)] = count
            if entries := self._key_and_value_sizes(node.step):
                self._entries[id(node)] = entries
        return cost

    def _loop_variables(self, node: syntax_nodes.Comprehension) -> list[_MacroVariable]:
        """Returns the variables of a loop: an element, or key and value."""
        entries, path = self._key_and_value_sizes(node.source), self._schema_path(node.source)
        is_list = (entries.container if entries else self._node_type(node.source).name) == "list"
        key = _MacroVariable((*path, "@indices" if is_list else "@keys"), entries.key if entries else None)
        value = _MacroVariable((*path, "@items" if is_list else "@values"), entries.value if entries else None)
        if len(node.names) == 2:
            return [key, value]
        return [value] if is_list else [key]

    def _bind_macro_cost(self, node: syntax_nodes.Comprehension) -> CostRange:
        """Estimates `cel.bind`, which is a fold over an empty list."""
        cost = self.cost(node.source).plus(self.cost(node.initial))
        self._push_variable(node.accumulator, self._variable_for_value(node.initial))
        cost = cost.plus(self.cost(node.result))
        self._variables[node.accumulator].pop()
        self._copy_size_estimates(node, node.result)
        return cost

    def _variable_for_value(self, value: Node) -> _MacroVariable:
        return _MacroVariable(self._schema_path(value), self._value_size(value), self._key_and_value_sizes(value))

    def _push_variable(self, name: str, variable: _MacroVariable) -> None:
        self._variables.setdefault(name, []).append(variable)

    def _find_variable(self, name: str) -> _MacroVariable | None:
        return bindings[-1] if (bindings := self._variables.get(name)) else None

    def _argument_estimate(self, node: Node) -> ArgumentEstimate:
        path = self._schema_path(node)
        is_seen = bool(path) and path[0] != RESULT
        return ArgumentEstimate(self._node_type(node), self._value_size(node), node, path if is_seen else None)

    def _node_type(self, node: Node) -> CelType:
        return self._checked.types[id(node)]

    def _schema_path(self, node: Node) -> tuple[str, ...]:
        if isinstance(node, syntax_nodes.Identifier) and (variable := self._find_variable(node.name)):
            return variable.path
        return self._paths.get(id(node), ())

    def _size_range_or_unbounded(self, node: Node) -> CostRange:
        return self._value_size(node) or ANY

    def _value_size(self, node: Node) -> CostRange | None:
        """Returns the size of a value: from its literal, the schema, or its type."""
        if known_size := self._sizes.get(id(node)):
            return known_size
        match node:
            case syntax_nodes.Literal(value=str() | bytes() as value):
                return exact_range(len(value))
            case syntax_nodes.Literal():
                return ONE
            case syntax_nodes.ListLiteral(items=parts) | syntax_nodes.MapLiteral(entries=parts):
                return exact_range(len(parts))
        if (path := self._schema_path(node)) and (size := self._schema(path)):
            self._sizes[id(node)] = size
            return size
        if _is_scalar(self._node_type(node)):
            return ONE
        if isinstance(node, syntax_nodes.Identifier) and (variable := self._find_variable(node.name)):
            return variable.size
        return None

    def _key_and_value_sizes(self, node: Node) -> _KeyAndValueSizeRanges | None:
        if entries := self._entries.get(id(node)):
            return entries
        if isinstance(node, syntax_nodes.Identifier) and (variable := self._find_variable(node.name)):
            return variable.entries
        return None

    def _copy_size_estimates(self, node: Node, source: Node) -> None:
        if size := self._value_size(source):
            self._sizes[id(node)] = size
        if entries := self._key_and_value_sizes(source):
            self._entries[id(node)] = entries


def _sum_costs(costs: Sequence[CostRange]) -> CostRange:
    total = _NOTHING
    for cost in costs:
        total = total.plus(cost)
    return total


def _comparison_cost(sizes: Sequence[CostRange]) -> CallEstimate:
    """The cost of comparing two values, which ends with the shorter one."""
    most = min(size.most for size in sizes)
    return CallEstimate(CostRange(1 if most else 0, most).scaled_by(TEXT))


def _is_object(kind: CelType) -> bool:
    return kind.fields is not None or kind.name.startswith("kubernetes.")


def _is_scalar(kind: CelType) -> bool:
    if kind.name == "optional_type":
        return _is_scalar(kind.parameters[0])
    return kind.name in _SCALARS
