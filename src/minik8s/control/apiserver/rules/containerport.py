"""Validation of container ports and host ports."""

from collections.abc import Iterator, Sequence

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import port_name_errors
from minik8s.api.validation_causes import duplicate, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    validate_one_of,
    validate_port_number,
)

PROTOCOLS = ("SCTP", "TCP", "UDP")


def validate_ports(ports: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for the ports of one container."""
    taken_names = set()
    causes = []
    for index, port in enumerate(ports):
        port_path = f"{path}[{index}]"
        if name := port.get("name"):
            if errors := port_name_errors(name):
                causes += errors_to_invalid_causes(f"{port_path}.name", name, errors)
            elif name in taken_names:
                causes.append(duplicate(f"{port_path}.name", name))
            taken_names.add(name)
        if container_port := port.get("containerPort"):
            causes += validate_port_number(f"{port_path}.containerPort", container_port)
        else:
            causes.append(required(f"{port_path}.containerPort"))
        if host_port := port.get("hostPort"):
            causes += validate_port_number(f"{port_path}.hostPort", host_port)
        causes += validate_one_of(f"{port_path}.protocol", port.get("protocol", ""), PROTOCOLS)
    return causes


def validate_host_ports(containers: Sequence[Document], path: str) -> list[Cause]:
    """Returns errors for host ports that several containers of a pod use at the same time."""
    taken_addresses = set()
    causes = []
    for host_port_path, host_port, port in _host_ports(containers, path):
        if not host_port:
            continue
        address = f"{port.get('protocol', '')}/{port.get('hostIP', '')}/{host_port}"
        if address in taken_addresses:
            causes.append(duplicate(host_port_path, address))
        taken_addresses.add(address)
    return causes


def validate_host_network_ports(containers: Sequence[Document], path: str, *, is_pod: bool) -> list[Cause]:
    """Returns errors for ports of a pod with hostNetwork, where hostPort must equal containerPort.

    In templates hostPort may be missing, because pods get it by default.
    """
    causes = []
    for host_port_path, host_port, port in _host_ports(containers, path):
        if (host_port or is_pod) and host_port != port.get("containerPort", 0):
            causes.append(invalid(host_port_path, host_port, "must match `containerPort` when `hostNetwork` is true"))
    return causes


def _host_ports(containers: Sequence[Document], path: str) -> Iterator[tuple[str, int, Document]]:
    """Yields the path and the value of each hostPort (0 if it is missing), with the port that it belongs to."""
    for index, container in enumerate(containers):
        for position, port in enumerate(container.get("ports", ())):
            yield f"{path}[{index}].ports[{position}].hostPort", port.get("hostPort", 0), port
