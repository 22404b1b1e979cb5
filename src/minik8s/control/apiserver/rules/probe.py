"""Probes and lifecycle hooks of containers: defaults and validation."""

import re
from typing import Any

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import port_name_errors
from minik8s.api.validation_causes import forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    validate_non_negative,
    validate_one_of,
    validate_port_number,
)

PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
HOOKS = ("postStart", "preStop")
_HANDLERS = ("exec", "httpGet", "tcpSocket", "grpc", "sleep")
_NON_NEGATIVE_FIELDS = (
    "initialDelaySeconds",
    "timeoutSeconds",
    "periodSeconds",
    "successThreshold",
    "failureThreshold",
)
_DEFAULTS = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}
_HEADER = re.compile("[-A-Za-z0-9]+")
_INVALID_HEADER = (
    "a valid HTTP header must consist of alphanumeric characters or '-' "
    "(e.g. 'X-Header-Name', regex used for validation is '[-A-Za-z0-9]+')"
)


def default_probe(probe: Document) -> None:
    """Fills in the defaults, as kube-apiserver."""
    for name, value in _DEFAULTS.items():
        if not probe.get(name):
            probe[name] = value
    set_probe_handler_defaults(probe)


def set_probe_handler_defaults(handler: Document) -> None:
    """Fills in the path and scheme of an httpGet action."""
    if (request := handler.get("httpGet")) is not None:
        request["path"] = request.get("path") or "/"
        request["scheme"] = request.get("scheme") or "HTTP"
    if (grpc := handler.get("grpc")) is not None:
        grpc.setdefault("service", "")


def validate_probe(name: str, probe: Document, path: str) -> list[Cause]:
    """Returns errors for a liveness, readiness or startup probe."""
    causes = validate_handler(probe, path)
    for field in _NON_NEGATIVE_FIELDS:
        causes += validate_non_negative(f"{path}.{field}", probe.get(field, 0))
    grace_s = probe.get("terminationGracePeriodSeconds")
    grace_path = f"{path}.terminationGracePeriodSeconds"
    if grace_s is not None and grace_s <= 0:
        causes.append(invalid(grace_path, grace_s, "must be greater than 0"))
    if name == "readinessProbe":
        if grace_s is not None:
            causes.append(invalid(grace_path, grace_s, "must not be set for readinessProbes"))
    elif probe.get("successThreshold", 1) != 1:
        causes.append(invalid(f"{path}.successThreshold", probe["successThreshold"], "must be 1"))
    return causes


def validate_lifecycle(lifecycle: Document, path: str, grace_s: int) -> list[Cause]:
    """Returns errors for the lifecycle hooks of a container. `grace_s` is the termination grace period."""
    causes = []
    for hook in HOOKS:
        if hook in lifecycle:
            causes += validate_handler(lifecycle[hook], f"{path}.{hook}", grace_s=grace_s)
    return causes


def validate_handler(handler: Document, path: str, *, grace_s: int = 0) -> list[Cause]:
    """Returns errors for the action of a probe or hook, of which exactly one is required."""
    present = [name for name in _HANDLERS if name in handler]
    if not present:
        return [required(path, "must specify a handler type")]
    kind, *extra_kinds = present
    action = handler[kind]
    action_path = f"{path}.{kind}"
    causes: list[Cause] = []
    match kind:
        case "exec" if not action.get("command"):
            causes.append(required(f"{action_path}.command"))
        case "httpGet":
            causes += _validate_http_get(action, action_path)
        case "tcpSocket":
            causes += validate_port_reference(action.get("port", 0), f"{action_path}.port")
        case "grpc":
            causes += validate_port_number(f"{action_path}.port", action.get("port", 0))
        case "sleep" if not 0 <= action.get("seconds", 0) <= grace_s:
            why = f"must be non-negative and less than terminationGracePeriodSeconds ({grace_s})"
            causes.append(invalid(action_path, action.get("seconds", 0), why))
    for extra_kind in extra_kinds:
        causes.append(forbidden(f"{path}.{extra_kind}", "may not specify more than 1 handler type"))
    return causes


def _validate_http_get(request: Document, path: str) -> list[Cause]:
    causes = [] if request.get("path") else [required(f"{path}.path")]
    causes += validate_port_reference(request.get("port", 0), f"{path}.port")
    causes += validate_one_of(f"{path}.scheme", request.get("scheme", ""), ("HTTP", "HTTPS"))
    for header in request.get("httpHeaders", ()):
        if not _HEADER.fullmatch(name := header.get("name", "")):
            causes.append(invalid(f"{path}.httpHeaders", name, _INVALID_HEADER))
    return causes


def validate_port_reference(port: Any, path: str) -> list[Cause]:
    """Returns errors for a port given by number or by name."""
    if isinstance(port, int):
        return validate_port_number(path, port)
    return errors_to_invalid_causes(path, port, port_name_errors(port))
