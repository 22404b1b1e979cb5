"""The version autoscaling/v2beta2, with the fields of v2."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.horizontalpodautoscaler import HORIZONTALPODAUTOSCALERS

RESOURCES = (older_version_resource(HORIZONTALPODAUTOSCALERS, "autoscaling/v2beta2"),)
