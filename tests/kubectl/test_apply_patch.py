"""Three-way merges: the patches that apply sends."""

from typing import Any

import pytest

from minik8s.kubectl.apply_patch import MergeSchema, apply_merge_patch, merge_patch, strategic_patch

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
        ({"a": 1}, {}, {"b": 1}, {}),
        ({}, {"a": {"b": 1}}, {"a": {"c": 1}}, {"a": {"b": 1}}),
        ({}, {"a": [1]}, {"a": [1, 2]}, {"a": [1]}),
    ],
)
def test_fields_are_set_and_taken_back(original: Document, modified: Document, current: Document, patch: Document):
    assert merge_patch(original, modified, current) == patch
    assert strategic_patch(original, modified, current, MergeSchema(OPENAPI, None)) == patch


def test_items_are_merged_by_their_key():
    original = {"containers": [container("a", image="1"), container("gone")]}
    modified = {"containers": [container("a", image="2"), container("new")]}
    current = {"containers": [container("a", image="1", pull="Always"), container("gone"), container("injected")]}
    assert strategic_patch(original, modified, current, POD) == {
        "$setElementOrder/containers": [{"name": "a"}, {"name": "new"}],
        "containers": [container("a", image="2"), container("new"), {"$patch": "delete", "name": "gone"}],
    }


def test_items_that_others_added_are_no_difference():
    applied = {"containers": [container("a")]}
    assert strategic_patch(applied, applied, {"containers": [container("a"), container("injected")]}, POD) == {}


def test_values_are_merged_as_a_set():
    patch = strategic_patch({"finalizers": ["a"]}, {"finalizers": ["b"]}, {"finalizers": ["a", "c"]}, POD)
    assert patch == {
        "finalizers": ["b"],
        "$deleteFromPrimitiveList/finalizers": ["a"],
        "$setElementOrder/finalizers": ["b"],
    }


def test_a_merge_patch_is_applied():
    assert apply_merge_patch({"a": {"b": 1, "c": 2}, "d": [1]}, {"a": {"b": None}, "d": [2]}) == {
        "a": {"c": 2},
        "d": [2],
    }
