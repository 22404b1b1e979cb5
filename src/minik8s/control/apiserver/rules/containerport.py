"""Validation of container ports and host ports."""

from collections.abc import Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import port_name_errors
from minik8s.control.apiserver.bodies.validation_causes import (
    duplicate,
    errors_to_invalid_causes,
    invalid,
    required,
    validate_one_of,
    validate_port_number,
)

PROTOCOLS = ("SCTP", "TCP", "UDP")


def validate_ports(ports: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for the ports of one container."""
    causes = []
    names = set()
    for index, port in enumerate(ports):
        here = f"{path}[{index}]"
        if name := port.get("name", ""):
            if errors := port_name_errors(name):
                causes += errors_to_invalid_causes(f"{here}.name", name, errors)
            elif name in names:
                causes.append(duplicate(f"{here}.name", name))
            names.add(name)
        number = port.get("containerPort", 0)
        causes += (
            validate_port_number(f"{here}.containerPort", number) if number else [required(f"{here}.containerPort")]
        )
        if port.get("hostPort"):
            causes += validate_port_number(f"{here}.hostPort", port["hostPort"])
        causes += validate_one_of(f"{here}.protocol", port.get("protocol", ""), PROTOCOLS)
    return causes


def validate_host_ports(containers: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for host ports that several containers of a pod use at the same time."""
    causes = []
    taken = set()
    for i, container in enumerate(containers):
        for j, port in enumerate(container.get("ports", ())):
            if not port.get("hostPort"):
                continue
            key = f"{port.get('protocol', '')}/{port.get('hostIP', '')}/{port['hostPort']}"
            if key in taken:
                causes.append(duplicate(f"{path}[{i}].ports[{j}].hostPort", key))
            taken.add(key)
    return causes


def validate_host_network_ports(containers: Sequence[Document], path: str, *, is_pod: bool) -> list[Cause]:
    """Returns errors for ports of a pod with hostNetwork, where hostPort must equal containerPort.

    In templates hostPort may be missing, because pods get it by default.
    """
    causes = []
    for i, container in enumerate(containers):
        for j, port in enumerate(container.get("ports", ())):
            host_port = port.get("hostPort", 0)
            if (is_pod or host_port) and host_port != port.get("containerPort", 0):
                why = "must match `containerPort` when `hostNetwork` is true"
                causes.append(invalid(f"{path}[{i}].ports[{j}].hostPort", host_port, why))
    return causes
