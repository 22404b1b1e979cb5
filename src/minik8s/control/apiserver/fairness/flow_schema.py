"""Matches requests against FlowSchemas. Pure; used by `dispatcher`."""

from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from minik8s.api.documents import Document
from minik8s.control.apiserver.request.authorization import Attributes
from minik8s.control.apiserver.request.users import User

CATCH_ALL, EXEMPT = "catch-all", "exempt"
"""The mandatory objects, each of which exists both as a FlowSchema and as a priority level."""

SERVICE_ACCOUNT_PREFIX = "system:serviceaccount:"


class FlowSchemaMatcher(msgspec.Struct, frozen=True):
    """One FlowSchema, in the form that requests are matched against."""

    name: str
    uid: str
    level: str  # the name of its priority level
    precedence: int
    distinguisher: str  # ByUser or ByNamespace; "": all requests belong to one flow
    rules: Sequence[Document]

    def matches(self, intent: Attributes) -> bool:
        """Whether a request matches the rules of this FlowSchema."""
        return any(_rule_matches(rule, intent) for rule in self.rules)

    def named_users(self) -> list[str]:
        """Returns the names of the subjects of the kind User."""
        subjects = [subject for rule in self.rules for subject in rule.get("subjects") or ()]
        return [subject["user"]["name"] for subject in subjects if subject.get("user")]

    def flow_distinguisher(self, intent: Attributes) -> str:
        """Returns the flow distinguisher of a request: its user, its namespace, or ""."""
        if self.distinguisher == "ByUser":
            return intent.user.name
        return intent.namespace if self.distinguisher == "ByNamespace" else ""


def matcher_from_document(document: Document) -> FlowSchemaMatcher:
    """Returns the matcher for a FlowSchema object."""
    metadata, spec = document["metadata"], document["spec"]
    return FlowSchemaMatcher(
        metadata["name"],
        metadata.get("uid", ""),
        spec["priorityLevelConfiguration"]["name"],
        spec["matchingPrecedence"],
        (spec.get("distinguisherMethod") or {}).get("type", ""),
        spec.get("rules") or (),
    )


def sort_by_precedence(schemas: Iterable[FlowSchemaMatcher]) -> list[FlowSchemaMatcher]:
    """Sorts FlowSchemas by matching precedence: the first match counts."""
    return sorted(schemas, key=lambda schema: (schema.precedence, schema.name))


def _rule_matches(rule: Document, intent: Attributes) -> bool:
    if not any(_subject_matches(subject, intent.user) for subject in rule.get("subjects") or ()):
        return False
    if intent.is_resource_request:
        return any(_resource_rule_matches(each, intent) for each in rule.get("resourceRules") or ())
    return any(
        _has_name_or_wildcard(each["verbs"], intent.verb)
        and any(_path_matches(path, intent.path) for path in each["nonResourceURLs"])
        for each in rule.get("nonResourceRules") or ()
    )


def _subject_matches(subject: dict[str, Any], user: User) -> bool:
    match subject:
        case {"kind": "User", "user": {"name": name}}:
            return name in ("*", user.name)
        case {"kind": "Group", "group": {"name": name}}:
            return name == "*" or name in user.groups
        case {"kind": "ServiceAccount", "serviceAccount": {"name": "*", "namespace": namespace}}:
            return user.name.startswith(f"{SERVICE_ACCOUNT_PREFIX}{namespace}:")
        case {"kind": "ServiceAccount", "serviceAccount": {"name": name, "namespace": namespace}}:
            return user.name == f"{SERVICE_ACCOUNT_PREFIX}{namespace}:{name}"
    return False


def _resource_rule_matches(rule: Document, intent: Attributes) -> bool:
    if not (
        _has_name_or_wildcard(rule["verbs"], intent.verb)
        and _has_name_or_wildcard(rule["resources"], intent.full_resource)
        and _has_name_or_wildcard(rule["apiGroups"], intent.group)
    ):
        return False
    if not intent.namespace:
        return bool(rule.get("clusterScope"))
    return _has_name_or_wildcard(rule.get("namespaces") or (), intent.namespace)


def _has_name_or_wildcard(names: Sequence[str], name: str) -> bool:
    return name in names or "*" in names


def _path_matches(rule: str, path: str) -> bool:
    """Whether a path matches a nonResourceURL. As upstream, `/healthz` also matches the paths below it."""
    return rule in ("*", path) or path.startswith(f"{rule.removesuffix('*').removesuffix('/')}/")
