"""Sets of fields: their laws against plain sets of paths, their order, and what is no set."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minik8s.control.apiserver.fields import field_set
from minik8s.control.apiserver.fields.field_set import (
    difference,
    intersection,
    recursive_difference,
    sort_fields,
    union,
)

ELEMENTS = ["f:a", "f:b", 'k:{"name":"x"}', 'v:"y"']
PATHS = st.frozensets(st.lists(st.sampled_from(ELEMENTS), min_size=1, max_size=3).map(tuple), max_size=8)


def tidy(node, *, is_root=False):
    below = {element: tidy(each) for element, each in node.items() if element != "."}
    if "." in node and below and not is_root:
        below["."] = {}
    return below


def tree(paths):
    """The set of these members, in its one spelling."""
    root = {}
    for path in paths:
        node = root
        for element in path:
            node = node.setdefault(element, {})
        node["."] = {}
    return tidy(root, is_root=True)


def members(fields, prefix=()):
    """The paths in a set."""
    found = set()
    for element, below in fields.items():
        if element == ".":
            found.add(prefix)
        elif below:
            found |= members(below, (*prefix, element))
        else:
            found.add((*prefix, element))
    return found


@given(PATHS, PATHS)
def test_field_set_union_difference_and_intersection_match_plain_sets_of_paths(left, right):
    ours, theirs = tree(left), tree(right)
    assert members(ours) == left
    assert union(ours, theirs) == tree(left | right)
    assert difference(ours, theirs) == tree(left - right)
    assert intersection(ours, theirs) == tree(left & right)
    below = {path for path in left for cut in range(1, len(path) + 1) if path[:cut] in right}
    assert recursive_difference(ours, theirs) == tree(left - below)


@given(PATHS, PATHS)
def test_field_set_operations_do_not_modify_their_arguments(left, right):
    ours, theirs = tree(left), tree(right)
    for operation in (union, difference, intersection, recursive_difference):
        operation(ours, theirs)
    assert (ours, theirs) == (tree(left), tree(right))


def test_elements_are_ordered_by_name_key_and_value_with_numeric_comparison():
    fields = {'v:"b"': {}, 'k:{"port":443}': {}, 'k:{"port":80}': {}, "f:b": {"f:c": {}, ".": {}}, "f:a": {}}
    expected = '{"f:a":{},"f:b":{".":{},"f:c":{}},"k:{\\"port\\":80}":{},"k:{\\"port\\":443}":{},"v:\\"b\\"":{}}'
    assert json.dumps(sort_fields(fields), separators=(",", ":")) == expected


def test_field_paths_are_formatted_as_in_upstream():
    fields = {"f:spec": {"f:ports": {'k:{"containerPort":80,"protocol":"TCP"}': {".": {}, "f:name": {}}}, "f:x": {}}}
    fields["f:metadata"] = {"f:finalizers": {'v:"a/b"': {}}, "f:labels": {"f:a.b/c": {}}}
    assert list(field_set.member_paths(fields)) == [
        '.spec.ports[containerPort=80,protocol="TCP"]',
        '.spec.ports[containerPort=80,protocol="TCP"].name',
        ".spec.x",
        '.metadata.finalizers[="a/b"]',
        ".metadata.labels.a.b/c",
    ]


@pytest.mark.parametrize(
    "given",
    [None, [], "x", {"x": {}}, {"f:a": 1}, {"f:a": {"k:": {}}}, {"k:{}": {}}, {"k:[]": {}}, {"v:{}": {}}, {"i:x": {}}],
)
def test_invalid_field_set_is_reported(given):
    assert not field_set.is_valid_field_set(given)


@pytest.mark.parametrize(
    "given", [{}, {".": {}}, {"f:": {}}, {"f:a": {".": {}, 'k:{"a":1}': {}, "i:3": {}, "v:null": {}}}]
)
def test_valid_field_set_is_recognized(given):
    assert field_set.is_valid_field_set(given)
