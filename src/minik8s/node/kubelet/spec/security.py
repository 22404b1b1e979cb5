"""Converts the security contexts of a pod and its containers to CRI: users, capabilities, profiles, namespaces. Pure.

A container's setting overrides that of its pod; if both are missing, upstream's default applies.
"""

from pathlib import Path

from msgspec.structs import asdict

from minik8s.api.core_v1 import AppArmorProfile, Container, Pod, SeccompProfile, SELinuxOptions
from minik8s.api.nodes.sysctls import normalize_sysctl_name
from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.spec.pod_containers import all_containers
from minik8s.wire.cri import api_pb2 as cri

# As upstream, unless a container has procMount Unmasked.
MASKED_PATHS = (
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
)
READONLY_PATHS = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")


def sandbox_security_config(pod: Pod) -> cri.LinuxPodSandboxConfig:
    """Returns the security settings of the sandbox, for RunPodSandbox and CreateContainer.

    As upstream, ephemeral containers count: `kubectl debug` can add a privileged one to a sandbox that already runs.
    """
    containers = all_containers(pod)
    pod_context = pod.spec.securityContext
    sysctls = (pod_context and pod_context.sysctls) or ()
    return cri.LinuxPodSandboxConfig(
        sysctls={normalize_sysctl_name(sysctl.name): sysctl.value for sysctl in sysctls},
        security_context=cri.LinuxSandboxSecurityContext(
            namespace_options=_namespace_options(pod),
            privileged=any(
                container.securityContext and container.securityContext.privileged for container in containers
            ),
            selinux_options=_selinux_option(pod_context.seLinuxOptions if pod_context else None),
        ),
    )


def container_security_context(pod: Pod, container: Container, profiles: Path) -> cri.LinuxContainerSecurityContext:
    """Returns the security context of a container, for CreateContainer.

    `profiles` is the directory of seccomp profiles of type Localhost.
    """
    context = container.securityContext
    security = cri.LinuxContainerSecurityContext(namespace_options=_namespace_options(pod))
    _set_user_and_groups(security, pod, container)
    _set_profiles(security, pod, container, profiles)

    if context is not None:
        security.privileged = bool(context.privileged)
        security.readonly_rootfs = bool(context.readOnlyRootFilesystem)
        security.no_new_privs = context.allowPrivilegeEscalation is False
        if context.capabilities:
            security.capabilities.add_capabilities.extend(context.capabilities.add or ())
            security.capabilities.drop_capabilities.extend(context.capabilities.drop or ())
    if context is None or context.procMount != "Unmasked":
        security.masked_paths.extend(MASKED_PATHS)
        security.readonly_paths.extend(READONLY_PATHS)
    return security


def _set_user_and_groups(security: cri.LinuxContainerSecurityContext, pod: Pod, container: Container) -> None:
    user = run_as_user(pod, container)
    group = _run_as_group(pod, container)
    if user is not None:
        security.run_as_user.value = user
    if group is not None:
        security.run_as_group.value = group
    if pod_context := pod.spec.securityContext:
        if pod_context.fsGroup is not None:
            security.supplemental_groups.append(pod_context.fsGroup)
        security.supplemental_groups.extend(pod_context.supplementalGroups or ())
        if pod_context.supplementalGroupsPolicy == "Strict":
            security.supplemental_groups_policy = cri.SupplementalGroupsPolicy.Strict


def _set_profiles(security: cri.LinuxContainerSecurityContext, pod: Pod, container: Container, profiles: Path) -> None:
    """Sets the profiles of seccomp and AppArmor, and the label of SELinux."""
    context = container.securityContext
    pod_context = pod.spec.securityContext
    seccomp = (context and context.seccompProfile) or (pod_context and pod_context.seccompProfile)
    security.seccomp.CopyFrom(_seccomp_profile(seccomp or SeccompProfile(type="Unconfined"), profiles))
    if apparmor := apparmor_profile(pod, container):
        reference = apparmor.localhostProfile or ""
        security.apparmor.CopyFrom(cri.SecurityProfile(profile_type=apparmor.type, localhost_ref=reference))
    selinux = (context and context.seLinuxOptions) or (pod_context and pod_context.seLinuxOptions)
    if label := _selinux_option(selinux):
        security.selinux_options.CopyFrom(label)


def specified_fields(pod: Pod, container: Container) -> set[str]:
    """Returns the names of the fields that are set in a container or its pod, and that concern its isolation."""
    contexts = filter(None, (container.securityContext, pod.spec.securityContext))
    fields = {name for context in contexts for name, value in asdict(context).items() if value is not None}
    has_propagation = any(mount.mountPropagation for mount in container.volumeMounts or ())
    others = {"hostIPC": pod.spec.hostIPC, "hostPID": pod.spec.hostPID, "mountPropagation": has_propagation}
    return fields | {name for name, is_set in others.items() if is_set}


def apparmor_profile(pod: Pod, container: Container) -> AppArmorProfile | None:
    """Returns the AppArmor profile of a container; None if neither it nor its pod has any."""
    context = container.securityContext
    pod_context = pod.spec.securityContext
    return (context and context.appArmorProfile) or (pod_context and pod_context.appArmorProfile) or None


def uid_shared_by_all_containers(pod: Pod) -> int | None:
    """Returns the user id of all the pod's containers; None if they differ, or if an image defines it."""
    users = {run_as_user(pod, container) for container in all_containers(pod)}
    return users.pop() if len(users) == 1 else None


def must_not_be_root(pod: Pod, container: Container) -> bool:
    """Returns whether `check_run_as_non_root` has to be called, because of runAsNonRoot."""
    context = container.securityContext
    pod_context = pod.spec.securityContext
    if context and context.runAsNonRoot is not None:
        return context.runAsNonRoot
    return bool(pod_context and pod_context.runAsNonRoot)


def check_run_as_non_root(pod: Pod, container: Container, uid: int | None, username: str) -> None:
    """Checks that a container does not run as root. Raises ContainerConfigError.

    `uid` and `username` are those of its image.
    """
    subject = f'(pod: "{pod.metadata.name}_{pod.metadata.namespace}({pod.metadata.uid})", container: {container.name})'
    user = run_as_user(pod, container)
    if user == 0:
        raise ContainerConfigError(f"container's runAsUser breaks non-root policy {subject}")
    if user is None and uid == 0:
        raise ContainerConfigError(f"container has runAsNonRoot and image will run as root {subject}")
    if user is None and uid is None and username:
        reason = f"image has non-numeric user ({username}), cannot verify user is non-root"
        raise ContainerConfigError(f"container has runAsNonRoot and {reason} {subject}")


def run_as_user(pod: Pod, container: Container) -> int | None:
    """Returns runAsUser; None if the image defines the user."""
    if container.securityContext and container.securityContext.runAsUser is not None:
        return container.securityContext.runAsUser
    return pod.spec.securityContext.runAsUser if pod.spec.securityContext else None


def _run_as_group(pod: Pod, container: Container) -> int | None:
    if container.securityContext and container.securityContext.runAsGroup is not None:
        return container.securityContext.runAsGroup
    return pod.spec.securityContext.runAsGroup if pod.spec.securityContext else None


def _selinux_option(options: SELinuxOptions | None) -> cri.SELinuxOption | None:
    if options is None:
        return None
    return cri.SELinuxOption(
        user=options.user or "", role=options.role or "", type=options.type or "", level=options.level or ""
    )


def _seccomp_profile(profile: SeccompProfile, profiles: Path) -> cri.SecurityProfile:
    path = str(profiles / (profile.localhostProfile or "")) if profile.type == "Localhost" else ""
    return cri.SecurityProfile(profile_type=profile.type, localhost_ref=path)


def _namespace_options(pod: Pod) -> cri.NamespaceOption:
    mode = cri.NamespaceMode
    unshared_pid = mode.POD if pod.spec.shareProcessNamespace else mode.CONTAINER
    return cri.NamespaceOption(
        network=mode.NODE if pod.spec.hostNetwork else mode.POD,
        pid=mode.NODE if pod.spec.hostPID else unshared_pid,
        ipc=mode.NODE if pod.spec.hostIPC else mode.POD,
    )
