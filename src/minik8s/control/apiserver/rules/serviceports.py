"""Validation of the ports of a Service, and of conflicts between them."""

from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, label_key_errors
from minik8s.api.validation_causes import duplicate, forbidden, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    validate_one_of,
    validate_port_number,
)
from minik8s.control.apiserver.rules.containerport import PROTOCOLS
from minik8s.control.apiserver.rules.probe import validate_port_reference


def validate_ports(ports: list[Document], path: str) -> list[Cause]:
    """Returns errors for single ports. Their names must be unique."""
    causes = []
    names = set()
    for index, port in enumerate(ports):
        port_path = f"{path}[{index}]"
        name = port.get("name", "")
        if name:
            causes += errors_to_invalid_causes(f"{port_path}.name", name, dns_label_errors(name))
            if name in names:
                causes.append(duplicate(f"{port_path}.name", name))
            names.add(name)
        elif len(ports) > 1:
            causes.append(required(f"{port_path}.name"))
        causes += validate_port_number(f"{port_path}.port", port.get("port", 0))
        causes += validate_one_of(f"{port_path}.protocol", port["protocol"], PROTOCOLS)
        causes += validate_port_reference(port["targetPort"], f"{port_path}.targetPort")
        if "appProtocol" in port:
            causes += errors_to_invalid_causes(
                f"{port_path}.appProtocol", port["appProtocol"], label_key_errors(port["appProtocol"])
            )
    return causes


def validate_port_conflicts(ports: list[Document], path: str, kind: str) -> list[Cause]:
    """Returns errors for duplicate ports or node ports. `kind` is the type of the Service."""
    causes = _validate_no_node_ports(ports, path) if kind == "ClusterIP" else []
    return causes + _validate_unique_node_ports(ports, path) + _validate_unique_ports(ports, path)


def _validate_no_node_ports(ports: list[Document], path: str) -> list[Cause]:
    why = "may not be used when `type` is 'ClusterIP'"
    return [forbidden(f"{path}[{index}].nodePort", why) for index, port in enumerate(ports) if port.get("nodePort")]


def _validate_unique_node_ports(ports: list[Document], path: str) -> list[Cause]:
    causes = []
    taken_node_ports = set()
    for index, port in enumerate(ports):
        node_port = port.get("nodePort")
        if node_port and (port["protocol"], node_port) in taken_node_ports:
            causes.append(duplicate(f"{path}[{index}].nodePort", node_port))
        taken_node_ports.add((port["protocol"], node_port))
    return causes


def _validate_unique_ports(ports: list[Document], path: str) -> list[Cause]:
    causes = []
    taken_ports = set()
    for index, port in enumerate(ports):
        number = port.get("port", 0)
        if (port["protocol"], number) in taken_ports:
            causes.append(duplicate(f"{path}[{index}]", _port_as_go_struct(port["protocol"], number)))
        taken_ports.add((port["protocol"], number))
    return causes


def _port_as_go_struct(protocol: str, port: int) -> dict[str, Any]:
    """Returns a duplicate port as upstream's message shows it: a Go struct with empty fields."""
    return {"Name": "", "Protocol": protocol, "AppProtocol": None, "Port": port, "TargetPort": 0, "NodePort": 0}
