"""The device requests of a ResourceClaim or ResourceClaimTemplate: defaults and validation."""

import json

from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_subdomain_errors, label_key_errors, label_value_errors
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    invalid,
    required,
    too_long,
    validate_one_of,
)
from minik8s.control.apiserver.cel.errors import CelError
from minik8s.control.apiserver.cel.types import BOOL, DYN
from minik8s.control.apiserver.rules.devicenames import (
    validate_dns_label_name,
    validate_driver_name,
    validate_fully_qualified_name,
    validate_unique_items,
)

ITEMS_MAX = 32
EFFECTS = ("NoExecute", "NoSchedule", "None")
_ALTERNATIVES_MAX = 8
_EXPRESSION_BYTES_MAX = 10 * 1024
_PARAMETERS_BYTES_MAX = 10 * 1024
_OPERATORS = ("Equal", "Exists")


def default_device_requests(spec: Document) -> None:
    """Fills in the defaults: one device for each request without a count."""
    for request in spec.setdefault("devices", {"requests": None}).get("requests") or ():
        for device_request in [
            *([request["exactly"]] if "exactly" in request else []),
            *request.get("firstAvailable", ()),
        ]:
            device_request.setdefault("allocationMode", "ExactCount")
            if device_request["allocationMode"] == "ExactCount" and not device_request.get("count"):
                device_request["count"] = 1
            for toleration in device_request.get("tolerations", ()):
                toleration.setdefault("operator", "Equal")


def validate_device_requests(spec: Document, path: str) -> list[Cause]:
    """Returns errors for the requests of a claim."""
    devices, here = spec["devices"], f"{path}.devices"
    names = request_names(spec)

    def validate_constraint(constraint: Document, path: str) -> list[Cause]:
        causes = validate_request_references(constraint.get("requests", []), names, f"{path}.requests")
        for field in ("matchAttribute", "distinctAttribute"):  # as upstream, only the first one is checked
            if field in constraint:
                return causes + validate_fully_qualified_name(constraint[field], f"{path}.{field}")
        why = 'exactly one of "matchAttribute" or "distinctAttribute" is required, but multiple fields are set'
        return [*causes, required(path, why)]

    def validate_config(config: Document, path: str) -> list[Cause]:
        causes = validate_request_references(config.get("requests", []), names, f"{path}.requests")
        return causes + validate_configuration(config, path)

    requests = devices.get("requests") or []
    return [
        *validate_unique_items(requests, ITEMS_MAX, _validate_request, f"{here}.requests", _request_name),
        *validate_unique_items(devices.get("constraints", []), ITEMS_MAX, validate_constraint, f"{here}.constraints"),
        *validate_unique_items(devices.get("config", []), ITEMS_MAX, validate_config, f"{here}.config"),
    ]


def request_names(spec: Document) -> set[str]:
    """Returns the names of requests: `gpu`, and `gpu/large` for the alternatives of a request."""
    requests = spec.get("devices", {}).get("requests") or []
    inner = {
        f"{_request_name(request)}/{_request_name(each)}"
        for request in requests
        for each in request.get("firstAvailable", ())
    }
    return inner | {_request_name(request) for request in requests}


def validate_request_references(named: list[str], names: set[str], path: str) -> list[Cause]:
    """Returns errors for a list of requests, which must exist in the claim."""
    return validate_unique_items(
        named, ITEMS_MAX, lambda name, here: validate_request_reference(name, names, here), path, str
    )


def validate_request_reference(name: str, names: set[str], path: str) -> list[Cause]:
    """Returns errors for the name of a request, or of one of its alternatives."""
    parts = name.split("/")
    causes = [cause for part in parts for cause in validate_dns_label_name(part, path)] if len(parts) <= 2 else []
    if name not in names:
        why = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
        causes.append(invalid(path, name, why))
    return causes


def validate_configuration(config: Document, path: str) -> list[Cause]:
    """Returns errors for the opaque device configuration for a driver."""
    if "opaque" not in config:
        return [required(f"{path}.opaque")]
    opaque, here = config["opaque"], f"{path}.opaque.parameters"
    causes = validate_driver_name(opaque.get("driver", ""), f"{path}.opaque.driver")
    parameters = opaque.get("parameters")
    if parameters is None:
        return [*causes, required(here)]
    if len(json.dumps(parameters, ensure_ascii=False, separators=(",", ":")).encode()) > _PARAMETERS_BYTES_MAX:
        return [*causes, too_long(here, _PARAMETERS_BYTES_MAX)]
    return (
        causes
        if isinstance(parameters, dict)
        else [*causes, invalid(here, "<value omitted>", "must be a valid JSON object")]
    )


def validate_selectors(selectors: list[Document], path: str) -> list[Cause]:
    """Returns errors for the CEL selectors of devices."""
    return validate_unique_items(selectors, ITEMS_MAX, _validate_selector, path)


def _request_name(named: Document) -> str:
    return named.get("name", "")


def _validate_selector(selector: Document, path: str) -> list[Cause]:
    if "cel" not in selector:
        return [required(f"{path}.cel")]
    expression, here = selector["cel"].get("expression", ""), f"{path}.cel.expression"
    if len(expression.encode()) > _EXPRESSION_BYTES_MAX:
        return [too_long(here, _EXPRESSION_BYTES_MAX)]
    from minik8s.control.apiserver.cel.device_selectors import (
        selector_result_type,  # Imported late, because it is slow.
    )

    try:
        result = selector_result_type(expression)
    except CelError as error:
        return [invalid(here, expression, f"compilation failed: {error.message}")]
    if result in (BOOL, DYN):
        return []
    return [invalid(here, expression, f"must evaluate to bool or the unknown type, not {result}")]


def _validate_request(request: Document, path: str) -> list[Cause]:
    causes = validate_dns_label_name(_request_name(request), f"{path}.name")
    alternatives = request.get("firstAvailable")
    if "exactly" in request and alternatives:
        why = "exactly one of `exactly` or `firstAvailable` is required, but multiple fields are set"
        return [*causes, invalid(path, None, why)]
    if "exactly" in request:
        return causes + _validate_request_fields(request["exactly"], f"{path}.exactly")
    if alternatives:
        here = f"{path}.firstAvailable"
        return causes + validate_unique_items(
            alternatives, _ALTERNATIVES_MAX, _validate_subrequest, here, _request_name
        )
    return [*causes, required(path, "exactly one of `exactly` or `firstAvailable` is required")]


def _validate_subrequest(request: Document, path: str) -> list[Cause]:
    return validate_dns_label_name(_request_name(request), f"{path}.name") + _validate_request_fields(request, path)


def _validate_request_fields(request: Document, path: str) -> list[Cause]:
    name, here = request.get("deviceClassName", ""), f"{path}.deviceClassName"
    causes = errors_to_invalid_causes(here, name, dns_subdomain_errors(name)) if name else [required(here)]
    causes += validate_selectors(request.get("selectors", []), f"{path}.selectors")
    mode, count = request["allocationMode"], request.get("count", 0)
    causes += validate_one_of(f"{path}.allocationMode", mode, ("All", "ExactCount"))
    if mode == "All" and count:
        causes.append(invalid(f"{path}.count", count, "must not be specified when allocationMode is 'All'"))
    if mode == "ExactCount" and count <= 0:
        causes.append(invalid(f"{path}.count", count, "must be greater than zero"))
    for index, toleration in enumerate(request.get("tolerations", ())):
        causes += _validate_toleration(toleration, f"{path}.tolerations[{index}]")
    return causes


def _validate_toleration(toleration: Document, path: str) -> list[Cause]:
    key, operator, value, effect = (toleration.get(name, "") for name in ("key", "operator", "value", "effect"))
    causes = errors_to_invalid_causes(f"{path}.key", key, label_key_errors(key)) if key else []
    if operator == "Equal":
        causes += errors_to_invalid_causes(f"{path}.value", value, label_value_errors(value))
    elif operator == "Exists" and value:
        causes.append(invalid(f"{path}.value", value, "must be empty for operator `Exists`"))
    else:
        causes += (
            validate_one_of(f"{path}.operator", operator, _OPERATORS) if operator else [required(f"{path}.operator")]
        )
    return causes + (validate_one_of(f"{path}.effect", effect, EFFECTS) if effect else [])
