"""Finds the fields of a pod that an engine does not enforce, and for which it does not refuse a container. Pure.

The runtime lists them in the container's verbose status, and our kubelet makes a warning of them.
"""

from collections.abc import Collection

from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.wire.cri.api_pb2 import MountPropagation, NamespaceMode, SecurityProfile

BY_OCI = ("appArmorProfile", "seLinuxOptions")  # as by containerd on a node without AppArmor and SELinux
OUTGOING_MOUNTS = "mountPropagation (no mount can reach the node, so the container cannot mount: use --engine oci)"
BY_IMAGES = (*BY_OCI, "hostIPC", "hostPID", OUTGOING_MOUNTS)
PERMISSIONS_OF_USER = "runAsUser (only its number applies: without a working uidmap, permissions of files do not)"


def requested_among(bundle: EngineContainerSpec, fields: Collection[str]) -> list[str]:
    """Returns those of `fields` with which the container asks for something."""
    security = bundle.config.linux.security_context
    default = SecurityProfile.RuntimeDefault  # A profile of the node is applied, or the container is refused.
    requests = {
        "appArmorProfile": security.HasField("apparmor") and security.apparmor.profile_type == default,
        "fsGroup": security.supplemental_groups,  # CRI has one list for this and for supplementalGroups.
        "hostIPC": security.namespace_options.ipc == NamespaceMode.NODE,
        "hostPID": security.namespace_options.pid == NamespaceMode.NODE,
        "seLinuxOptions": security.selinux_options.ByteSize(),
        "supplementalGroups": security.supplemental_groups,
        OUTGOING_MOUNTS: has_outgoing_mounts(bundle),
    }
    return sorted(field for field in fields if requests[field])


def has_outgoing_mounts(bundle: EngineContainerSpec) -> bool:
    """Returns whether the node should see what the container mounts within one of its volumes."""
    return any(mount.propagation == MountPropagation.PROPAGATION_BIDIRECTIONAL for mount in bundle.config.mounts)
