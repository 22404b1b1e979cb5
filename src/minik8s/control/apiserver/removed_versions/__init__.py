"""The API versions that newer releases of Kubernetes removed, each converted to and from the version that is stored.

An API server with `--kubernetes-version` serves those of that release. Others do not import this package. A new version
is one file, and one line in `_VERSIONS`.
"""

from dataclasses import replace

from minik8s.control.apiserver.removed_versions import (
    admissionregistration_v1beta1,
    apiextensions_v1beta1,
    apiregistration_v1beta1,
    apps_v1beta1,
    apps_v1beta2,
    authentication_v1beta1,
    authorization_v1beta1,
    autoscaling_v2beta1,
    autoscaling_v2beta2,
    batch_v1beta1,
    certificates_v1beta1,
    coordination_v1beta1,
    discovery_v1beta1,
    events_v1beta1,
    extensions_v1beta1,
    flowcontrol_v1beta1,
    flowcontrol_v1beta3,
    lifecycles,
    networking_v1beta1,
    node_v1beta1,
    policy_v1beta1,
    rbac_v1beta1,
    scheduling_v1beta1,
    storage_v1beta1,
)
from minik8s.control.apiserver.resource import Resource

# Discovery lists the versions of a group in this order, after those of today.
_VERSIONS = (
    admissionregistration_v1beta1,
    apiextensions_v1beta1,
    apiregistration_v1beta1,
    apps_v1beta2,
    apps_v1beta1,
    authentication_v1beta1,
    authorization_v1beta1,
    autoscaling_v2beta1,
    autoscaling_v2beta2,
    batch_v1beta1,
    certificates_v1beta1,
    coordination_v1beta1,
    discovery_v1beta1,
    events_v1beta1,
    flowcontrol_v1beta3,
    flowcontrol_v1beta1,
    networking_v1beta1,
    node_v1beta1,
    policy_v1beta1,
    rbac_v1beta1,
    scheduling_v1beta1,
    storage_v1beta1,
    extensions_v1beta1,
)

ALL: tuple[Resource, ...] = tuple(resource for version in _VERSIONS for resource in version.RESOURCES)


def resources_served_by_release(minor: int) -> list[Resource]:
    """Returns the kinds in removed versions that the release 1.MINOR served, with its deprecation warnings."""
    return [
        replace(resource, deprecated=lifecycles.deprecation_warning(resource.api_version, resource.kind, minor))
        for resource in ALL
        if lifecycles.is_served(resource.api_version, resource.kind, minor)
    ]
