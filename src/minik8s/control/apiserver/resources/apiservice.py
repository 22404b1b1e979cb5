"""APIService: the server of an API group version: this API server, or an extension API server behind a Service.

Defines its defaults, validation and table columns.
"""

import base64
import json
from typing import Any

from minik8s.api import apiregistration_v1
from minik8s.api.documents import Document, find_condition
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_1035_label_errors, dns_subdomain_errors, path_segment_name_error
from minik8s.api.validation_causes import invalid, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_one_of
from minik8s.control.apiserver.resource import CLIENT_METADATA, Resource
from minik8s.control.apiserver.table_columns import AGE, NAME, Column

AVAILABLE = "Available"
_GROUP_PRIORITY_MAX = 20_000
_VERSION_PRIORITY_MAX = 1_000


def find_available_condition(document: Document) -> Document | None:
    """Returns the condition Available, or None if it was not checked yet."""
    return find_condition(document, AVAILABLE)


def _set_defaults(document: Document) -> None:
    service = document.get("spec", {}).get("service")
    if service is not None:
        service.setdefault("port", 443)


def _prepare_for_create(document: Document) -> None:
    document.pop("status", None)


def _validate(document: Document) -> list[Cause]:
    spec = document.get("spec", {})
    causes = _validate_group_and_version(spec, document["metadata"])
    for field, limit in (("groupPriorityMinimum", _GROUP_PRIORITY_MAX), ("versionPriority", _VERSION_PRIORITY_MAX)):
        value = spec.get(field, 0)
        if not 0 < value <= limit:
            causes.append(invalid(f"spec.{field}", value, f"must be positive and less than {limit}"))
    if spec.get("service") is None:
        return causes + _validate_local(spec)
    return causes + _validate_service_and_tls(spec)


def _validate_group_and_version(spec: Document, metadata: Document) -> list[Cause]:
    """Checks the group and the version, and that the object is named after them, such as `v1.apps`."""
    group = spec.get("group", "")
    version = spec.get("version", "")
    expected_name = f"{version}.{group}"
    causes = []
    if metadata.get("name") != expected_name:
        why = f'must be `spec.version+"."+spec.group`: {json.dumps(expected_name)}'
        causes.append(invalid("metadata.name", metadata.get("name", ""), why))
    if not group and version != "v1":
        why = "only v1 may have an empty group and it better be legacy kube"
        causes.append(required("spec.group", why))
    if group:
        causes += errors_to_invalid_causes("spec.group", group, dns_subdomain_errors(group))
    causes += errors_to_invalid_causes("spec.version", version, dns_1035_label_errors(version))
    return causes


def _validate_local(spec: Document) -> list[Cause]:
    causes = []
    if bundle := spec.get("caBundle"):
        size = f"{len(base64.b64decode(bundle))} bytes"
        causes.append(invalid("spec.caBundle", size, "local APIServices may not have a caBundle"))
    if spec.get("insecureSkipTLSVerify"):
        why = "local APIServices may not have insecureSkipTLSVerify"
        causes.append(invalid("spec.insecureSkipTLSVerify", True, why))
    return causes


def _validate_service_and_tls(spec: Document) -> list[Cause]:
    service = spec["service"]
    causes = [required(f"spec.service.{field}") for field in ("namespace", "name") if not service.get(field)]
    if not 0 < service.get("port", 443) < 65536:
        causes.append(
            invalid("spec.service.port", service["port"], "port is not valid: must be between 1 and 65535, inclusive")
        )
    if spec.get("insecureSkipTLSVerify") and spec.get("caBundle"):
        causes.append(invalid("spec.insecureSkipTLSVerify", True, "may not be true if caBundle is present"))
    return causes


def _validate_status(new: Document, old: Document) -> list[Cause]:
    causes = []
    for index, condition in enumerate(new.get("status", {}).get("conditions", ())):
        path = f"status.conditions[{index}].status"
        causes += validate_one_of(path, condition.get("status", ""), ("True", "False", "Unknown"))
    return causes


def _table_cells(document: Document, now_s: float) -> list[Any]:
    service = document.get("spec", {}).get("service")
    location = f"{service.get('namespace')}/{service.get('name')}" if service else "Local"
    available_condition = find_available_condition(document)
    available = "Unknown" if available_condition is None else available_condition["status"]
    if available_condition and available != "True" and available_condition.get("reason"):
        available = f"{available} ({available_condition['reason']})"
    return [location, available]


APISERVICES = Resource(
    apiregistration_v1.APISERVICES,
    storage_prefix="apiregistration.k8s.io/apiservices",
    needs_revision=True,
    categories=("api-extensions",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Service", description="The Service behind which it is answered, or that it is answered here."),
        Column("Available", description="Whether it is answered, and if not, why."),
        AGE,
    ),
    cells=_table_cells,
    default=_set_defaults,
    first_status=None,
    on_create=_prepare_for_create,
    validate=_validate,
    validate_status=_validate_status,
    validate_name=path_segment_name_error,
    has_generation=False,
    kept_by_status=CLIENT_METADATA,
)
