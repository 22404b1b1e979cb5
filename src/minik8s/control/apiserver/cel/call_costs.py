"""Estimates the cost of CEL function calls and the size of their results, from the sizes of their arguments. Pure.

Used by `cost_estimation`. The numbers are those of Kubernetes (k8s.io/apiserver/pkg/cel/library/cost.go) and cel-go
(checker/cost.go, ext/lists.go, ext/sets.go). They must be equal, because they decide which CustomResourceDefinitions
are accepted.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from minik8s.control.apiserver.cel.cost_ranges import ANY, ONE, UNBOUNDED, CostRange, exact_range
from minik8s.control.apiserver.cel.declarations import Signature
from minik8s.control.apiserver.cel.syntax_nodes import Literal, Node
from minik8s.control.apiserver.cel.types import CelType

TEXT = 0.1  # cost per character of a string
PATTERN = 0.25  # cost per character of a regular expression
LIST, MAP, OBJECT = exact_range(10), exact_range(30), exact_range(40)  # cost of creating one
_REQUIREMENT = float(10 + 40)  # cost per requirement of a selector
_FORMAT_PATTERN_CHARS, _FORMAT_CHARS = 128, 64
_ADDRESS = CostRange(4, 16)  # bytes
_QUESTION = exact_range(350_000)  # cost of an authorization check


class ArgumentEstimate(msgspec.Struct, frozen=True):
    """An argument of a CEL function call: its type, size and place in the schema, as far as they are known."""

    type: CelType
    size: CostRange | None
    node: Node | None = None
    path: Sequence[str] | None = None  # path in the schema: a variable, then fields, `@items`, `@values`


class CallEstimate(NamedTuple):
    """The estimated cost of a call without its arguments, and the size of its result."""

    cost: CostRange
    size: CostRange | None = None  # of the result


class OverloadCall(msgspec.Struct, frozen=True):
    """A call of one overload of a function, with its arguments."""

    meaning: Signature
    target: ArgumentEstimate | None
    arguments: Sequence[ArgumentEstimate]
    sizes: Callable[[Sequence[str]], CostRange | None]  # returns the size of a path in the schema

    def argument_size(self, part: ArgumentEstimate) -> CostRange:
        """Returns the size of an argument. If it is unknown, any size."""
        if part.size is not None:
            return part.size
        return (self.sizes(part.path) if part.path else None) or ANY

    def list_element_estimate(self, part: ArgumentEstimate) -> ArgumentEstimate | None:
        """Returns the elements of a list argument."""
        if not part.type.parameters:
            return None
        path = None if part.path is None else (*part.path, "@items")
        return ArgumentEstimate(part.type.parameters[0], None, path=path)


def estimate_call_cost(call: OverloadCall) -> CallEstimate | None:
    """Returns the estimate for a function of Kubernetes' libraries or cel-go's extensions, or None for others."""
    make = _CALLS.get(call.meaning.name)
    return make(call) if make else None


def _constant_unit_cost(call: OverloadCall) -> CallEstimate:
    return CallEstimate(ONE)


def _string_scan_estimator(times: float = 1) -> Callable[[OverloadCall], CallEstimate | None]:
    """Functions that read a string."""
    return lambda call: CallEstimate(call.argument_size(call.arguments[0]).scaled_by(times * TEXT))


def _string_conversion_cost(call: OverloadCall) -> CallEstimate | None:
    size = call.argument_size(call.arguments[0])
    return CallEstimate(size.scaled_by(TEXT), size)


def _substring_cost(call: OverloadCall) -> CallEstimate | None:
    """Methods that return a part of a string."""
    if call.target is None:
        return None
    size = call.argument_size(call.target)
    return CallEstimate(size.scaled_by(TEXT), size)


def _selector_cost(call: OverloadCall) -> CallEstimate:
    size = call.argument_size(call.arguments[0])
    # The shortest requirement has two characters.
    return CallEstimate(LIST.plus(size.scaled_by(TEXT)).plus(size.scaled_by(0.5).scaled_by(_REQUIREMENT)))


def _traversal_cost(call: OverloadCall) -> CallEstimate | None:
    """Methods that read all elements of a list, or a string."""
    if call.target is None:
        return None
    size, element = call.argument_size(call.target), call.list_element_estimate(call.target)
    if element is None:
        return CallEstimate(size.scaled_by(TEXT))
    each = ONE
    if element.type.name in ("string", "bytes"):
        each = each.plus(call.argument_size(element).scaled_by(TEXT))
    return CallEstimate(size.times(each))


def _replace_cost(call: OverloadCall) -> CallEstimate | None:
    if call.target is None:
        return None
    size, old, new = (call.argument_size(each) for each in (call.target, *call.arguments[:2]))
    most_kept, least_kept = size.most, size.least
    if old.least == 0:  # An empty string matches between all characters.
        most = min(size.most + 1, UNBOUNDED)
    elif new.most <= old.least:
        most = 0
    else:
        most, most_kept = _divide_rounding_up(size.most, old.least), 0
    if old.most == 0:
        least = min(size.least + 1, UNBOUNDED)
    elif old.most <= new.least:
        least = 0
    else:
        least, least_kept = _divide_rounding_up(size.least, old.most), 0
    size_range = CostRange(least, most).times(new).plus(CostRange(least_kept, most_kept))
    return CallEstimate(size.scaled_by(2 * TEXT), size_range)


def _divide_rounding_up(size: int, part: int) -> int:
    return min(math.ceil(size / part), UNBOUNDED)


def _split_cost(call: OverloadCall) -> CallEstimate | None:
    if call.target is None:
        return None
    size = call.argument_size(call.target)
    most = _int_literal_or_default(call.arguments[1], size.most) if len(call.arguments) > 1 else size.most
    return CallEstimate(size.scaled_by(2 * TEXT), CostRange(0, most))


def _int_literal_or_default(part: ArgumentEstimate, otherwise: int) -> int:
    """Returns a number that is a literal in the expression."""
    if isinstance(part.node, Literal) and type(part.node.value) is int:
        return part.node.value % 2**64
    return otherwise


def _join_cost(call: OverloadCall) -> CallEstimate | None:
    if call.target is None:
        return None
    count, element, total = call.argument_size(call.target), call.list_element_estimate(call.target), CostRange(0, 0)
    if element is not None:
        total = count.times(call.argument_size(element))
    if call.arguments:
        between = CostRange(max(count.least - 1, 0), max(count.most - 1, 0))
        total = total.plus(call.argument_size(call.arguments[0]).times(between))
    return CallEstimate(total.scaled_by(TEXT), total)


def _regex_find_cost(call: OverloadCall) -> CallEstimate | None:
    if call.target is None:
        return None
    size = call.argument_size(call.target)
    pattern = call.argument_size(call.arguments[0]).scaled_by(PATTERN)
    return CallEstimate(size.plus(ONE).scaled_by(TEXT).times(pattern), CostRange(0, size.most))


def _ip_parse_cost(call: OverloadCall) -> CallEstimate | None:
    """`ip(text)`, or the address of a network, which needs no parsing."""
    return _constant_unit_cost(call) if call.target is not None else _string_scan_estimator()(call)


def _contains_address_cost(call: OverloadCall) -> CallEstimate:
    cost = _ADDRESS.plus(_ADDRESS).scaled_by(TEXT)
    if call.meaning.name == "containsCIDR":
        cost = cost.plus(_ADDRESS.scaled_by(TEXT)).plus(ONE)
    if call.meaning.parameters[1].name == "string":
        cost = cost.plus(call.argument_size(call.arguments[0]).scaled_by(TEXT))
    return CallEstimate(cost)


def _format_cost(call: OverloadCall) -> CallEstimate:
    return CallEstimate(
        call.argument_size(call.arguments[0]).scaled_by(TEXT).scaled_by(_FORMAT_PATTERN_CHARS * PATTERN)
    )


_BY_VALUE = frozenset({"net.IP", "net.CIDR", "kubernetes.Quantity", "kubernetes.Semver"})


def _equality_cost(call: OverloadCall) -> CallEstimate | None:
    """The comparison of library types. `cost_estimation` handles all others."""
    left, right = call.arguments
    if left.type != right.type:
        return None
    name = left.type.name
    if name in _BY_VALUE or name.startswith("kubernetes.authorization."):
        return CallEstimate(ONE)
    if name == "kubernetes.NamedFormat":
        return CallEstimate(CostRange(1, _FORMAT_CHARS).scaled_by(TEXT))
    if name == "kubernetes.URL":
        return CallEstimate(CostRange(1, right.size.most if right.size else 1).scaled_by(TEXT))
    return None


def _set_operation_estimator(factor: float) -> Callable[[OverloadCall], CallEstimate]:
    return lambda call: CallEstimate(
        call.argument_size(call.arguments[0]).times(call.argument_size(call.arguments[1])).scaled_by(factor).plus(ONE)
    )


def _list_creation_cost(factor: float, size: CostRange) -> CallEstimate:
    """A call that creates a list."""
    return CallEstimate(size.scaled_by(factor).plus(ONE).plus(LIST), size)


def _slice_cost(call: OverloadCall) -> CallEstimate:
    assert call.target
    start, end = call.arguments
    count = (_non_negative_literal(end, call.argument_size(call.target).most) - _non_negative_literal(start, 0)) % 2**64
    return _list_creation_cost(1, exact_range(count))


def _non_negative_literal(part: ArgumentEstimate, otherwise: int) -> int:
    if isinstance(part.node, Literal) and type(part.node.value) is int:
        return max(part.node.value, 0)
    return otherwise


def _flatten_cost(call: OverloadCall) -> CallEstimate:
    assert call.target
    depth = _non_negative_literal(call.arguments[0], UNBOUNDED) if call.arguments else 1
    return _list_creation_cost(float(depth), call.argument_size(call.target))


def _reverse_cost(call: OverloadCall) -> CallEstimate:
    assert call.target
    return _list_creation_cost(1, call.argument_size(call.target))


def _pairwise_compare_estimator(
    part: Callable[[OverloadCall], ArgumentEstimate],
) -> Callable[[OverloadCall], CallEstimate]:
    """Functions that compare all elements of a list with each other."""

    def make(call: OverloadCall) -> CallEstimate:
        size = call.argument_size(part(call))
        kind = call.meaning.parameters[-1].parameters[0].name
        return _list_creation_cost(2 + TEXT if kind in ("string", "bytes") else 2, size.times(size))

    return make


def _call_target(call: OverloadCall) -> ArgumentEstimate:
    assert call.target
    return call.target


_NOMINAL = """serviceAccount path group resource subresource namespace name allowed reason error errored masked
    prefixLength family isUnspecified isLoopback isLinkLocalMulticast isLinkLocalUnicast isGlobalUnicast format.named
    sign asInteger isInteger asApproximateFloat isGreaterThan isLessThan compareTo add sub major minor patch getScheme
    getHostname getHost getPort getEscapedPath getQuery"""

_CALLS: Mapping[str, Callable[[OverloadCall], CallEstimate | None]] = {
    **dict.fromkeys(_NOMINAL.split(), _constant_unit_cost),
    **dict.fromkeys(("isSorted", "sum", "max", "min", "indexOf", "lastIndexOf"), _traversal_cost),
    **dict.fromkeys(("lowerAscii", "upperAscii", "substring", "trim"), _substring_cost),
    **dict.fromkeys(
        ("cidr", "isIP", "isCIDR", "quantity", "isQuantity", "semver", "isSemver"), _string_scan_estimator()
    ),
    **dict.fromkeys(("url", "jsonpatch.escapeKey"), _string_conversion_cost),
    **dict.fromkeys(("find", "findAll"), _regex_find_cost),
    **dict.fromkeys(("fieldSelector", "labelSelector"), _selector_cost),
    **dict.fromkeys(("containsIP", "containsCIDR"), _contains_address_cost),
    **dict.fromkeys(("sets.contains", "sets.intersects"), _set_operation_estimator(1)),
    "check": lambda call: CallEstimate(_QUESTION),
    "replace": _replace_cost,
    "split": _split_cost,
    "join": _join_cost,
    "ip": _ip_parse_cost,
    "ip.isCanonical": _string_scan_estimator(2),
    "validate": _format_cost,
    "_==_": _equality_cost,
    "sets.equivalent": _set_operation_estimator(2),
    "slice": _slice_cost,
    "flatten": _flatten_cost,
    "lists.range": lambda call: _list_creation_cost(
        1, exact_range(_non_negative_literal(call.arguments[0], UNBOUNDED))
    ),
    "reverse": _reverse_cost,
    "distinct": lambda call: _list_creation_cost(
        2, call.argument_size(_call_target(call)).times(call.argument_size(_call_target(call)))
    ),
    "sort": _pairwise_compare_estimator(_call_target),
    "@sortByAssociatedKeys": _pairwise_compare_estimator(lambda call: call.arguments[0]),
}
