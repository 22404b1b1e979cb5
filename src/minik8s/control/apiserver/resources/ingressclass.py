"""IngressClass: the controller that implements the Ingresses of a class.

Defines its defaults, validation and table columns.
"""

from typing import Any

from minik8s.api import networking_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors
from minik8s.api.validation_causes import forbidden, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    too_long,
    validate_immutable,
    validate_one_of,
)
from minik8s.control.apiserver.resource import Resource
from minik8s.control.apiserver.rules.domain_prefixed_path import validate_domain_path
from minik8s.control.apiserver.rules.object_reference import validate_reference
from minik8s.control.apiserver.table_columns import AGE, NAME, NONE, Column

_CONTROLLER_BYTES_MAX = 250


def _set_defaults(ingressclass: Document) -> None:
    parameters = ingressclass.setdefault("spec", {}).get("parameters")
    if parameters is not None:
        parameters["scope"] = parameters.get("scope") or "Cluster"


def _validate(ingressclass: Document) -> list[Cause]:
    spec = ingressclass["spec"]
    controller = spec.get("controller", "")
    causes = []
    if len(controller) > _CONTROLLER_BYTES_MAX:
        causes.append(too_long("spec.controller", _CONTROLLER_BYTES_MAX))
    causes += validate_domain_path(controller, "spec.controller") if controller else [required("spec.controller")]
    parameters = spec.get("parameters")
    if parameters is None:
        return causes
    return causes + validate_reference(parameters, "spec.parameters") + _validate_scope(parameters, "spec.parameters")


def _validate_scope(parameters: Document, path: str) -> list[Cause]:
    scope = parameters["scope"]
    namespace = parameters.get("namespace")
    causes = validate_one_of(f"{path}.scope", scope, ("Cluster", "Namespace"))
    if scope == "Namespace" and namespace is None:
        causes.append(required(f"{path}.namespace", "`parameters.scope` is set to 'Namespace'"))
    elif scope == "Namespace":
        causes += errors_to_invalid_causes(f"{path}.namespace", namespace, dns_label_errors(namespace or ""))
    elif scope == "Cluster" and namespace is not None:
        causes.append(forbidden(f"{path}.namespace", "`parameters.scope` is set to 'Cluster'"))
    return causes


def _validate_update(new: Document, old: Document) -> list[Cause]:
    return validate_immutable("spec.controller", new["spec"].get("controller"), old.get("spec", {}).get("controller"))


def _parameters_cell(spec: Document) -> str:
    parameters = spec.get("parameters")
    if parameters is None:
        return NONE
    kind = parameters.get("kind", "")
    if group := parameters.get("apiGroup"):
        kind = f"{kind}.{group}"
    return f"{kind}/{parameters.get('name', '')}"


def _table_cells(ingressclass: Document, now_s: float) -> list[Any]:
    spec = ingressclass.get("spec", {})
    return [spec.get("controller", ""), _parameters_cell(spec)]


INGRESSCLASSES = Resource(
    networking_v1.INGRESSCLASSES,
    columns=(
        NAME,
        Column("Controller", description="Who serves the class."),
        Column("Parameters", description="The object that configures it."),
        AGE,
    ),
    cells=_table_cells,
    default=_set_defaults,
    validate=_validate,
    validate_update=_validate_update,
)
