"""Builds the CRI messages that create a pod's sandbox and containers from its spec. Pure."""

from collections.abc import Iterable, Mapping
from pathlib import Path

import msgspec

from minik8s.api.core_v1 import Container, Pod
from minik8s.node.kubelet.lifecycle.restarts import container_hash, is_sidecar, restart_policy
from minik8s.node.kubelet.pods.termination import GRACE_S
from minik8s.node.kubelet.runtime.cri import CONTAINER_NAME, DEFINITION, POD_NAME, POD_NAMESPACE, POD_UID
from minik8s.node.kubelet.spec import resources, security
from minik8s.node.kubelet.spec.hosts import FQDN_MAX
from minik8s.node.kubelet.spec.variable_expansion import expand
from minik8s.node.kubelet.volumes.volumes import BlockDevice, DirectoryMount
from minik8s.wire.cri import api_pb2 as cri

_FILE_NAME_BYTES_MAX = 255
_PROPAGATIONS = {
    "None": cri.MountPropagation.PROPAGATION_PRIVATE,
    "HostToContainer": cri.MountPropagation.PROPAGATION_HOST_TO_CONTAINER,
    "Bidirectional": cri.MountPropagation.PROPAGATION_BIDIRECTIONAL,
}


def log_directory(root: Path, pod: Pod) -> Path:
    """Returns the log directory of a pod, named NAMESPACE_NAME_UID as upstream. A name that does not fit is cut."""
    meta = pod.metadata
    room = _FILE_NAME_BYTES_MAX - len(f"{meta.namespace}__{meta.uid}")
    return root / f"{meta.namespace}_{meta.name[:room]}_{meta.uid}"


def sandbox_config(
    pod: Pod, attempt: int, logs: Path | None, *, hostname: str, dns_config: cri.DNSConfig
) -> cri.PodSandboxConfig:
    """Returns the PodSandboxConfig for RunPodSandbox. If `logs` is None, its containers have no log files."""
    meta = pod.metadata
    spec = pod.spec
    ports = [
        cri.PortMapping(
            protocol=port.protocol or "TCP",
            container_port=port.containerPort,
            host_port=port.hostPort,
            host_ip=port.hostIP or "",
        )
        for container in spec.containers
        for port in container.ports or ()
        if port.hostPort
    ]
    return cri.PodSandboxConfig(
        metadata=cri.PodSandboxMetadata(name=meta.name, uid=meta.uid or "", namespace=meta.namespace, attempt=attempt),
        hostname=hostname,
        log_directory=str(log_directory(logs, pod)) if logs else "",
        dns_config=dns_config,
        port_mappings=ports,
        labels={**(meta.labels or {}), **_pod_identity_labels(pod)},
        annotations={**(meta.annotations or {}), **_node_name_annotation(pod)},
        linux=security.sandbox_security_config(pod),
    )


def _node_name_annotation(pod: Pod) -> dict[str, str]:
    """Returns an annotation that gives our runtime the hostname of a pod on the node's network.

    Nodes may share a machine, so the machine's hostname is not theirs. CRI's `hostname` stays empty, as upstream.
    """
    return {"minik8s.io/node-name": (pod.spec.nodeName or "")[:FQDN_MAX]} if pod.spec.hostNetwork else {}


def container_config(
    pod: Pod,
    container: Container,
    attempt: int,
    env: Mapping[str, str],
    mounts: Iterable[DirectoryMount],
    *,
    profiles: Path,
    host: resources.HostResources,
    target_id: str = "",
    devices: Iterable[BlockDevice] = (),
    cdi_devices: Iterable[str] = (),
) -> cri.ContainerConfig:
    """Returns the ContainerConfig for CreateContainer.

    An ephemeral container may share the processes of the container `target_id`. `profiles` is the directory of the
    node's seccomp profiles, `host` the resources of the node. `cdi_devices` are names that the runtime looks up.
    """
    context = security.container_security_context(pod, container, profiles)
    if target_id:
        context.namespace_options.pid = cri.NamespaceMode.TARGET
        context.namespace_options.target_id = target_id
    grace_s = pod.spec.terminationGracePeriodSeconds
    return cri.ContainerConfig(
        metadata=cri.ContainerMetadata(name=container.name, attempt=attempt),
        image=cri.ImageSpec(image=container.image or "", user_specified_image=container.image or ""),
        command=[expand(part, env) for part in container.command or ()],
        args=[expand(part, env) for part in container.args or ()],
        working_dir=container.workingDir or "",
        envs=[cri.KeyValue(key=key, value=value.encode(errors="surrogateescape")) for key, value in env.items()],
        mounts=[_cri_mount(mount) for mount in mounts],
        devices=[
            cri.Device(container_path=device.container_path, host_path=device.host_path, permissions=device.permissions)
            for device in devices
        ],
        CDI_devices=[cri.CDIDevice(name=name) for name in dict.fromkeys(cdi_devices)],
        labels={**_pod_identity_labels(pod), CONTAINER_NAME: container.name},
        annotations={
            "io.kubernetes.container.restartCount": str(attempt),
            "io.kubernetes.pod.terminationGracePeriod": str(GRACE_S if grace_s is None else grace_s),
            "minik8s.io/restart-policy": restart_policy(pod, container),
            DEFINITION: container_hash(container),
            **_pre_stop_annotations(container),
            **_sidecar_annotations(pod, container),
        },
        log_path=f"{container.name}/{attempt}.log",
        stdin=bool(container.stdin),
        stdin_once=bool(container.stdinOnce),
        tty=bool(container.tty),
        linux=cri.LinuxContainerConfig(
            resources=resources.container_resources(pod, container, host), security_context=context
        ),
    )


def _pod_identity_labels(pod: Pod) -> dict[str, str]:
    meta = pod.metadata  # A static pod has no uid yet while its manifest is checked.
    return {POD_NAME: meta.name, POD_NAMESPACE: meta.namespace, POD_UID: meta.uid or ""}


def _cri_mount(mount: DirectoryMount) -> cri.Mount:
    message = cri.Mount(
        container_path=mount.container_path,
        host_path=mount.host_path,
        readonly=mount.readonly,
        recursive_read_only=mount.is_recursive,
        propagation=_PROPAGATIONS[mount.propagation],
        image_sub_path=mount.image_sub_path,
    )
    if mount.image:
        message.image.image = mount.image
    return message


def _sidecar_annotations(pod: Pod, container: Container) -> dict[str, str]:
    """Returns the annotation with which our runtime stops sidecars last when it stops itself."""
    for index, init in enumerate(pod.spec.initContainers or ()):
        if init.name == container.name and is_sidecar(init):
            return {"minik8s.io/sidecar-index": str(index)}
    return {}


def _pre_stop_annotations(container: Container) -> dict[str, str]:
    """Returns the annotations of upstream's kubelet with which a runtime can run the hook when it stops itself."""
    if not container.lifecycle or not container.lifecycle.preStop:
        return {}
    return {
        "io.kubernetes.container.preStopHandler": msgspec.json.encode(container.lifecycle.preStop).decode(),
        "io.kubernetes.container.ports": msgspec.json.encode(container.ports or []).decode(),
    }
