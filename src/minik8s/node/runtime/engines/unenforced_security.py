"""Finds the fields of a securityContext that an engine does not enforce for a container. Pure.

The runtime lists them in the container's verbose status, and our kubelet makes a warning of them.
"""

from collections.abc import Collection

from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.wire.cri.api_pb2 import SecurityProfile

BY_OCI = ("appArmorProfile", "seLinuxOptions")
BY_IMAGES = (*BY_OCI, "privileged", "seccompProfile", "sysctls")
WITHOUT_NAMESPACES = (*BY_IMAGES, "capabilities.add", "readOnlyRootFilesystem")
WITHOUT_OTHER_USERS = ("fsGroup", "runAsGroup", "runAsUser", "supplementalGroups", "supplementalGroupsPolicy")
PERMISSIONS_OF_USER = "runAsUser (only its number applies: without the package uidmap, permissions of files do not)"


def requested_among(bundle: EngineContainerSpec, fields: Collection[str]) -> list[str]:
    """Returns those of `fields` with which the container asks for something."""
    security = bundle.config.linux.security_context
    default = SecurityProfile.RuntimeDefault  # A profile of the node is applied, or the container is refused.
    requests = {
        "appArmorProfile": security.HasField("apparmor") and security.apparmor.profile_type == default,
        "capabilities.add": security.capabilities.add_capabilities,
        "fsGroup": security.supplemental_groups,  # CRI has one list for this and for supplementalGroups.
        "privileged": security.privileged,
        "readOnlyRootFilesystem": security.readonly_rootfs,
        "runAsGroup": security.HasField("run_as_group"),
        "runAsUser": security.HasField("run_as_user"),
        "seLinuxOptions": security.selinux_options.ByteSize(),
        "seccompProfile": security.HasField("seccomp") and security.seccomp.profile_type == default,
        "supplementalGroups": security.supplemental_groups,
        "supplementalGroupsPolicy": security.supplemental_groups_policy,
        "sysctls": bundle.sandbox.linux.sysctls,
    }
    return sorted(field for field in fields if requests[field])
