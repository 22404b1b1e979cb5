"""Matches long selectors in a time that depends on the object, and not on the length of the selector. Pure.

Used by `reader`. A query can have 100,000 requirements that all hold, and each would be checked for each object.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field

from minik8s.api.syntax.go_values import parse_integer
from minik8s.api.syntax.selectors import LabelRequirement, ParsedFieldSelector, ParsedLabelSelector
from minik8s.control.apiserver.reads.watchers import SelectorMatcher

_SHORT_TERMS_MAX = 16


def label_matcher(selector: ParsedLabelSelector) -> SelectorMatcher | None:
    """Returns what matches like a label selector, or None if that selects everything."""
    term_count = sum(len(requirement.values) or 1 for requirement in selector.requirements)
    return _IndexedLabelSelector(selector) if term_count > _SHORT_TERMS_MAX else selector or None


def field_matcher(selector: ParsedFieldSelector) -> SelectorMatcher | None:
    """Returns what matches like a field selector, or None if that selects everything."""
    return _IndexedFieldSelector(selector) if len(selector.terms) > _SHORT_TERMS_MAX else selector or None


@dataclass(slots=True)
class _ValueRule:
    """All that a selector demands of the value of one label or field."""

    allowed: set[str] | None = None  # None allows any
    excluded: set[str] = field(default_factory=set)
    above: float = -math.inf
    below: float = math.inf

    def add(self, requirement: LabelRequirement) -> None:
        match requirement.operator:
            case "!=" | "notin":
                self.excluded.update(requirement.values)
            case "gt":
                self.above = max(self.above, parse_integer(requirement.values[0]))
            case "lt":
                self.below = min(self.below, parse_integer(requirement.values[0]))
            case "=" | "==" | "in":
                values = set(requirement.values)
                self.allowed = values if self.allowed is None else self.allowed & values

    def accepts(self, value: str) -> bool:
        if value in self.excluded or (self.allowed is not None and value not in self.allowed):
            return False
        if self.above == -math.inf and self.below == math.inf:
            return True
        try:
            return self.above < parse_integer(value) < self.below
        except ValueError:
            return False


class _IndexedLabelSelector:
    def __init__(self, selector: ParsedLabelSelector) -> None:
        self._required: set[str] = set()
        self._forbidden: set[str] = set()
        self._rules: dict[str, _ValueRule] = {}
        for requirement in selector.requirements:
            if requirement.operator == "!":
                self._forbidden.add(requirement.key)
            elif requirement.operator not in ("!=", "notin"):
                self._required.add(requirement.key)
            if requirement.values:
                self._rules.setdefault(requirement.key, _ValueRule()).add(requirement)

    def matches(self, labels: Mapping[str, str]) -> bool:
        if not all(key in labels for key in self._required) or not self._forbidden.isdisjoint(labels):
            return False
        return all(self._rules[key].accepts(value) for key, value in labels.items() if key in self._rules)


class _IndexedFieldSelector:
    def __init__(self, selector: ParsedFieldSelector) -> None:
        self._rules = {name: _ValueRule() for name in {name for name, _, _ in selector.terms}}
        for name, is_equal, value in selector.terms:
            self._rules[name].add(LabelRequirement(name, "=" if is_equal else "!=", (value,)))

    def matches(self, fields: Mapping[str, str]) -> bool:
        return all(rule.accepts(fields.get(name, "")) for name, rule in self._rules.items())
