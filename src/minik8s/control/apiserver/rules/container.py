"""The containers of a pod: defaults and validation.

The rules are in `container_roles`.
"""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import required
from minik8s.control.apiserver.rules.container_env import default_env
from minik8s.control.apiserver.rules.container_roles import (
    validate_init_list,
    validate_regular_list,
)
from minik8s.control.apiserver.rules.containerport import validate_host_ports
from minik8s.control.apiserver.rules.image_pull_policy import default_pull_policy
from minik8s.control.apiserver.rules.podcontext import ContainerValidationContext
from minik8s.control.apiserver.rules.probe import HOOKS, PROBES, default_probe, set_probe_handler_defaults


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
    if container.get("lifecycle"):
        _default_lifecycle(container)


def _default_lifecycle(container: Document) -> None:
    lifecycle = container["lifecycle"]
    for name in HOOKS:
        if hook := lifecycle.get(name):
            set_probe_handler_defaults(hook)
    stop_signal = lifecycle.pop("stopSignal", None)  # Its feature is disabled.
    if stop_signal is not None and not lifecycle:
        del container["lifecycle"]


def validate_containers(containers: Sequence[Document], path: str, context: ContainerValidationContext) -> list[Cause]:
    """Returns errors for the regular containers of a pod."""
    if not containers:
        return [required(path)]
    return validate_regular_list(containers, path, context) + validate_host_ports(containers, path)


def validate_init_containers(
    containers: Sequence[Document], path: str, context: ContainerValidationContext, *, names: set[str]
) -> list[Cause]:
    """Returns errors for init containers. `names` has the names of other containers; theirs are added."""
    causes = validate_init_list(containers, path, context, names)
    names.update(container["name"] for container in containers if container.get("name"))
    return causes
