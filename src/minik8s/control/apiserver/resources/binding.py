"""Binding: assigns a pod to a node. Not stored; handled by `virtual_resources/bindings`."""

from minik8s.api import core_v1
from minik8s.control.apiserver.resource import Resource

BINDINGS = Resource(
    core_v1.BINDINGS,
)
