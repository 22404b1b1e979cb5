"""Type unification for the CEL type checker: whether types match, and which types the type variables stand for. Pure.

Called by `checker`. As cel-go's checker/types.go: of two matching types, a variable gets the more general one.
"""

from collections.abc import Sequence

from minik8s.control.apiserver.cel.declarations import OPAQUE
from minik8s.control.apiserver.cel.types import DYN, ERROR, CelType

_SCALARS = frozenset({"bool", "int", "uint", "double", "string", "bytes"})
_LOOSE = frozenset({DYN.name, ERROR.name})  # match all types


class TypeUnifier:
    """Decides whether types match, and records the types that the type variables of one expression stand for."""

    def __init__(self) -> None:
        self._bound: dict[str, CelType] = {}
        self._count = 0

    def new_type_variable(self) -> CelType:
        """Returns a new type variable."""
        self._count += 1
        return CelType(f"_var{self._count - 1}", is_variable=True)

    def unify(self, expected: CelType, actual: CelType) -> bool:
        """Whether two types match. If they do, type variables are bound accordingly."""
        return self.unify_all((expected,), (actual,))

    def unify_all(self, expected: Sequence[CelType], actual: Sequence[CelType]) -> bool:
        """Whether several types match. If not all do, no type variables are bound."""
        if len(expected) != len(actual):
            return False
        before = dict(self._bound)
        if all(self._unify_types(parameter, argument) for parameter, argument in zip(expected, actual, strict=True)):
            return True
        self._bound = before
        return False

    def resolve_type(self, kind: CelType, *, is_final: bool = False) -> CelType:
        """Replaces type variables by their types. `is_final`: unbound ones become `dyn`."""
        if kind.is_variable:
            bound = self._bound.get(kind.name)
            return self.resolve_type(bound, is_final=is_final) if bound else DYN if is_final else kind
        if not kind.parameters:
            return kind
        inner = tuple([self.resolve_type(each, is_final=is_final) for each in kind.parameters])
        return kind if inner == kind.parameters else CelType(kind.name, inner)

    def more_general(self, left: CelType, right: CelType) -> CelType:
        """Returns the more general of two matching types."""
        return left if _is_more_general(left, right) else right

    def _unify_types(self, left: CelType, right: CelType) -> bool:
        if right.is_variable:
            is_valid, is_bound = self._bind_type_variable(left, right)
            if is_valid or is_bound:
                return is_valid
        if left.is_variable:
            return self._bind_type_variable(right, left)[0]
        if left.name in _LOOSE or right.name in _LOOSE:
            return True
        if "null_type" in (left.name, right.name):
            return _may_be_null(right if left.name == "null_type" else left)
        if left.name != right.name or len(left.parameters) != len(right.parameters):
            return False
        if left.name == "type":
            return True
        return all(map(self._unify_types, left.parameters, right.parameters))

    def _bind_type_variable(self, kind: CelType, variable: CelType) -> tuple[bool, bool]:
        """Returns (whether the variable `variable` can stand for a type, whether it is bound already)."""
        if kind == variable:
            return True, True
        if bound := self._bound.get(variable.name):
            if kind == bound:
                return True, True
            if not self._unify_types(kind, bound):
                return False, True
            general = self.more_general(kind, bound)
            if not self._contains_variable(variable, general):
                self._bound[variable.name] = general
            return True, True
        if self._contains_variable(variable, kind):
            return False, False
        self._bound[variable.name] = kind
        return True, False

    def _contains_variable(self, variable: CelType, kind: CelType) -> bool:
        """Whether a type contains a variable, which then cannot stand for it."""
        if kind == variable:
            return True
        if kind.is_variable:
            bound = self._bound.get(kind.name)
            return bound is not None and self._contains_variable(variable, bound)
        return any(self._contains_variable(variable, each) for each in kind.parameters)


def _may_be_null(kind: CelType) -> bool:
    """Whether null matches a type. As in cel-go's first checker: objects, times and library types."""
    return kind.name == "null_type" or kind.name in OPAQUE or not (kind.name in _SCALARS or kind.parameters)


def _is_more_general(left: CelType, right: CelType) -> bool:
    """Whether a type equals another one, or is more general."""
    if left.is_variable or left.name == DYN.name:
        return True
    if right.is_variable or right.name == DYN.name or left.name != right.name:
        return False
    if left.name == "type":
        return True
    pairs = zip(left.parameters, right.parameters, strict=False)
    return len(left.parameters) == len(right.parameters) and all(_is_more_general(*pair) for pair in pairs)
