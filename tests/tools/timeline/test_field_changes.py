"""The fields that differ between two versions of an object."""

from typing import Any

import pytest

from minik8s.tools.timeline.field_changes import field_changes

CONTAINERS = [{"name": "web", "image": "a:1"}, {"name": "log", "image": "b"}]
READY = {"type": "Ready", "status": "True", "lastTransitionTime": "1"}


@pytest.mark.parametrize(
    ("before", "after", "changes"),
    [
        ({"spec": {"replicas": 3}}, {"spec": {"replicas": 1}}, ["spec.replicas=1"]),
        ({"spec": {"paused": True, "a": 1}}, {"spec": {"a": 1}}, ["spec.paused-"]),
        ({}, {"data": {"a.txt": "x"}}, ['data={"a.txt":"x"}']),
        ({"data": {}}, {"data": {"a.txt": "x"}}, ["data[a.txt]=x"]),
        ({"data": {}}, {"data": {"a": "x" * 41}}, ["data.a"]),
        ({"data": {"a": 1}}, {"data": {"a": True}}, ["data.a=true"]),
        ({"c": CONTAINERS}, {"c": [CONTAINERS[0] | {"image": "a:2"}, CONTAINERS[1]]}, ["c[web].image=a:2"]),
        ({"c": CONTAINERS}, {"c": CONTAINERS[:1]}, ["c[log]-"]),
        ({"c": CONTAINERS}, {"c": CONTAINERS[::-1]}, ["c"]),
        ({"c": ["a"]}, {"c": ["a", "b"]}, ['c=["a","b"]']),
        ({"c": [{"x": 1}]}, {"c": [{"x": 2}]}, ['c=[{"x":2}]']),
        ({"c": [READY]}, {"c": [READY | {"status": "False", "lastTransitionTime": "2"}]}, ["c[Ready].status=False"]),
        ({"c": [READY]}, {"c": [READY | {"lastTransitionTime": "2"}]}, ["c[Ready].lastTransitionTime=2"]),
    ],
)
def test_differences_between_object_versions_are_listed_by_field(before: Any, after: Any, changes: list[str]) -> None:
    assert [str(change) for change in field_changes(before, after)] == changes
