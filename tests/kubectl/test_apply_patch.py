"""Three-way merges: the patches that apply sends."""

from typing import Any

import pytest

from minik8s.kit.data.json_tree import apply_merge_patch
from minik8s.kubectl.apply_patch import MergeSchema, merge_patch, overwritten_fields, strategic_patch

Document = dict[str, Any]

LIST = {"x-kubernetes-patch-strategy": "merge"}
OPENAPI = {
    "components": {
        "schemas": {
            "Pod": {
                "properties": {
                    "containers": LIST | {"x-kubernetes-patch-merge-key": "name", "items": {"$ref": "#/x/Container"}},
                    "finalizers": LIST,
                    "atomic": {"items": {}},
                }
            },
            "Container": {"properties": {"args": {"items": {}}}},
        }
    }
}
POD = MergeSchema(OPENAPI, {"allOf": [{"$ref": "#/components/schemas/Pod"}]})


def container(name: str, **fields: object) -> Document:
    return {"name": name, **fields}


@pytest.mark.parametrize(
    ("original", "modified", "current", "patch"),
    [
        ({"a": 1}, {"a": 1}, {"a": 1, "defaulted": 2}, {}),
        ({"a": 1}, {"a": 2}, {"a": 1}, {"a": 2}),
        ({"a": 1}, {}, {"a": 1, "b": 1}, {"a": None}),
        ({"a": 1}, {}, {"b": 1}, {"a": None}),
        ({}, {"a": {"b": 1}}, {"a": {"c": 1}}, {"a": {"b": 1}}),
        ({}, {"a": [1]}, {"a": [1, 2]}, {"a": [1]}),
    ],
)
def test_three_way_patch_sets_changed_fields_and_nulls_removed_fields(
    original: Document, modified: Document, current: Document, patch: Document
):
    assert merge_patch(original, modified, current) == patch
    assert strategic_patch(original, modified, current, MergeSchema(OPENAPI, None)) == patch


def test_strategic_patch_merges_list_items_by_merge_key():
    original = {"containers": [container("a", image="1"), container("gone")]}
    modified = {"containers": [container("a", image="2"), container("new")]}
    current = {"containers": [container("a", image="1", pull="Always"), container("gone"), container("injected")]}
    assert strategic_patch(original, modified, current, POD) == {
        "$setElementOrder/containers": [{"name": "a"}, {"name": "new"}],
        "containers": [container("a", image="2"), container("new"), {"$patch": "delete", "name": "gone"}],
    }


def test_list_items_only_in_the_live_object_produce_only_the_order():
    applied = {"containers": [container("a")]}
    patch = strategic_patch(applied, applied, {"containers": [container("a"), container("injected")]}, POD)
    assert patch == {"$setElementOrder/containers": [{"name": "a"}]}


def test_strategic_patch_merges_primitive_lists_like_finalizers_as_a_set():
    patch = strategic_patch({"finalizers": ["a"]}, {"finalizers": ["b"]}, {"finalizers": ["a", "c"]}, POD)
    assert patch == {
        "finalizers": ["b"],
        "$deleteFromPrimitiveList/finalizers": ["a"],
        "$setElementOrder/finalizers": ["b"],
    }


def test_json_merge_patch_removes_null_keys_and_replaces_lists():
    assert apply_merge_patch({"a": {"b": 1, "c": 2}, "d": [1]}, {"a": {"b": None}, "d": [2]}) == {
        "a": {"c": 2},
        "d": [2],
    }


@pytest.mark.parametrize(
    ("live", "paths"),
    [
        ([container("a", image="1", pull="Always"), container("injected")], []),
        ([container("a", image="2")], []),
        ([container("a", image="3")], [["containers", "a", "image"]]),
        ([container("injected")], [["containers", "a"]]),
    ],
)
def test_only_values_that_both_sides_change_are_overwritten(live: list[Document], paths: list[list[str]]):
    original = {"containers": [container("a", image="1")], "finalizers": ["a"]}
    modified = {"containers": [container("a", image="2")], "finalizers": ["b"]}
    assert overwritten_fields(original, modified, {"containers": live, "finalizers": ["c"]}, POD) == paths
