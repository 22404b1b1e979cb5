"""FlowSchema: assigns requests to a priority level. Applied by `fairness`.

Defines its defaults, validation and table columns.
"""

from typing import Any

from minik8s.api import flowcontrol_v1
from minik8s.api.documents import Document
from minik8s.api.errors import Cause
from minik8s.api.syntax.names import dns_label_errors, dns_subdomain_errors
from minik8s.api.validation_causes import forbidden, invalid, not_supported, required
from minik8s.control.apiserver.bodies.validation_causes import errors_to_invalid_causes, validate_one_of
from minik8s.control.apiserver.resource import CLIENT_METADATA, Resource
from minik8s.control.apiserver.rules.conditions import validate_condition_types
from minik8s.control.apiserver.rules.webhookrule import validate_wildcard_alone
from minik8s.control.apiserver.table_columns import AGE, NAME, NONE, Column

_PRECEDENCE_MAX = 10_000
_DEFAULT_PRECEDENCE = 1000
_SUBJECT_FIELDS = {"User": "user", "Group": "group", "ServiceAccount": "serviceAccount"}
_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "proxy", "update", "watch")


def _set_defaults(schema: Document) -> None:
    spec = schema.setdefault("spec", {})
    spec["matchingPrecedence"] = spec.get("matchingPrecedence") or _DEFAULT_PRECEDENCE


def _validate(schema: Document) -> list[Cause]:
    spec = schema["spec"]
    precedence = spec["matchingPrecedence"]
    path = "spec.matchingPrecedence"
    causes = []
    if precedence <= 0:
        causes.append(invalid(path, precedence, "must be a positive value"))
    if precedence > _PRECEDENCE_MAX:
        causes.append(invalid(path, precedence, f"must not be greater than {_PRECEDENCE_MAX}"))
    if precedence == 1 and schema["metadata"].get("name") != "exempt":
        causes.append(invalid(path, precedence, "only the schema named 'exempt' may have matchingPrecedence 1"))
    if "distinguisherMethod" in spec:
        method = spec["distinguisherMethod"].get("type", "")
        causes += validate_one_of("spec.distinguisherMethod.type", method, ("ByNamespace", "ByUser"))

    level = spec.get("priorityLevelConfiguration", {}).get("name", "")
    level_path = "spec.priorityLevelConfiguration.name"
    if level:
        causes += errors_to_invalid_causes(level_path, level, dns_subdomain_errors(level))
    else:
        causes.append(required(level_path, "must reference a priority level"))
    for index, rule in enumerate(spec.get("rules", ())):
        causes += _validate_rule(rule, f"spec.rules[{index}]")
    return causes


def _validate_rule(rule: Document, path: str) -> list[Cause]:
    subjects = rule.get("subjects", ())
    resource_rules = rule.get("resourceRules", ())
    url_rules = rule.get("nonResourceRules", ())
    causes = [] if subjects else [required(f"{path}.subjects", "subjects must contain at least one value")]
    for index, subject in enumerate(subjects):
        causes += _validate_subject(subject, f"{path}.subjects[{index}]")
    if not resource_rules and not url_rules:
        causes.append(required(path, "at least one of resourceRules and nonResourceRules has to be non-empty"))
    for index, resource_rule in enumerate(resource_rules):
        causes += _validate_resource_rule(resource_rule, f"{path}.resourceRules[{index}]")
    for index, url_rule in enumerate(url_rules):
        causes += _validate_non_resource_rule(url_rule, f"{path}.nonResourceRules[{index}]")
    return causes


def _validate_subject(subject: Document, path: str) -> list[Cause]:
    kind = subject.get("kind", "")
    if kind not in _SUBJECT_FIELDS:
        return [not_supported(f"{path}.kind", kind, sorted(_SUBJECT_FIELDS))]
    field = _SUBJECT_FIELDS[kind]
    details = subject.get(field)
    causes = []
    if details is None:
        causes.append(required(f"{path}.{field}", f"{field} is required when subject kind is '{kind}'"))
    elif not details.get("name"):
        causes.append(required(f"{path}.{field}.name"))
    if details is not None and kind == "ServiceAccount":
        causes += _validate_service_account(details, f"{path}.{field}")

    for other_kind, other_field in _SUBJECT_FIELDS.items():
        if other_kind != kind and other_field in subject:
            why = f"{other_field} is forbidden when subject kind is not '{other_kind}'"
            causes.append(forbidden(f"{path}.{other_field}", why))
    return causes


def _validate_service_account(account: Document, path: str) -> list[Cause]:
    causes = []
    name = account.get("name")
    if name and name != "*":
        causes += errors_to_invalid_causes(f"{path}.name", name, dns_subdomain_errors(name))
    if namespace := account.get("namespace"):
        causes += errors_to_invalid_causes(f"{path}.namespace", namespace, dns_label_errors(namespace))
    else:
        causes.append(required(f"{path}.namespace", "must specify namespace for service account"))
    return causes


def _validate_resource_rule(rule: Document, path: str) -> list[Cause]:
    causes = _validate_verbs(rule, path)
    if groups := rule.get("apiGroups"):
        causes += validate_wildcard_alone(groups, f"{path}.apiGroups", "api groups")
    else:
        causes.append(required(f"{path}.apiGroups", "resource rules must supply at least one api group"))
    if resources := rule.get("resources"):
        causes += validate_wildcard_alone(resources, f"{path}.resources", "resources")
    else:
        causes.append(required(f"{path}.resources", "resource rules must supply at least one resource"))

    namespaces = rule.get("namespaces", [])
    namespaces_path = f"{path}.namespaces"
    if not namespaces and not rule.get("clusterScope"):
        why = "resource rules that are not cluster scoped must supply at least one namespace"
        return [*causes, required(namespaces_path, why)]
    if "*" in namespaces:
        return causes + validate_wildcard_alone(namespaces, namespaces_path, "namespaces")
    for index, name in enumerate(namespaces):
        for error in dns_label_errors(name):
            why = f"each member of this list must be '*' or a DNS-1123 label; {error}"
            causes.append(invalid(f"{namespaces_path}[{index}]", name, why))
    return causes


def _validate_non_resource_rule(rule: Document, path: str) -> list[Cause]:
    urls = rule.get("nonResourceURLs", [])
    urls_path = f"{path}.nonResourceURLs"
    causes = _validate_verbs(rule, path)
    if not urls:
        return [*causes, required(urls_path, "nonResourceURLs must contain at least one value")]
    if "*" in urls:
        return causes + validate_wildcard_alone(urls, urls_path, "non-resource URLs")
    for index, url in enumerate(urls):
        if error := _non_resource_url_error(url):
            causes.append(invalid(f"{urls_path}[{index}]", url, error))
    return causes


def _non_resource_url_error(url: str) -> str:
    if not url:
        return "must not be empty"
    if not url.startswith("/"):
        return "must start with slash"
    if " " in url:
        return "must not contain white-space"
    if "//" in url:
        return "must not contain double slash"
    if "*" in url.removesuffix("/*"):
        return "wildcard can only do suffix matching"
    return ""


def _validate_verbs(rule: Document, path: str) -> list[Cause]:
    verbs = rule.get("verbs", [])
    verbs_path = f"{path}.verbs"
    if not verbs:
        return [required(verbs_path, "verbs must contain at least one value")]
    if "*" in verbs:
        return validate_wildcard_alone(verbs, verbs_path, "verbs")
    return [] if set(verbs) <= set(_VERBS) else [not_supported(verbs_path, verbs, _VERBS)]


def _validate_status(new: Document, old: Document) -> list[Cause]:
    return validate_condition_types(new.get("status", {}).get("conditions", ()), "status.conditions")


def _table_cells(schema: Document, now_s: float) -> list[Any]:
    spec = schema.get("spec", {})
    conditions = {
        condition.get("type"): condition.get("status") for condition in schema.get("status", {}).get("conditions", ())
    }
    return [
        spec.get("priorityLevelConfiguration", {}).get("name", ""),
        spec.get("matchingPrecedence", 0),
        spec.get("distinguisherMethod", {}).get("type") or NONE,
        conditions.get("Dangling", "?"),
    ]


FLOWSCHEMAS = Resource(
    flowcontrol_v1.FLOWSCHEMAS,
    subresources=("status",),
    columns=(
        NAME,
        Column("PriorityLevel", description="The level its requests belong to."),
        Column("MatchingPrecedence", description="Which of several that match counts: the lowest."),
        Column("DistinguisherMethod", description="What tells the flows of one schema apart."),
        AGE,
        Column("MissingPL", description="Whether the level is missing."),
    ),
    cells=_table_cells,
    default=_set_defaults,
    validate=_validate,
    validate_status=_validate_status,
    kept_by_status=CLIENT_METADATA,
)
