"""The controllers for objects of every kind know each kind that the API server stores."""

from minik8s.control.apiserver.resources import ALL
from minik8s.control.controllers.shared.builtin_kinds import KINDS


def test_no_stored_kind_is_left_out():
    stored = {(resource.group, resource.plural) for resource in ALL if resource.is_stored}
    assert stored - {(kind.group, kind.plural) for kind in KINDS} == {("events.k8s.io", "events")}  # the same objects
