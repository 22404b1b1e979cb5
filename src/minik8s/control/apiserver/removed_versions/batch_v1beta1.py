"""The version batch/v1beta1, with the fields of v1."""

from minik8s.control.apiserver.removed_versions.older_version import older_version_resource
from minik8s.control.apiserver.resources.cronjob import CRONJOBS

RESOURCES = (older_version_resource(CRONJOBS, "batch/v1beta1"),)
