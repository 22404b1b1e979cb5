"""Ingress: routes external HTTP requests to Services by host and path.

Defines its defaults, validation and table columns.
"""

from typing import Any

from minik8s.api import networking_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, dns_subdomain_errors, port_name_errors, wildcard_dns_errors
from minik8s.api.validation_causes import invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import (
    errors_to_invalid_causes,
    validate_port_number,
    validate_required_text,
)
from minik8s.control.apiserver.resource import Resource, default_empty_spec
from minik8s.control.apiserver.rules.ip_addresses import parse_address
from minik8s.control.apiserver.rules.object_reference import validate_reference
from minik8s.control.apiserver.rules.servicestatus import balancer_cell, balancer_warnings, validate_ingress_status
from minik8s.control.apiserver.table_columns import AGE, NAME, NONE, Column

_CLASS_ANNOTATION = "kubernetes.io/ingress.class"
_PATH_TYPES = ("Exact", "ImplementationSpecific", "Prefix")
_FORBIDDEN_IN_PATHS = ("//", "/./", "/../", "%2f", "%2F")
_FORBIDDEN_ENDS = ("/..", "/.")
_HOSTS_SHOWN = 3


def _validate(ingress: Document) -> list[Cause]:
    spec = ingress["spec"]
    rules = spec.get("rules", [])
    default = spec.get("defaultBackend")
    causes = []
    if not rules and default is None:
        causes.append(invalid("spec", spec.get("rules"), "either `defaultBackend` or `rules` must be specified"))
    if default is not None:
        causes += _validate_backend(default, "spec.defaultBackend")
    for index, rule in enumerate(rules):
        causes += _validate_rule(rule, f"spec.rules[{index}]")
    for index, tls in enumerate(spec.get("tls", ())):
        for host_index, host in enumerate(tls.get("hosts", ())):
            causes += _validate_host(host, f"spec.tls[{index}].hosts[{host_index}]")
        if name := tls.get("secretName"):
            causes += errors_to_invalid_causes(f"spec.tls[{index}].secretName", name, dns_subdomain_errors(name))
    if "ingressClassName" in spec:
        name = spec["ingressClassName"]
        causes += errors_to_invalid_causes("spec.ingressClassName", name, dns_subdomain_errors(name))
    return causes


def _validate_rule(rule: Document, path: str) -> list[Cause]:
    causes = []
    if host := rule.get("host"):
        if parse_address(host) is not None:
            causes.append(invalid(f"{path}.host", host, "must be a DNS name, not an IP address"))
        causes += _validate_host(host, f"{path}.host")
    if "http" not in rule:
        return causes
    paths = rule["http"].get("paths", [])
    if not paths:
        causes.append(required(f"{path}.http.paths"))
    for index, item in enumerate(paths):
        causes += _validate_path(item, f"{path}.http.paths[{index}]")
    return causes


def _validate_host(host: str, path: str) -> list[Cause]:
    errors = wildcard_dns_errors(host) if "*" in host else dns_subdomain_errors(host)
    return errors_to_invalid_causes(path, host, errors)


def _validate_path(item: Document, path: str) -> list[Cause]:
    path_type = item.get("pathType", "")
    url_path = item.get("path", "")
    if not path_type:
        return [required(f"{path}.pathType", "pathType must be specified")]
    causes = []
    if path_type not in _PATH_TYPES:
        causes.append(not_supported(f"{path}.pathType", path_type, _PATH_TYPES))
    elif path_type == "ImplementationSpecific":
        if url_path and not url_path.startswith("/"):
            causes.append(invalid(f"{path}.path", url_path, "must be an absolute path"))
    else:
        causes += errors_to_invalid_causes(f"{path}.path", url_path, _strict_path_errors(url_path))
    return causes + _validate_backend(item.get("backend", {}), f"{path}.backend")


def _strict_path_errors(url_path: str) -> list[str]:
    """Returns what is wrong with a path of the type Exact or Prefix."""
    errors = [] if url_path.startswith("/") else ["must be an absolute path"]
    errors += [f"must not contain '{part}'" for part in _FORBIDDEN_IN_PATHS if part in url_path]
    errors += [f"cannot end with '{end}'" for end in _FORBIDDEN_ENDS if url_path.endswith(end)]
    return errors


def _validate_backend(backend: Document, path: str) -> list[Cause]:
    service = backend.get("service")
    resource = backend.get("resource")
    if service is not None and resource is not None:
        return [invalid(path, "", "cannot set both resource and service backends")]
    if resource is not None:
        return validate_reference(resource, f"{path}.resource")
    if service is None:
        return [invalid(path, "", "resource or service backend is required")]
    name = service.get("name", "")
    port = service.get("port", {})
    service_path = f"{path}.service"
    causes = validate_required_text(f"{service_path}.name", name, dns_label_errors)
    if port.get("name") and port.get("number"):
        causes.append(invalid(path, "", "cannot set both port name & port number"))
    elif port.get("name"):
        causes += errors_to_invalid_causes(f"{service_path}.port.name", port["name"], port_name_errors(port["name"]))
    elif port.get("number"):
        causes += validate_port_number(f"{service_path}.port.number", port["number"])
    else:
        causes.append(required(path, "port name or number is required"))
    return causes


def _validate_create(ingress: Document) -> list[Cause]:
    """Returns an error if the class is set by both field and annotation, and they differ."""
    annotated = ingress["metadata"].get("annotations", {}).get(_CLASS_ANNOTATION)
    class_name = ingress["spec"].get("ingressClassName")
    if None in (annotated, class_name) or annotated == class_name:
        return []
    return [
        invalid(f"annotations.{_CLASS_ANNOTATION}", annotated, "must match `ingressClassName` when both are specified")
    ]


def _collect_warnings(ingress: Document, old: Document | None) -> list[str]:
    if old is not None or "ingressClassName" in ingress["spec"]:
        return []
    if _CLASS_ANNOTATION not in ingress["metadata"].get("annotations", {}):
        return []
    return [f"annotation \"{_CLASS_ANNOTATION}\" is deprecated, please use 'spec.ingressClassName' instead"]


def _hosts_cell(rules: list[Document]) -> str:
    """Returns the table cell with the first hosts. As upstream, it counts the other rules, not hosts."""
    hosts: list[str] = []
    for rule in rules:
        if len(hosts) == _HOSTS_SHOWN:
            return f"{','.join(hosts)} + {len(rules) - _HOSTS_SHOWN} more..."
        if rule.get("host"):
            hosts.append(rule["host"])
    return ",".join(hosts) or "*"


def _table_cells(ingress: Document, now_s: float) -> list[Any]:
    spec = ingress.get("spec", {})
    return [
        spec.get("ingressClassName", NONE),
        _hosts_cell(spec.get("rules", [])),
        balancer_cell(ingress),
        "80, 443" if spec.get("tls") else "80",
    ]


INGRESSES = Resource(
    networking_v1.INGRESSES,
    storage_prefix="ingress",
    short_names=("ing",),
    subresources=("status",),
    columns=(
        NAME,
        Column("Class", description="Who is to serve it."),
        Column("Hosts", description="The hosts it is about."),
        Column("Address", description="Where it is served."),
        Column("Ports", description="80, and 443 with TLS."),
        AGE,
    ),
    cells=_table_cells,
    default=default_empty_spec,
    first_status={"loadBalancer": {}},
    validate=_validate,
    validate_create=_validate_create,
    validate_status=validate_ingress_status,
    warn_status=balancer_warnings,
    warn=_collect_warnings,
)
