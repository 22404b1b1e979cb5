"""How writes that never end are explained."""

import json

from minik8s.sweep.observation.changes import StoreChange
from minik8s.sweep.observation.loops import loops
from minik8s.sweep.observation.objects import Names
from minik8s.sweep.verdict.findings import effect

NAMES = Names([["shop"]])


def pod(revision: int, *, is_new: bool = False) -> StoreChange:
    metadata = {"name": "shop", "resourceVersion": str(revision), "managedFields": [{"time": revision}]}
    return StoreChange("pods/shop", json.dumps({"kind": "Pod", "metadata": metadata}).encode(), is_new, revision, 0.0)


def test_an_object_that_is_replaced_without_end_names_its_creator() -> None:
    gone = StoreChange("pods/shop", b"", False, 3, 0.0)
    found = loops([pod(1, is_new=True), pod(2), gone] * 3, {1: "the program", 2: "system:node:a"}, NAMES)
    assert effect(found) == "the changes of Pod shop never end: deletions and creations by the program"


def test_writes_that_change_no_field_are_named() -> None:
    assert [each.path for each in loops([*map(pod, range(6))], {}, NAMES)] == ["metadata.managedFields"]
