"""ResourceQuota: limits the total resources and number of objects of a namespace.

Defines its defaults, validation and table columns.
"""

from typing import Any

from minik8s.api import core_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.resource import Resource, default_empty_spec
from minik8s.control.apiserver.rules.resourcenames import (
    is_quota_resource,
    validate_quantity,
    validate_quota_resource_name,
)
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

_COMPUTE = frozenset({"cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"})
_POD_RESOURCES = _COMPUTE | {"pods"}
_RESOURCES_BY_SCOPE = {
    "BestEffort": frozenset({"pods"}),
    "CrossNamespacePodAffinity": _POD_RESOURCES,
    "NotBestEffort": _POD_RESOURCES,
    "NotTerminating": _POD_RESOURCES,
    "PriorityClass": _POD_RESOURCES,
    "Terminating": _POD_RESOURCES,
    "VolumeAttributesClass": frozenset({"persistentvolumeclaims", "requests.storage"}),
}
_CLASS_SCOPES = ("PriorityClass", "VolumeAttributesClass")  # Only these can select by values: the names of classes.
_UNSUPPORTED = "unsupported scope applied to resource"
_ONLY_EXISTS = (
    "must be 'Exists' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, "
    "ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity"
)
_CONFLICTING_SCOPES = ({"BestEffort", "NotBestEffort"}, {"Terminating", "NotTerminating"})


def _validate(quota: Document) -> list[Cause]:
    spec = quota["spec"]
    causes = _validate_quantities(spec.get("hard", {}), "spec.hard")
    causes += _validate_scopes(spec)
    causes += _validate_scope_selector(spec)
    return causes


def _validate_status(new: Document, old: Document) -> list[Cause]:
    status = new.get("status", {})
    causes = _validate_quantities(status.get("hard", {}), "status.hard")
    return causes + _validate_quantities(status.get("used", {}), "status.used")


def _validate_quantities(amounts: dict[str, str], path: str) -> list[Cause]:
    causes = []
    for name, amount in amounts.items():
        amount_path = f"{path}[{name}]"
        causes += validate_quota_resource_name(name, amount_path) + validate_quantity(name, amount, amount_path)
    return causes


def _validate_scopes(spec: Document) -> list[Cause]:
    scopes = spec.get("scopes", [])
    causes = []
    for scope in scopes:
        if scope not in _RESOURCES_BY_SCOPE:
            causes.append(invalid("spec.scopes", scopes, "unsupported scope"))
        causes += [invalid("spec.scopes", scopes, _UNSUPPORTED) for _ in _resources_outside_scope(scope, spec)]
    return causes + _validate_scope_conflicts(set(scopes), scopes)


def _validate_scope_selector(spec: Document) -> list[Cause]:
    selector = spec.get("scopeSelector")
    if selector is None:
        return []
    path = "spec.scopeSelector.matchExpressions"
    causes = []
    expressions = selector.get("matchExpressions", [])
    for expression in expressions:
        scope = expression.get("scopeName", "")
        if scope not in _RESOURCES_BY_SCOPE:
            causes.append(invalid(f"{path}.scopeName", scope, "unsupported scope"))
        causes += [invalid(path, selector, _UNSUPPORTED) for _ in _resources_outside_scope(scope, spec)]
        causes += _validate_operator(expression, path)

    scopes = {expression.get("scopeName") for expression in expressions}
    return causes + _validate_scope_conflicts(scopes, spec.get("scopes"))


def _validate_operator(expression: Document, path: str) -> list[Cause]:
    """Returns errors if the operator of an expression does not go with its scope or its values."""
    scope = expression.get("scopeName", "")
    operator = expression.get("operator", "")
    values = expression.get("values", [])
    causes = []
    if scope in _RESOURCES_BY_SCOPE and scope not in _CLASS_SCOPES and operator != "Exists":
        causes.append(invalid(f"{path}.operator", operator, _ONLY_EXISTS))

    if operator in ("In", "NotIn"):
        if not values:
            why = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
            causes.append(required(f"{path}.values", why))
    elif operator in ("Exists", "DoesNotExist"):
        if values:
            why = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector"
            causes.append(invalid(f"{path}.values", values, why))
    else:
        causes.append(invalid(f"{path}.operator", operator, "not a valid selector operator"))
    return causes


def _resources_outside_scope(scope: str, spec: Document) -> list[str]:
    """Returns the limits of a quota that a scope does not support."""
    resources = _RESOURCES_BY_SCOPE.get(scope)
    if resources is None:
        return []
    return [name for name in spec.get("hard", {}) if is_quota_resource(name) and name not in resources]


def _validate_scope_conflicts(scopes: set[Any], reported_value: Any) -> list[Cause]:
    return [
        invalid("spec.scopes", reported_value, "conflicting scopes") for pair in _CONFLICTING_SCOPES if pair <= scopes
    ]


def _validate_update(new: Document, old: Document) -> list[Cause]:
    scopes = new.get("spec", {}).get("scopes", [])
    old_scopes = old.get("spec", {}).get("scopes", [])
    return [] if set(scopes) == set(old_scopes) else [invalid("spec.scopes", scopes, "field is immutable")]


def _table_cells(quota: Document, now_s: float) -> list[Any]:
    status = quota.get("status", {})
    hard = status.get("hard", {})
    used = status.get("used", {})
    requests = []
    limits = []
    for name in sorted(hard):
        usage = f"{name}: {used.get(name, '0')}/{hard[name]}"
        if name.startswith("limits"):
            limits.append(usage)
        else:
            requests.append(usage)
    return [", ".join(requests), ", ".join(limits)]


RESOURCEQUOTAS = Resource(
    core_v1.RESOURCEQUOTAS,
    returns_deleted=True,
    short_names=("quota",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Request", description="What is requested, of what may be."),
        Column("Limit", description="The sum of limits, of what it may be."),
        AGE,
    ),
    cells=_table_cells,
    default=default_empty_spec,
    validate=_validate,
    validate_update=_validate_update,
    validate_status=_validate_status,
    has_generation=False,
)
