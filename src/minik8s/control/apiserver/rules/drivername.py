"""Validation of the names of CSI drivers and of drivers for dynamic resource allocation."""

from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, too_long

_NAME_BYTES_MAX = 63


def driver_name_errors(name: str, path: str) -> list[Cause]:
    """Returns errors for the name of a driver."""
    causes = [too_long(path, _NAME_BYTES_MAX)] if len(name) > _NAME_BYTES_MAX else []
    return causes + errors_to_invalid_causes(path, name, dns_subdomain_errors(name.lower()))
