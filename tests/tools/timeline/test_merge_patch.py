"""Merge patches between the versions of an object."""

from typing import Any

import pytest

from minik8s.kit.data.json_tree import apply_merge_patch
from minik8s.tools.timeline.merge_patch import NullNotPatchable, create_patch

CASES: list[tuple[Any, Any, Any, list[str]]] = [
    ({"a": 1}, {"a": 1}, {}),
    ({"a": 1}, {"a": 2, "b": "x"}, {"a": 2, "b": "x"}),
    ({"a": 1, "b": 2}, {"a": 1}, {"b": None}),
    ({"s": {"x": 1, "y": 1}}, {"s": {"x": 1, "y": 2}}, {"s": {"y": 2}}),
    ({"s": [1, 2]}, {"s": [1, 2, 3]}, {"s": [1, 2, 3]}),
    ({"s": [1]}, {"s": {"a": 1}}, {"s": {"a": 1}}),
    ({"s": {"a": 1}}, {"s": {}}, {"s": {"a": None}}),
    ({}, {"s": {}}, {"s": {}}),
    ({"s": 1}, {"s": True}, {"s": True}),
    ({"s": [None]}, {"s": [None, None]}, {"s": [None, None]}),
    ({"n": None, "a": 1}, {"n": None, "a": 2}, {"a": 2}),
    ({}, {"m": {"labels": {"app.kubernetes.io/name": "x"}}}, None),
]


@pytest.mark.parametrize(("old", "new", "patch"), CASES)
def test_computed_merge_patch_turns_the_old_version_into_the_new_one(old: Any, new: Any, patch: Any) -> None:
    found = create_patch(old, new)
    assert patch is None or found == patch
    assert apply_merge_patch(old, found) == new


@pytest.mark.parametrize("new", [{"a": None}, {"s": {"a": None}}])
def test_change_to_a_null_value_is_not_expressible_as_a_merge_patch(new: dict[str, Any]) -> None:
    with pytest.raises(NullNotPatchable):
        create_patch({"a": 1}, new)
