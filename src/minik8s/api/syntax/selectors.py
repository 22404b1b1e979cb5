"""Label selectors and field selectors: parsing, matching and formatting.

Grammar, semantics and error messages are those of k8s.io/apimachinery/pkg/{labels,fields}, which kubectl users know.
Parsing raises StatusError BadRequest; matching never fails.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec

from minik8s.api.errors import StatusError, bad_request
from minik8s.api.syntax.go_values import escape_field_value, parse_integer
from minik8s.api.syntax.names import label_key_errors, label_value_errors
from minik8s.kit.data.dataclass_compat import DataclassCompatible

_TOKEN = re.compile(r"==|!=|[=!(),<>]|[^ \t\r\n=!(),<>]+")
_FIELD_TERM = re.compile(r"(?:\\.?|[^,\\])++", re.DOTALL)
_FIELD_OPERATOR = re.compile(r"!=|==|=")
_ESCAPE_OR_EQUALS = re.compile(r"\\.?|=", re.DOTALL)
_SYMBOLS = frozenset(("==", "!=", "=", "!", "(", ")", ",", "<", ">"))
_OPERATORS = {"=": "=", "==": "==", "!=": "!=", "in": "in", "notin": "notin", ">": "gt", "<": "lt"}
_OPERATOR_NAMES = "in, notin, =, ==, !=, gt, lt"
_FROM_EXPRESSION = {"In": "in", "NotIn": "notin", "Exists": "exists", "DoesNotExist": "!"}


class LabelRequirement(DataclassCompatible, msgspec.Struct, frozen=True):
    """One condition of a label selector. Operators: `=`, `==`, `!=`, `in`, `notin`, `exists`, `!`, `gt`, `lt`."""

    key: str
    operator: str
    values: tuple[str, ...] = ()  # sorted

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Whether labels meet the condition. `!=` and `notin` also hold for a missing label."""
        value = labels.get(self.key)
        match self.operator:
            case "exists":
                return value is not None
            case "!":
                return value is None
            case "!=" | "notin":
                return value is None or value not in self.values
            case "gt" | "lt":
                return value is not None and self._matches_numeric_bound(value)
        return value is not None and value in self.values

    def _matches_numeric_bound(self, value: str) -> bool:
        try:
            own = parse_integer(value)
            limit = parse_integer(self.values[0])
        except ValueError:
            return False
        return own > limit if self.operator == "gt" else own < limit

    def __str__(self) -> str:
        match self.operator:
            case "exists":
                return self.key
            case "!":
                return f"!{self.key}"
            case "in" | "notin":
                return f"{self.key} {self.operator} ({','.join(self.values)})"
            case "gt" | "lt":
                return f"{self.key}{'>' if self.operator == 'gt' else '<'}{self.values[0]}"
        return f"{self.key}{self.operator}{self.values[0]}"


class ParsedLabelSelector(DataclassCompatible, msgspec.Struct, frozen=True):
    """A parsed label selector. All requirements must hold; without any it matches every object."""

    requirements: tuple[LabelRequirement, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Whether the selector matches an object with these labels."""
        return all(requirement.matches(labels) for requirement in self.requirements)

    def __bool__(self) -> bool:
        return bool(self.requirements)

    def __str__(self) -> str:
        return ",".join(map(str, self.requirements))


class ParsedFieldSelector(DataclassCompatible, msgspec.Struct, frozen=True):
    """A parsed field selector. All terms must hold. A term is (field, whether it must be equal, value)."""

    terms: tuple[tuple[str, bool, str], ...] = ()

    def matches(self, fields: Mapping[str, str]) -> bool:
        """Whether the selector matches an object with these fields."""
        return all((fields.get(name, "") == value) == equal for name, equal, value in self.terms)

    def with_renamed_fields(self, names: Mapping[str, str]) -> "ParsedFieldSelector":
        """Returns the selector with other names for some fields."""
        return ParsedFieldSelector(tuple((names.get(name, name), equal, value) for name, equal, value in self.terms))

    def required_value(self, name: str) -> str | None:
        """Returns the value that the selector requires for a field, for lookups in an index; None without one."""
        return next((value for term, equal, value in self.terms if term == name and equal), None)

    def __bool__(self) -> bool:
        return bool(self.terms)

    def __str__(self) -> str:
        return ",".join(
            f"{name}{'=' if equal else '!='}{escape_field_value(value)}" for name, equal, value in self.terms
        )


def parse_label_selector(text: str) -> ParsedLabelSelector:
    """Parses the query parameter labelSelector: `app=web,tier in (a,b),!canary`."""
    try:
        requirements = _LabelSelectorParser(text).parse()
    except ValueError as error:
        raise bad_request(str(error)) from None
    return ParsedLabelSelector(tuple(sorted(requirements, key=lambda requirement: requirement.key)))


def parse_field_selector(text: str, allowed: Iterable[str] = (), *, is_custom: bool = False) -> ParsedFieldSelector:
    """Parses the query parameter fieldSelector: `spec.nodeName=n1,status.phase!=Failed`.

    `allowed` holds the supported fields besides metadata.name and metadata.namespace. `is_custom`: the resource is
    a custom resource.
    """
    supported = {"metadata.name", "metadata.namespace", *allowed}
    terms = []
    for name, is_equal, value in field_selector_terms(text):
        if not name and not value:  # As upstream, an operator alone is ignored.
            continue
        if name not in supported:
            raise _unknown_field_error(name, is_known_by_kind=is_custom or len(supported) > 2)
        terms.append((name, is_equal, value))
    return ParsedFieldSelector(tuple(terms))


def field_selector_terms(text: str) -> Iterator[tuple[str, bool, str]]:
    """Returns the terms of a field selector, for any fields. Raises StatusError BadRequest."""
    for part in _FIELD_TERM.findall(text):
        operator = _FIELD_OPERATOR.search(part)
        if operator is None:
            raise bad_request(f"invalid selector: '{text}'; can't understand '{part}'")
        yield part[: operator.start()], operator[0] != "!=", _ESCAPE_OR_EQUALS.sub(_unescape, part[operator.end() :])


def from_label_selector(selector: Any) -> ParsedLabelSelector | None:
    """Parses a LabelSelector, given as a model or a document. Returns None if it is absent: it matches nothing."""
    if selector is None:
        return None
    labels = _get_key_or_attribute(selector, "matchLabels") or {}
    requirements = [LabelRequirement(key, "=", (value,)) for key, value in labels.items()]
    for expression in _get_key_or_attribute(selector, "matchExpressions") or ():
        operator = _FROM_EXPRESSION.get(_get_key_or_attribute(expression, "operator"), "in")
        values = tuple(sorted(_get_key_or_attribute(expression, "values") or ()))
        requirements.append(LabelRequirement(_get_key_or_attribute(expression, "key"), operator, values))
    return ParsedLabelSelector(tuple(sorted(requirements, key=lambda requirement: requirement.key)))


def label_selector_matches(selector: Any, labels: Mapping[str, str] | None) -> bool:
    """Whether a LabelSelector (a model or a document) matches an object with these labels."""
    parsed = from_label_selector(selector)
    return parsed is not None and parsed.matches(labels or {})


def format_label_selector(selector: Any) -> str:
    """Formats a LabelSelector for tables: `app=web`, `<none>`."""
    return str(from_label_selector(selector) or "") or "<none>"


def format_labels(labels: Mapping[str, str] | None) -> str:
    """Formats labels for tables: `app=web,tier=a`, `<none>`."""
    return ",".join(f"{key}={value}" for key, value in sorted((labels or {}).items())) or "<none>"


def requirement_error(key: str, operator: str, values: tuple[str, ...]) -> str:
    """Returns the validation error of a requirement, with upstream's message; "" if it is valid."""
    if errors := label_key_errors(key):
        return f'key: Invalid value: "{key}": {"; ".join(errors)}'
    if operator in ("in", "notin") and not values:
        return "values: Invalid value: []: for 'in', 'notin' operators, values set can't be empty"
    for index, value in enumerate(values):
        if operator in ("gt", "lt") and not _is_integer(value):
            why = "for 'Gt', 'Lt' operators, the value must be an integer"
            return f'values[{index}]: Invalid value: "{value}": {why}'
        if errors := label_value_errors(value):
            return f'values[{index}][{key}]: Invalid value: "{value}": {"; ".join(errors)}'
    return ""


class _LabelSelectorParser:
    """Recursive descent parser for label selectors. Raises ValueError with upstream's message."""

    def __init__(self, text: str) -> None:
        self._tokens = _TOKEN.findall(text)
        self._at = 0

    def _peek_token(self) -> str:
        return self._tokens[self._at] if self._at < len(self._tokens) else ""

    def _next_token(self) -> str:
        word = self._peek_token()
        self._at += 1
        return word

    def parse(self) -> list[LabelRequirement]:
        requirements: list[LabelRequirement] = []
        while word := self._peek_token():
            if word in _SYMBOLS and word != "!":
                raise ValueError(f"found '{word}', expected: !, identifier, or 'end of string'")
            try:
                requirements.append(self._parse_requirement())
            except ValueError as error:
                raise ValueError(f"unable to parse requirement: {error}") from None
            separator = self._next_token()
            if separator not in ("", ","):
                raise ValueError(f"found '{separator}', expected: ',' or 'end of string'")
            following = self._peek_token()
            if separator and (not following or (following in _SYMBOLS and following != "!")):
                raise ValueError(f"found '{following}', expected: identifier after ','")
        return requirements

    def _parse_requirement(self) -> LabelRequirement:
        negated = self._peek_token() == "!"
        if negated:
            self._next_token()
        key = self._next_token()
        if not key or key in _SYMBOLS:
            raise ValueError(f"found '{key}', expected: identifier")
        if errors := label_key_errors(key):
            raise ValueError(f'<nil>: Invalid value: "{key}": {"; ".join(errors)}')
        if negated or self._peek_token() in ("", ","):
            return LabelRequirement(key, "!" if negated else "exists")
        word = self._next_token()
        if word not in _OPERATORS:
            raise ValueError(f"found '{word}', expected: {_OPERATOR_NAMES}")
        operator = _OPERATORS[word]
        values = self._parse_value_set() if operator in ("in", "notin") else (self._parse_value(),)
        if error := requirement_error(key, operator, values):
            raise ValueError(error)
        return LabelRequirement(key, operator, values)

    def _parse_value(self) -> str:
        if self._peek_token() in ("", ","):
            return ""
        word = self._next_token()
        if word in _SYMBOLS:
            raise ValueError(f"found '{word}', expected: identifier")
        return word

    def _parse_value_set(self) -> tuple[str, ...]:
        if (word := self._next_token()) != "(":
            raise ValueError(f"found '{word}' expected: '('")
        values: set[str] = set()
        wants_value = True  # Nothing between commas or parentheses means the empty value.
        while (word := self._next_token()) != ")":
            if word == ",":
                if wants_value:
                    values.add("")
                wants_value = True
            elif word and word not in _SYMBOLS and wants_value:
                values.add(word)
                wants_value = False
            else:
                raise ValueError(f"found '{word}', expected: ',' or ')'")
        if wants_value:
            values.add("")
        return tuple(sorted(values))


def _is_integer(text: str) -> bool:
    try:
        parse_integer(text)
    except ValueError:
        return False
    return True


def _get_key_or_attribute(value: Any, name: str) -> Any:
    return value.get(name) if isinstance(value, Mapping) else getattr(value, name)


def _unknown_field_error(name: str, *, is_known_by_kind: bool) -> StatusError:
    if is_known_by_kind:
        return bad_request(f"field label not supported: {name}")
    return bad_request(f'"{name}" is not a known field selector: only "metadata.name", "metadata.namespace"')


def _unescape(match: re.Match[str]) -> str:
    if match[0] == "=":
        raise bad_request(f"invalid field selector: unescaped character in value: {ord('=')}")
    if match[0] not in (r"\\", r"\,", r"\="):
        raise bad_request(f"invalid field selector: invalid escape sequence: {match[0]}")
    return match[0][1]
