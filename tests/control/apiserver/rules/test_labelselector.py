"""Selectors that mean nothing are refused."""

import pytest

from minik8s.control.apiserver.rules.labelselector import validate_label_selector


@pytest.mark.parametrize(
    ("expression", "fields"),
    [
        ({"key": "a", "operator": "In", "values": ["b"]}, []),
        ({"key": "a", "operator": "NotIn"}, ["values"]),
        ({"key": "a", "operator": "Exists", "values": ["b"]}, ["values"]),
        ({"key": "a", "operator": "Is"}, ["operator"]),
        ({"key": "a b", "operator": "In", "values": ["b", "-"]}, ["key", "values[1]"]),
    ],
)
def test_label_selector_match_expressions_are_validated(expression, fields):
    found = validate_label_selector({"matchExpressions": [expression]}, "s")
    assert [cause.field for cause in found] == [f"s.matchExpressions[0].{name}" for name in fields]
