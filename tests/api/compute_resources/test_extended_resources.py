"""Which DeviceClass provides a resource."""

import msgspec

from minik8s.api.compute_resources.extended_resources import IMPLICIT, classes_by_resource
from minik8s.api.resource_v1 import DeviceClass


def test_newest_device_class_provides_an_extended_resource_and_ties_go_by_name():
    def device_class(name, year):
        meta = {"name": name, "creationTimestamp": f"{year}-01-01T00:00:00Z"}
        return msgspec.convert({"metadata": meta, "spec": {"extendedResourceName": "a.b/gpu"}}, DeviceClass)

    classes = classes_by_resource([device_class("a", 2020), device_class("c", 2021), device_class("b", 2021)])
    assert {resource: each.metadata.name for resource, each in classes.items()} == {
        "a.b/gpu": "b",
        **{IMPLICIT + name: name for name in "abc"},
    }
