"""The CEL type checker: finds type errors in an expression, and the type of each of its parts. Pure.

Called by `program` for new expressions, and before `estimates`. As cel-go's checker/checker.go with the options of
Kubernetes: lists and maps have values of one type, and all errors are reported, in the order of the text.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from minik8s.control.apiserver.cel import literals, nodes
from minik8s.control.apiserver.cel.declarations import Signature, functions
from minik8s.control.apiserver.cel.errors import CelError, located
from minik8s.control.apiserver.cel.escaping import KEYWORDS
from minik8s.control.apiserver.cel.expansion import expand
from minik8s.control.apiserver.cel.nodes import Node, qualified
from minik8s.control.apiserver.cel.syntax import parse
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
from minik8s.control.apiserver.cel.unification import Unifier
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
    def result(self) -> CelType:
        """The type of the expression's value."""
        return self.types[id(self.root)]


def check(
    source: str, declarations: Mapping[str, CelType], *, mutates: bool = False, binds: bool = False
) -> CheckedExpression:
    """Type-checks an expression. Raises CelError with all errors.

    `mutates`: the expression may create objects and JSON patches, as in mutating admission policies.
    `binds`: it may use the macro `cel.bind`, as selectors of devices.
    """
    try:
        checker = _Checker(expand(source, parse(source, is_new=True), binds=binds), declarations, mutates=mutates)
        checker.run()
    except RecursionError:
        raise located(source, 0, "expression recursion limit exceeded") from None
    if checker.errors:
        errors = sorted(checker.errors, key=lambda error: _place(source, error[0]))
        shown = [located(source, position, message).message for position, message in errors[:_ERRORS_MAX]]
        if len(errors) > _ERRORS_MAX:
            shown.append(f"{len(errors) - _ERRORS_MAX} more errors were truncated")
        raise CelError("\n".join(shown), errors[0][0])
    return checker.checked


def _place(source: str, position: int) -> int:
    return max(0, min(position, len(source)))


class _Checker:
    """The type checker for one expression."""

    def __init__(self, root: Node, declarations: Mapping[str, CelType], *, mutates: bool) -> None:
        self.checked = CheckedExpression(root)
        self.errors: list[tuple[int, str]] = []
        self._types = self.checked.types
        self._declared = declarations
        self._local: dict[str, CelType] = {}  # the variables of macros
        self._unifier = Unifier()
        self._functions = functions(mutates=mutates)
        self._mutates = mutates
        self._has_literals = False  # whether `literals` has something to check

    def run(self) -> None:
        """Sets `checked` and `errors`."""
        self._type(self.checked.root)
        for key, kind in self._types.items():
            self._types[key] = self._unifier.resolved(kind, is_final=True)
        if self._has_literals and not self.errors:
            self.errors += [(node.position, why) for node, why in literals.faults(self.checked.root, self._types)]

    def _type(self, node: Node) -> CelType:
        kind = self._types[id(node)] = self._find(node)
        return kind

    def _find(self, node: Node) -> CelType:
        match node:
            case nodes.Literal(value=value):
                return _LITERALS[type(value)]
            case nodes.Name(name=name):
                return self._named(name) or self._undeclared(node, name)
            case nodes.Select():
                return self._select(node)
            case nodes.Presence():
                self._field(node, node.operand, node.field)
                return BOOL
            case nodes.Index():
                call = "_[?_]" if node.is_optional else "_[_]"
                return self._call(node, call, None, (node.operand, node.index))
            case nodes.Invoke():
                return self._invoke(node)
            case nodes.Logic():
                return self._logic(node)
            case nodes.Choice():
                return self._call(node, "_?_:_", None, (node.condition, node.yes, node.no))
            case nodes.MakeList():
                return self._list(node)
            case nodes.MakeMap():
                return self._map(node)
            case nodes.MakeMessage():
                return self._message(node)
            case nodes.Fold():
                return self._fold(node)
        raise AssertionError(node)

    def _fault(self, node: Node, message: str) -> CelType:
        self.errors.append((node.position, message))
        return ERROR

    def _undeclared(self, node: Node, name: str) -> CelType:
        return self._fault(node, f"undeclared reference to '{name}' (in container '')")

    def _named(self, name: str) -> CelType | None:
        if name in self._local:
            return self._local[name]
        if name in self._declared:
            self.checked.names.add(name)
            return self._declared[name]
        return TYPE_NAMES.get(name)

    def _select(self, node: nodes.Select) -> CelType:
        if node.is_optional:
            return optional_of(self._field(node, node.operand, node.field, keeps_optional=False))
        if (name := qualified(node)) and (kind := self._named(name)):
            return kind
        return self._unifier.resolved(self._field(node, node.operand, node.field))

    def _field(self, node: Node, operand: Node, name: str, *, keeps_optional: bool = True) -> CelType:
        operand_type = self._unifier.resolved(self._type(operand))
        is_optional = operand_type.name == "optional_type"
        kind = operand_type.parameters[0] if is_optional else operand_type
        if kind.name == "map":
            field_type = kind.parameters[1]
        elif kind.fields is not None:
            field_type = (
                kind.fields.get(name) or (kind.fields.get(f"__{name}__") if name in KEYWORDS else None) or ERROR
            )
            if field_type is ERROR:
                self._fault(node, f"undefined field '{name}'")
        else:
            field_type = DYN
            if kind.is_variable:
                self._unifier.fits(DYN, kind)
            elif kind not in (DYN, ERROR):
                self._fault(node, f"type '{kind}' does not support field selection")
        return optional_of(field_type) if is_optional and keeps_optional else field_type

    def _invoke(self, node: nodes.Invoke) -> CelType:
        if node.target is None:
            return self._call(node, node.function, None, node.arguments)
        for argument in node.arguments:
            self._type(argument)
        space = qualified(node.target)
        if space and f"{space}.{node.function}" in self._functions:
            return self._meant(node, f"{space}.{node.function}", None, node.arguments)
        self._type(node.target)
        return self._meant(node, node.function, node.target, node.arguments)

    def _call(self, node: Node, name: str, target: Node | None, arguments: Sequence[Node]) -> CelType:
        for argument in arguments:
            self._type(argument)
        return self._meant(node, name, target, arguments)

    def _meant(self, node: Node, name: str, target: Node | None, arguments: Sequence[Node]) -> CelType:
        """Returns the result type of a call, from all overloads that match."""
        if name not in self._functions:
            return self._undeclared(node, name)
        self._has_literals |= name in literals.FUNCTIONS
        argument_types = [self._types[id(each)] for each in ((target, *arguments) if target else arguments)]
        fitting, result = [], None
        for meaning in self._functions[name]:
            if meaning.is_method != (target is not None) or len(meaning.parameters) != len(argument_types):
                continue
            parameters, returned = self._instance(meaning)
            if not self._unifier.all_fit(argument_types, parameters):
                continue
            fitting.append(meaning)
            returned = self._unifier.resolved(returned)
            result = returned if result is None or result == returned else DYN
        if result is None:
            shown = [str(self._unifier.resolved(each, is_final=True)) for each in argument_types]
            signature = f"{shown[0]}.({', '.join(shown[1:])})" if target else f"({', '.join(shown)})"
            return self._fault(node, f"found no matching overload for '{name}' applied to '{signature}'")
        self.checked.meanings[id(node)] = tuple(fitting)
        return result

    def _instance(self, meaning: Signature) -> tuple[tuple[CelType, ...], CelType]:
        """Returns the types of an overload, with new type variables."""
        fresh: dict[str, CelType] = {}

        def renewed(kind: CelType) -> CelType:
            if kind.is_variable:
                return fresh.get(kind.name) or fresh.setdefault(kind.name, self._unifier.fresh())
            if not kind.parameters:
                return kind
            return CelType(kind.name, tuple(map(renewed, kind.parameters)))

        return tuple(map(renewed, meaning.parameters)), renewed(meaning.result)

    def _logic(self, node: nodes.Logic) -> CelType:
        for operand in node.operands:
            self._type(operand)
        is_right = [self._expect(operand, BOOL) for operand in node.operands]
        return BOOL if all(is_right) else ERROR

    def _expect(self, node: Node, expected: CelType) -> bool:
        kind = self._types[id(node)]
        if self._unifier.fits(expected, kind):
            return True
        self._fault(node, f"expected type '{expected}' but found '{kind}'")
        return False

    def _list(self, node: nodes.MakeList) -> CelType:
        self._has_literals = True
        common = None
        for item, is_optional in node.items:
            common = self._joined(common, self._element(item, is_optional=is_optional))
        return list_of(common or self._unifier.fresh())

    def _map(self, node: nodes.MakeMap) -> CelType:
        self._has_literals = True
        common_key = common = None
        for key, value, is_optional in node.entries:
            common_key = self._joined(common_key, self._type(key))
            common = self._joined(common, self._element(value, is_optional=is_optional))
        if common_key is None or common is None:
            return CelType("map", (self._unifier.fresh(), self._unifier.fresh()))
        return CelType("map", (common_key, common))

    def _element(self, node: Node, *, is_optional: bool) -> CelType:
        """Returns the type of an element in a list, map or object."""
        kind = self._type(node)
        if not is_optional or kind == DYN:
            return kind
        if kind.name == "optional_type":
            return kind.parameters[0]
        self._fault(node, f"expected type '{optional_of(kind)}' but found '{kind}'")
        return kind

    def _joined(self, before: CelType | None, kind: CelType) -> CelType:
        """Returns the common type of two elements. If there is none, `literals` reports an error."""
        if before is None:
            return kind
        return self._unifier.more_general(before, kind) if self._unifier.fits(before, kind) else DYN

    def _message(self, node: nodes.MakeMessage) -> CelType:
        is_patch = node.type_name == "JSONPatch"
        if not self._mutates or not (is_patch or node.type_name.partition(".")[0] == "Object"):
            return self._undeclared(node, node.type_name)
        for name, value, is_optional in node.entries:
            kind = self._element(value, is_optional=is_optional)
            expected = _PATCH.get(name, DYN) if is_patch else DYN
            if not self._unifier.fits(expected, kind):
                shown = f"expected type of field '{name}' is '{expected}' but provided type is '{kind}'"
                self._fault(value, shown)
        return CelType(node.type_name)

    def _fold(self, node: nodes.Fold) -> CelType:
        source = self._unifier.resolved(self._type(node.source))
        initial = self._type(node.initial)
        outside = self._local
        self._local = outside | {node.accumulator: initial}
        variables = self._elements(node, source)
        inside, self._local = self._local, self._local | dict(zip(node.names, variables, strict=True))
        self._type(node.condition)
        self._expect(node.condition, BOOL)
        self._type(node.step)
        self._expect(node.step, initial)
        self._local = inside
        result = self._type(node.result)
        self._local = outside
        return self._unifier.resolved(result)

    def _elements(self, node: nodes.Fold, source: CelType) -> list[CelType]:
        """Returns the types of a fold's variables."""
        count = len(node.names)
        if source.name == "list":
            return [INT, *source.parameters][-count:]
        if source.name == "map":
            return [*source.parameters][:count]
        if source.is_variable or source in (DYN, ERROR):
            self._unifier.fits(DYN, source)
            return [DYN] * count
        why = "cannot be range of a comprehension (must be list, map, or dynamic)"
        return [self._fault(node.source, f"expression of type '{source}' {why}")] * count
