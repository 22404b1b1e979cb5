"""The containers of a pod: defaults and validation.

Resources, ports, mounts, environment, probes and security contexts have modules of their own.
"""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors
from minik8s.control.apiserver.bodies.validation_causes import (
    duplicate,
    errors_to_invalid_causes,
    forbidden,
    invalid,
    required,
    validate_one_of,
)
from minik8s.control.apiserver.rules.container_env import default_env, validate_env, validate_env_from
from minik8s.control.apiserver.rules.containerport import PROTOCOLS as PROTOCOLS
from minik8s.control.apiserver.rules.containerport import validate_host_ports, validate_ports
from minik8s.control.apiserver.rules.image_pull_policy import default_pull_policy
from minik8s.control.apiserver.rules.podcontext import ContainerValidationContext, is_sidecar
from minik8s.control.apiserver.rules.probe import (
    HOOKS,
    PROBES,
    default_probe,
    set_probe_handler_defaults,
    validate_lifecycle,
    validate_probe,
)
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


def default_container(container: Document) -> None:
    """Fills in the defaults, as kube-apiserver, and removes fields of disabled features."""
    container.setdefault("resources", {})
    container["terminationMessagePath"] = container.get("terminationMessagePath") or "/dev/termination-log"
    container["terminationMessagePolicy"] = container.get("terminationMessagePolicy") or "File"
    default_pull_policy(container, container.get("image", ""))
    for port in container.get("ports", ()):
        port["protocol"] = port.get("protocol") or "TCP"
    default_env(container.get("env", ()))
    for name in PROBES:
        if name in container:
            default_probe(container[name])
    if lifecycle := container.get("lifecycle"):
        for name in HOOKS:
            if hook := lifecycle.get(name):
                set_probe_handler_defaults(hook)
        if lifecycle.pop("stopSignal", None) is not None and not lifecycle:
            del container["lifecycle"]


def validate_containers(containers: Sequence[Document], path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for the regular containers of a pod."""
    if not containers:
        return [required(path)]
    causes = []
    names = set()
    for index, container in enumerate(containers):
        here, name = f"{path}[{index}]", container.get("name", "")
        causes += validate_container(container, here, context)
        if name in names:
            causes.append(duplicate(f"{here}.name", name))
        names.add(name)
        causes += _validate_probes_and_hooks(container, here, context)
        causes += validate_container_restart(container, here)
    return causes + validate_host_ports(containers, path)


def validate_init_containers(
    containers: Sequence[Document], path: str, context: ContainerValidationContext, *, names: set[str]
) -> list[Cause]:
    """Returns errors for init containers. `names` has the names of other containers; theirs are added."""
    causes = []
    for index, container in enumerate(containers):
        here, name = f"{path}[{index}]", container.get("name", "")
        causes += validate_container(container, here, context) + validate_container_restart(
            container, here, is_init=True
        )
        if name in names:
            causes.append(duplicate(f"{here}.name", name))
        elif name:
            names.add(name)
        causes += validate_host_ports([container], path)
        if is_sidecar(container):
            causes += _validate_probes_and_hooks(container, here, context)
        else:
            causes += [
                forbidden(f"{here}.{name}", _NOT_FOR_INIT) for name in ("lifecycle", *PROBES) if name in container
            ]
        causes += validate_init_resize_policy(container, here)
    return causes


def validate_container(container: Document, path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for fields that all types of containers have."""
    name = container.get("name", "")
    causes = (
        errors_to_invalid_causes(f"{path}.name", name, dns_label_errors(name)) if name else [required(f"{path}.name")]
    )
    if not container.get("image"):
        causes.append(required(f"{path}.image"))
    policy = container.get("terminationMessagePolicy", "")
    causes += validate_one_of(f"{path}.terminationMessagePolicy", policy, _MESSAGE_POLICIES)
    causes += validate_ports(container.get("ports", ()), f"{path}.ports")
    causes += validate_env(container.get("env", ()), f"{path}.env")
    causes += validate_env_from(container.get("envFrom", ()), f"{path}.envFrom")
    causes += validate_mounts(container, f"{path}.volumeMounts", context)
    causes += validate_devices(container, f"{path}.volumeDevices", context)
    causes += validate_one_of(f"{path}.imagePullPolicy", container.get("imagePullPolicy", ""), PULL_POLICIES)
    causes += validate_resources(container.get("resources", {}), f"{path}.resources", context.claims)
    if "resizePolicy" in container:
        causes += validate_resize_policy(
            container["resizePolicy"], f"{path}.resizePolicy", pod_restarts=context.restart_policy
        )
    if "securityContext" in container:
        causes += validate_container_security(
            container["securityContext"], f"{path}.securityContext", has_own_users=context.has_own_users
        )
    return causes


def _validate_probes_and_hooks(container: Document, path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for fields that only regular containers and sidecars have, such as probes."""
    causes = []
    if "lifecycle" in container:
        causes += validate_lifecycle(container["lifecycle"], f"{path}.lifecycle", context.grace_s)
    for name in PROBES:
        if name in container:
            causes += validate_probe(name, container[name], f"{path}.{name}")
    return causes


def validate_image(container: Document, path: str) -> list[Cause]:
    """Returns errors for the image of a pod's container. Only templates may have spaces around it."""
    image = container.get("image", "")
    if image == image.strip():
        return []
    return [invalid(f"{path}.image", image, "must not have leading or trailing whitespace")]
