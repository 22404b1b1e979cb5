"""Trees of JSON values: copies, counts, and what is the same."""

import pytest

from minik8s.kit.data.json_tree import count_keys_and_values, deep_copy, is_same_json


def test_deep_copy_shares_no_nested_list_or_dict_with_the_original():
    tree = {"a": [{"b": [1, None, "x"]}], "c": {}}
    copy = deep_copy(tree)
    assert copy == tree
    copy["a"][0]["b"].append(2)
    copy["c"]["d"] = 1
    assert tree == {"a": [{"b": [1, None, "x"]}], "c": {}}


@pytest.mark.parametrize(
    ("tree", "names", "values"),
    [(1, 0, 1), ({}, 0, 1), ({"a": [1, {"b": {"c": None}}], "d": "e"}, 4, 7), ([[], [{"a": 1}]], 1, 5)],
)
def test_json_keys_and_values_are_counted_recursively(tree, names, values):
    assert count_keys_and_values(tree) == (names, values)


def test_json_comparison_distinguishes_1_from_true_and_ignores_key_order():
    assert not is_same_json({"a": 1}, {"a": True})
    assert is_same_json({"a": 1, "b": [2]}, {"b": [2], "a": 1})
