"""LimitRange: minimum, maximum and default resources for the pods, containers and claims of a namespace.

Defines its defaults and validation.
"""

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import label_key_errors
from minik8s.api.syntax.quantity import parse
from minik8s.api.validation_causes import duplicate, forbidden, invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.resourcenames import (
    is_overcommit_allowed,
    validate_container_resource_name,
    validate_resource_name,
)

# The fields of a limit. Each maps resource names to amounts, as in `max: {cpu: "2"}`.
_BOUNDS = ("max", "min", "default", "defaultRequest", "maxLimitRequestRatio")
_TYPES = ("Container", "PersistentVolumeClaim", "Pod")


def _set_defaults(limit_range: Document) -> None:
    """Fills in missing default limits and requests of containers from `max`, `default` and `min`."""
    for item in limit_range.setdefault("spec", {}).setdefault("limits", None) or ():
        if item.get("type") != "Container":
            continue
        # In each union, the later source takes precedence.
        item["default"] = item.get("max", {}) | item.get("default", {})
        item["defaultRequest"] = item.get("min", {}) | item["default"] | item.get("defaultRequest", {})
        for bound in ("default", "defaultRequest"):
            if not item[bound]:
                del item[bound]


def _prepare_for_create(limit_range: Document) -> None:
    # As upstream: the name defaults to the uid.
    metadata = limit_range["metadata"]
    if not metadata.get("name") and "uid" in metadata:
        metadata["name"] = metadata["uid"]


def _validate(limit_range: Document) -> list[Cause]:
    causes = []
    earlier_types = set()
    for index, item in enumerate(limit_range["spec"]["limits"] or ()):
        path = f"spec.limits[{index}]"
        limit_type = item.get("type", "")
        causes += _validate_type(limit_type, f"{path}.type")
        if limit_type in earlier_types:
            causes.append(duplicate(f"{path}.type", limit_type))
        earlier_types.add(limit_type)
        causes += _validate_item(item, limit_type, path)
    return causes


def _validate_type(limit_type: str, path: str) -> list[Cause]:
    causes = errors_to_invalid_causes(path, limit_type, label_key_errors(limit_type))
    if not causes and "/" not in limit_type and limit_type not in _TYPES:
        causes.append(invalid(path, limit_type, "must be a standard limit type or fully qualified"))
    return causes


def _validate_item(item: Document, limit_type: str, path: str) -> list[Cause]:
    amounts_by_bound: dict[str, dict[str, str]] = {bound: item.get(bound, {}) for bound in _BOUNDS}
    causes = []
    if limit_type == "Pod":
        for bound in ("default", "defaultRequest"):
            if amounts_by_bound.pop(bound):  # A forbidden field is not checked any further.
                causes.append(forbidden(f"{path}.{bound}", "may not be specified when `type` is 'Pod'"))
    if limit_type == "PersistentVolumeClaim" and "storage" not in amounts_by_bound["min"] | amounts_by_bound["max"]:
        why = "either minimum or maximum storage value is required, but neither was provided"
        causes.append(required(f"{path}.limits", why))
    return causes + _validate_amounts(amounts_by_bound, limit_type, path)


def _validate_amounts(amounts_by_bound: dict[str, dict[str, str]], limit_type: str, path: str) -> list[Cause]:
    """Checks the names of the resources in one limit, and that the bounds of each resource agree."""
    validate_name = validate_container_resource_name if limit_type in ("Container", "Pod") else validate_resource_name
    causes = []
    bounds_by_resource: dict[str, dict[str, str]] = {}  # as in {"cpu": {"min": "1", "max": "2"}}
    for bound, amounts in amounts_by_bound.items():
        for name, amount in amounts.items():
            causes += validate_name(name, f"{path}.{bound}[{name}]")
            bounds_by_resource.setdefault(name, {})[bound] = amount

    for name, bounds in sorted(bounds_by_resource.items()):
        causes += _validate_order(bounds, name, path)
        if "maxLimitRequestRatio" in bounds:
            causes += _validate_ratio(bounds, f"{path}.maxLimitRequestRatio[{name}]")
        causes += _validate_overcommit(bounds, name, path)
    return causes


def _validate_order(bounds: dict[str, str], name: str, path: str) -> list[Cause]:
    """Returns errors unless min <= defaultRequest <= default <= max, for those that one resource has."""
    minimum = bounds.get("min")
    request = bounds.get("defaultRequest")
    default = bounds.get("default")
    maximum = bounds.get("max")
    request_path = f"{path}.defaultRequest[{name}]"
    default_path = f"{path}.default[{name}]"

    causes = []
    if _exceeds(minimum, maximum):
        causes.append(
            invalid(f"{path}.min[{name}]", minimum, f"min value {minimum} is greater than max value {maximum}")
        )
    if _exceeds(minimum, request):
        why = f"min value {minimum} is greater than default request value {request}"
        causes.append(invalid(request_path, request, why))
    if _exceeds(request, maximum):
        why = f"default request value {request} is greater than max value {maximum}"
        causes.append(invalid(request_path, request, why))
    if _exceeds(request, default):
        why = f"default request value {request} is greater than default limit value {default}"
        causes.append(invalid(request_path, request, why))
    if _exceeds(minimum, default):
        causes.append(invalid(default_path, minimum, f"min value {minimum} is greater than default value {default}"))
    if _exceeds(default, maximum):
        causes.append(invalid(default_path, maximum, f"default value {default} is greater than max value {maximum}"))
    return causes


def _exceeds(amount: str | None, bound: str | None) -> bool:
    return amount is not None and bound is not None and parse(amount) > parse(bound)


def _validate_ratio(bounds: dict[str, str], path: str) -> list[Cause]:
    ratio = bounds["maxLimitRequestRatio"]
    causes = []
    if parse(ratio) < 1:
        causes.append(invalid(path, ratio, f"ratio {ratio} is less than 1"))
    if "min" in bounds and "max" in bounds and parse(bounds["min"]) != 0:
        ratio_max = parse(bounds["max"]) / parse(bounds["min"])
        if parse(ratio) > ratio_max:
            causes.append(invalid(path, ratio, f"ratio {ratio} is greater than max/min = {float(ratio_max):f}"))
    return causes


def _validate_overcommit(bounds: dict[str, str], name: str, path: str) -> list[Cause]:
    default = bounds.get("default")
    request = bounds.get("defaultRequest")
    if default and request and not is_overcommit_allowed(name) and parse(default) != parse(request):
        why = f"default value {default} must equal to defaultRequest value {request} in {name}"
        return [invalid(f"{path}.defaultRequest[{name}]", request, why)]
    return []


LIMITRANGES = Resource(
    core_v1.LIMITRANGES,
    short_names=("limits",),
    default=_set_defaults,
    on_create=_prepare_for_create,
    validate=_validate,
    has_generation=False,
    allows_create_on_update=True,
)
