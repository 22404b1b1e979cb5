"""The CEL type checker: finds type errors in an expression, and the type of each of its parts. Pure.

Called by `program` for new expressions, and before `cost_estimation`. As cel-go's checker/checker.go with the options
of Kubernetes: lists and maps have values of one type, and all errors are reported, in the order of the text.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from minik8s.control.apiserver.cel import literal_validation, syntax_nodes
from minik8s.control.apiserver.cel.declarations import Signature, function_signatures
from minik8s.control.apiserver.cel.errors import CelError, error_at_position
from minik8s.control.apiserver.cel.escaping import KEYWORDS
from minik8s.control.apiserver.cel.macro_expansion import expand_macros
from minik8s.control.apiserver.cel.parser import parse
from minik8s.control.apiserver.cel.syntax_nodes import Node, qualified_name
from minik8s.control.apiserver.cel.types import (
    BOOL,
    BYTES,
    DOUBLE,
    DYN,
    ERROR,
    INT,
    NULL,
    STRING,
    TYPE_NAMES,
    UINT,
    CelType,
    list_of,
    optional_of,
)
from minik8s.control.apiserver.cel.unification import TypeUnifier
from minik8s.control.apiserver.cel.values import UInt

_LITERALS = {bool: BOOL, int: INT, UInt: UINT, float: DOUBLE, str: STRING, bytes: BYTES, type(None): NULL}
_ERRORS_MAX = 100
_PATCH = {"op": STRING, "path": STRING, "from": STRING, "value": DYN}


@dataclass(slots=True)
class CheckedExpression:
    """A type-checked expression with expanded macros: the types and function overloads of its nodes, by node ID."""

    root: Node
    types: dict[int, CelType] = field(default_factory=dict)
    meanings: dict[int, tuple[Signature, ...]] = field(default_factory=dict)
    names: set[str] = field(default_factory=set)  # of the declared variables that it uses

    @property
    def result_type(self) -> CelType:
        """The type of the expression's value."""
        return self.types[id(self.root)]


def check_expression(
    source: str, declarations: Mapping[str, CelType], *, mutates: bool = False, binds: bool = False
) -> CheckedExpression:
    """Type-checks an expression. Raises CelError with all errors.

    `mutates`: the expression may create objects and JSON patches, as in mutating admission policies.
    `binds`: it may use the macro `cel.bind`, as selectors of devices.
    """
    try:
        checker = _TypeChecker(
            expand_macros(source, parse(source, is_new=True), binds=binds), declarations, mutates=mutates
        )
        checker.run()
    except RecursionError:
        raise error_at_position(source, 0, "expression recursion limit exceeded") from None
    if checker.errors:
        errors = sorted(checker.errors, key=lambda error: _clamp_position(source, error[0]))
        shown = [error_at_position(source, position, message).message for position, message in errors[:_ERRORS_MAX]]
        if len(errors) > _ERRORS_MAX:
            shown.append(f"{len(errors) - _ERRORS_MAX} more errors were truncated")
        raise CelError("\n".join(shown), errors[0][0])
    return checker.checked


def _clamp_position(source: str, position: int) -> int:
    return max(0, min(position, len(source)))


class _TypeChecker:
    """The type checker for one expression."""

    def __init__(self, root: Node, declarations: Mapping[str, CelType], *, mutates: bool) -> None:
        self.checked = CheckedExpression(root)
        self.errors: list[tuple[int, str]] = []
        self._types = self.checked.types
        self._declared = declarations
        self._local: dict[str, CelType] = {}  # the variables of macros
        self._unifier = TypeUnifier()
        self._functions = function_signatures(mutates=mutates)
        self._mutates = mutates
        self._has_literals = False  # whether `literal_validation` has something to check

    def run(self) -> None:
        """Sets `checked` and `errors`."""
        self._check_node(self.checked.root)
        for key, kind in self._types.items():
            self._types[key] = self._unifier.resolve_type(kind, is_final=True)
        if self._has_literals and not self.errors:
            self.errors += [
                (node.position, why) for node, why in literal_validation.literal_errors(self.checked.root, self._types)
            ]

    def _check_node(self, node: Node) -> CelType:
        kind = self._types[id(node)] = self._infer_node_type(node)
        return kind

    def _infer_node_type(self, node: Node) -> CelType:
        match node:
            case syntax_nodes.Literal(value=value):
                return _LITERALS[type(value)]
            case syntax_nodes.Identifier(name=name):
                return self._lookup_identifier_type(name) or self._report_undeclared(node, name)
            case syntax_nodes.FieldSelection():
                return self._check_select(node)
            case syntax_nodes.PresenceTest():
                self._check_field_access(node, node.operand, node.field)
                return BOOL
            case syntax_nodes.IndexAccess():
                call = "_[?_]" if node.is_optional else "_[_]"
                return self._check_call(node, call, None, (node.operand, node.index))
            case syntax_nodes.FunctionCall():
                return self._check_invocation(node)
            case syntax_nodes.LogicalOperation():
                return self._check_logical_operator(node)
            case syntax_nodes.Conditional():
                return self._check_call(node, "_?_:_", None, (node.condition, node.yes, node.no))
            case syntax_nodes.ListLiteral():
                return self._check_list_literal(node)
            case syntax_nodes.MapLiteral():
                return self._check_map_literal(node)
            case syntax_nodes.MessageLiteral():
                return self._check_message_literal(node)
            case syntax_nodes.Comprehension():
                return self._check_comprehension(node)
        raise AssertionError(node)

    def _report_error(self, node: Node, message: str) -> CelType:
        self.errors.append((node.position, message))
        return ERROR

    def _report_undeclared(self, node: Node, name: str) -> CelType:
        return self._report_error(node, f"undeclared reference to '{name}' (in container '')")

    def _lookup_identifier_type(self, name: str) -> CelType | None:
        if name in self._local:
            return self._local[name]
        if name in self._declared:
            self.checked.names.add(name)
            return self._declared[name]
        return TYPE_NAMES.get(name)

    def _check_select(self, node: syntax_nodes.FieldSelection) -> CelType:
        if node.is_optional:
            return optional_of(self._check_field_access(node, node.operand, node.field, keeps_optional=False))
        if (name := qualified_name(node)) and (kind := self._lookup_identifier_type(name)):
            return kind
        return self._unifier.resolve_type(self._check_field_access(node, node.operand, node.field))

    def _check_field_access(self, node: Node, operand: Node, name: str, *, keeps_optional: bool = True) -> CelType:
        operand_type = self._unifier.resolve_type(self._check_node(operand))
        is_optional = operand_type.name == "optional_type"
        kind = operand_type.parameters[0] if is_optional else operand_type
        if kind.name == "map":
            field_type = kind.parameters[1]
        elif kind.fields is not None:
            field_type = (
                kind.fields.get(name) or (kind.fields.get(f"__{name}__") if name in KEYWORDS else None) or ERROR
            )
            if field_type is ERROR:
                self._report_error(node, f"undefined field '{name}'")
        else:
            field_type = DYN
            if kind.is_variable:
                self._unifier.unify(DYN, kind)
            elif kind not in (DYN, ERROR):
                self._report_error(node, f"type '{kind}' does not support field selection")
        return optional_of(field_type) if is_optional and keeps_optional else field_type

    def _check_invocation(self, node: syntax_nodes.FunctionCall) -> CelType:
        if node.target is None:
            return self._check_call(node, node.function, None, node.arguments)
        for argument in node.arguments:
            self._check_node(argument)
        space = qualified_name(node.target)
        if space and f"{space}.{node.function}" in self._functions:
            return self._resolve_overloads(node, f"{space}.{node.function}", None, node.arguments)
        self._check_node(node.target)
        return self._resolve_overloads(node, node.function, node.target, node.arguments)

    def _check_call(self, node: Node, name: str, target: Node | None, arguments: Sequence[Node]) -> CelType:
        for argument in arguments:
            self._check_node(argument)
        return self._resolve_overloads(node, name, target, arguments)

    def _resolve_overloads(self, node: Node, name: str, target: Node | None, arguments: Sequence[Node]) -> CelType:
        """Returns the result type of a call, from all overloads that match."""
        if name not in self._functions:
            return self._report_undeclared(node, name)
        self._has_literals |= name in literal_validation.FUNCTIONS
        argument_types = [self._types[id(each)] for each in ((target, *arguments) if target else arguments)]
        fitting, result = [], None
        for meaning in self._functions[name]:
            if meaning.is_method != (target is not None) or len(meaning.parameters) != len(argument_types):
                continue
            parameters, returned = self._instantiate_overload(meaning)
            if not self._unifier.unify_all(argument_types, parameters):
                continue
            fitting.append(meaning)
            returned = self._unifier.resolve_type(returned)
            result = returned if result is None or result == returned else DYN
        if result is None:
            shown = [str(self._unifier.resolve_type(each, is_final=True)) for each in argument_types]
            signature = f"{shown[0]}.({', '.join(shown[1:])})" if target else f"({', '.join(shown)})"
            return self._report_error(node, f"found no matching overload for '{name}' applied to '{signature}'")
        self.checked.meanings[id(node)] = tuple(fitting)
        return result

    def _instantiate_overload(self, meaning: Signature) -> tuple[tuple[CelType, ...], CelType]:
        """Returns the types of an overload, with new type variables."""
        fresh: dict[str, CelType] = {}

        def renewed(kind: CelType) -> CelType:
            if kind.is_variable:
                return fresh.get(kind.name) or fresh.setdefault(kind.name, self._unifier.new_type_variable())
            if not kind.parameters:
                return kind
            return CelType(kind.name, tuple(map(renewed, kind.parameters)))

        return tuple(map(renewed, meaning.parameters)), renewed(meaning.result)

    def _check_logical_operator(self, node: syntax_nodes.LogicalOperation) -> CelType:
        for operand in node.operands:
            self._check_node(operand)
        is_right = [self._expect_type(operand, BOOL) for operand in node.operands]
        return BOOL if all(is_right) else ERROR

    def _expect_type(self, node: Node, expected: CelType) -> bool:
        kind = self._types[id(node)]
        if self._unifier.unify(expected, kind):
            return True
        self._report_error(node, f"expected type '{expected}' but found '{kind}'")
        return False

    def _check_list_literal(self, node: syntax_nodes.ListLiteral) -> CelType:
        self._has_literals = True
        common = None
        for item, is_optional in node.items:
            common = self._join_types(common, self._check_element(item, is_optional=is_optional))
        return list_of(common or self._unifier.new_type_variable())

    def _check_map_literal(self, node: syntax_nodes.MapLiteral) -> CelType:
        self._has_literals = True
        common_key = common = None
        for key, value, is_optional in node.entries:
            common_key = self._join_types(common_key, self._check_node(key))
            common = self._join_types(common, self._check_element(value, is_optional=is_optional))
        if common_key is None or common is None:
            return CelType("map", (self._unifier.new_type_variable(), self._unifier.new_type_variable()))
        return CelType("map", (common_key, common))

    def _check_element(self, node: Node, *, is_optional: bool) -> CelType:
        """Returns the type of an element in a list, map or object."""
        kind = self._check_node(node)
        if not is_optional or kind == DYN:
            return kind
        if kind.name == "optional_type":
            return kind.parameters[0]
        self._report_error(node, f"expected type '{optional_of(kind)}' but found '{kind}'")
        return kind

    def _join_types(self, before: CelType | None, kind: CelType) -> CelType:
        """Returns the common type of two elements. If there is none, `literal_validation` reports an error."""
        if before is None:
            return kind
        return self._unifier.more_general(before, kind) if self._unifier.unify(before, kind) else DYN

    def _check_message_literal(self, node: syntax_nodes.MessageLiteral) -> CelType:
        is_patch = node.type_name == "JSONPatch"
        if not self._mutates or not (is_patch or node.type_name.partition(".")[0] == "Object"):
            return self._report_undeclared(node, node.type_name)
        for name, value, is_optional in node.entries:
            kind = self._check_element(value, is_optional=is_optional)
            expected = _PATCH.get(name, DYN) if is_patch else DYN
            if not self._unifier.unify(expected, kind):
                shown = f"expected type of field '{name}' is '{expected}' but provided type is '{kind}'"
                self._report_error(value, shown)
        return CelType(node.type_name)

    def _check_comprehension(self, node: syntax_nodes.Comprehension) -> CelType:
        source = self._unifier.resolve_type(self._check_node(node.source))
        initial = self._check_node(node.initial)
        outside = self._local
        self._local = outside | {node.accumulator: initial}
        variables = self._iteration_variable_types(node, source)
        inside, self._local = self._local, self._local | dict(zip(node.names, variables, strict=True))
        self._check_node(node.condition)
        self._expect_type(node.condition, BOOL)
        self._check_node(node.step)
        self._expect_type(node.step, initial)
        self._local = inside
        result = self._check_node(node.result)
        self._local = outside
        return self._unifier.resolve_type(result)

    def _iteration_variable_types(self, node: syntax_nodes.Comprehension, source: CelType) -> list[CelType]:
        """Returns the types of a fold's variables."""
        count = len(node.names)
        if source.name == "list":
            return [INT, *source.parameters][-count:]
        if source.name == "map":
            return [*source.parameters][:count]
        if source.is_variable or source in (DYN, ERROR):
            self._unifier.unify(DYN, source)
            return [DYN] * count
        why = "cannot be range of a comprehension (must be list, map, or dynamic)"
        return [self._report_error(node.source, f"expression of type '{source}' {why}")] * count
