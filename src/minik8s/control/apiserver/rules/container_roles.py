"""Validation of a pod's containers in each of their roles: regular, init, sidecar and ephemeral. Pure.

Resources, ports, mounts, environment, probes and security contexts have modules of their own.
"""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors
from minik8s.api.validation_causes import duplicate, forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import not_found, validate_one_of, validate_required_text
from minik8s.control.apiserver.rules.container_env import validate_env, validate_env_from
from minik8s.control.apiserver.rules.containerport import validate_host_ports, validate_ports
from minik8s.control.apiserver.rules.podcontext import ContainerValidationContext, is_sidecar
from minik8s.control.apiserver.rules.probe import PROBES, validate_lifecycle, validate_probe
from minik8s.control.apiserver.rules.resource_requirements import validate_resources
from minik8s.control.apiserver.rules.restartpolicy import (
    validate_container_restart,
    validate_init_resize_policy,
    validate_resize_policy,
)
from minik8s.control.apiserver.rules.securitycontext import validate_container_security
from minik8s.control.apiserver.rules.volumemount import validate_devices, validate_mounts
from minik8s.control.apiserver.rules.volumesource import PULL_POLICIES

_MESSAGE_POLICIES = ("File", "FallbackToLogsOnError")
_NOT_FOR_INIT = "may not be set for init containers without restartPolicy=Always"
_NOT_FOR_EPHEMERAL = "cannot be set for an Ephemeral Container"


def validate_regular_list(containers: Sequence[Document], path: str, pod: ContainerValidationContext) -> list[Cause]:
    """Returns errors for each of `spec.containers`."""
    taken_names = set()
    causes = []
    for index, container in enumerate(containers):
        container_path = f"{path}[{index}]"
        name = container.get("name", "")
        causes += validate_common_fields(container, container_path, pod)
        if name in taken_names:
            causes.append(duplicate(f"{container_path}.name", name))
        taken_names.add(name)
        causes += _validate_hooks_and_probes(container, container_path, pod)
        causes += validate_container_restart(container, container_path)
    return causes


def validate_init_list(
    containers: Sequence[Document], path: str, pod: ContainerValidationContext, other_names: set[str]
) -> list[Cause]:
    """Returns errors for each of `spec.initContainers`. `other_names` are those of the regular containers."""
    taken_names = set(other_names)
    causes = []
    for index, container in enumerate(containers):
        container_path = f"{path}[{index}]"
        name = container.get("name", "")
        causes += validate_common_fields(container, container_path, pod)
        causes += validate_container_restart(container, container_path, is_init=True)
        if name in taken_names:
            causes.append(duplicate(f"{container_path}.name", name))
        if name:
            taken_names.add(name)
        # As in kube-apiserver, this error names the first init container, whichever has it.
        causes += validate_host_ports([container], path)

        if is_sidecar(container):
            causes += _validate_hooks_and_probes(container, container_path, pod)
            continue
        for field in ("lifecycle", *PROBES):
            if field in container:
                causes.append(forbidden(f"{container_path}.{field}", _NOT_FOR_INIT))
        causes += validate_init_resize_policy(container, container_path)
    return causes


def validate_ephemeral_list(
    containers: Sequence[Document], path: str, pod: ContainerValidationContext, other_names: set[str]
) -> list[Cause]:
    """Returns errors for each of `spec.ephemeralContainers`. `other_names` are those of all other containers."""
    taken_names = set(other_names)
    causes = []
    for index, container in enumerate(containers):
        container_path = f"{path}[{index}]"
        name = container.get("name", "")
        causes += validate_common_fields(container, container_path, pod)
        causes += validate_image(container, container_path)
        if name in taken_names:
            causes.append(duplicate(f"{container_path}.name", name))
        taken_names.add(name)

        target = container.get("targetContainerName")
        if target and target not in other_names:
            causes.append(not_found(f"{container_path}.targetContainerName", target))
        causes += _forbid_in_ephemeral_container(container, container_path)
    return causes


def validate_common_fields(container: Document, path: str, pod: ContainerValidationContext) -> list[Cause]:
    """Returns errors for the fields that have the same rules in every role."""
    causes = validate_required_text(f"{path}.name", container.get("name", ""), dns_label_errors)
    if not container.get("image"):
        causes.append(required(f"{path}.image"))
    message_policy = container.get("terminationMessagePolicy", "")
    causes += validate_one_of(f"{path}.terminationMessagePolicy", message_policy, _MESSAGE_POLICIES)

    if "ports" in container:
        causes += validate_ports(container["ports"], f"{path}.ports")
    if "env" in container:
        causes += validate_env(container["env"], f"{path}.env")
    if "envFrom" in container:
        causes += validate_env_from(container["envFrom"], f"{path}.envFrom")
    if "volumeMounts" in container:
        causes += validate_mounts(container, f"{path}.volumeMounts", pod)
    if "volumeDevices" in container:
        causes += validate_devices(container, f"{path}.volumeDevices", pod)
    causes += validate_one_of(f"{path}.imagePullPolicy", container.get("imagePullPolicy", ""), PULL_POLICIES)

    if "resources" in container:
        causes += validate_resources(container["resources"], f"{path}.resources", pod.claims)
    if "resizePolicy" in container:
        policies = container["resizePolicy"]
        causes += validate_resize_policy(policies, f"{path}.resizePolicy", pod_restarts=pod.restart_policy)
    if "securityContext" in container:
        security = container["securityContext"]
        causes += validate_container_security(security, f"{path}.securityContext", has_own_users=pod.has_own_users)
    return causes


def validate_image(container: Document, path: str) -> list[Cause]:
    """Returns errors for the image of a pod's container. Only templates may have spaces around it."""
    image = container.get("image", "")
    if image == image.strip():
        return []
    return [invalid(f"{path}.image", image, "must not have leading or trailing whitespace")]


def _validate_hooks_and_probes(container: Document, path: str, pod: ContainerValidationContext) -> list[Cause]:
    causes = []
    if "lifecycle" in container:
        causes += validate_lifecycle(container["lifecycle"], f"{path}.lifecycle", pod.grace_s)
    for field in PROBES:
        if field in container:
            causes += validate_probe(field, container[field], f"{path}.{field}")
    return causes


def _forbid_in_ephemeral_container(container: Document, path: str) -> list[Cause]:
    causes = []
    for field in ("ports", "resources"):
        if container.get(field):  # These may be present if they are empty.
            causes.append(forbidden(f"{path}.{field}", _NOT_FOR_EPHEMERAL))
    for field in ("resizePolicy", "restartPolicy", "restartPolicyRules", *PROBES, "lifecycle"):
        if field in container:
            causes.append(forbidden(f"{path}.{field}", _NOT_FOR_EPHEMERAL))
    for index, mount in enumerate(container.get("volumeMounts", ())):
        for field in ("subPath", "subPathExpr"):
            if mount.get(field):
                causes.append(forbidden(f"{path}.volumeMounts[{index}].{field}", _NOT_FOR_EPHEMERAL))
    return causes
