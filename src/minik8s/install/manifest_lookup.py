"""Finds the parts of rendered objects that an installation depends on. Pure."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from msgspec import ValidationError

from minik8s.api.documents import Document
from minik8s.api.rbac_rules import ParsedPolicyRule, parse_rule_documents, uncovered_rules

CRD = "CustomResourceDefinition"
WEBHOOK_CONFIGURATIONS = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_LIST_KEYS = {"env": "name", "imagePullSecrets": "name", "hostAliases": "ip", "ports": "containerPort"}
"""The lists of a pod in which a key may be repeated, each with that key."""


def api_group_of(document: Document) -> str:
    """Return the API group of an object."""
    return str(document["apiVersion"]).rpartition("/")[0]


def is_built_in(document: Document) -> bool:
    """Whether every cluster has the kind of an object."""
    from minik8s.api.kinds import ALL  # It loads all models.

    return (document["apiVersion"], document["kind"]) in ALL


def is_built_in_group(group: str) -> bool:
    """Whether an API group belongs to Kubernetes itself, or did so until it was removed."""
    from minik8s.api.kinds import ALL  # It loads all models.

    return group == "extensions" or any(kind.group == group for kind in ALL.values())


def namespace_and_name(document: Document, namespace: str) -> tuple[str, str]:
    """Return the namespace and the name of an object. `namespace` is for an object that names none."""
    return document["metadata"].get("namespace") or namespace, document["metadata"]["name"]


def workloads(documents: Iterable[Document]) -> list[Document]:
    """Return the objects that can run an operator."""
    return [
        each for each in documents if api_group_of(each) == "apps" and each["kind"] in ("Deployment", "StatefulSet")
    ]


def kinds_defined_by_crds(documents: Iterable[Document]) -> set[tuple[str, str]]:
    """Return the group and the kind that each CustomResourceDefinition defines."""
    return {(each["spec"]["group"], each["spec"]["names"]["kind"]) for each in documents if each["kind"] == CRD}


def granted_rules(documents: Sequence[Document], account: str) -> list[Document]:
    """Return the rules of the roles that some manifests bind to the ServiceAccount with this name."""
    bound = {
        (each["roleRef"].get("kind"), each["roleRef"].get("name"))
        for each in documents
        if "roleRef" in each and any(subject.get("name") == account for subject in each.get("subjects") or ())
    }
    roles = [each for each in documents if (each["kind"], each["metadata"].get("name")) in bound]
    if any("aggregationRule" in each for each in roles):
        roles += [each for each in documents if each["kind"] == "ClusterRole"]
    if ("ClusterRole", "cluster-admin") in bound:
        roles.append({"rules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}]})
    return [rule for each in roles for rule in each.get("rules") or ()]


def allows(rules: Iterable[Document], verb: str, group: str, resource: str) -> bool:
    """Whether the rules of a role allow a request for all objects of a resource. Malformed rules allow nothing."""
    try:
        return not uncovered_rules(parse_rule_documents(rules), [ParsedPolicyRule([verb], [group], [resource])])
    except ValidationError:
        return False


def has_repeated_list_keys(document: Document) -> bool:
    """Whether the pods of an object name a variable, a port or the like twice, which server-side apply refuses."""

    def is_repeated_in(node: Any, field: str) -> bool:
        if isinstance(node, dict):
            return any(is_repeated_in(value, key) for key, value in node.items())
        items = [each for each in node if isinstance(each, dict)] if isinstance(node, list) else []
        key = _LIST_KEYS.get(field, "")
        keys = [(str(each[key]), each.get("protocol") or "TCP") for each in items if key in each]
        return len(set(keys)) < len(keys) or any(is_repeated_in(each, "") for each in items)

    return document["kind"] != CRD and is_repeated_in(document.get("spec"), "")


def jobs_naming(documents: Iterable[Document], name: str) -> list[Document]:
    """Return the Jobs whose containers have a name among their arguments or variables, so that they may create it."""
    word = re.compile(rf"(?<![\w.-]){re.escape(name)}(?![\w.-])")
    return [each for each in documents if each["kind"] == "Job" and word.search(json.dumps(each.get("spec")))]


def webhook_client_configs(document: Document) -> Iterator[Document]:
    """Yield the parts of an object that tell the API server how to call a server: `service` and `caBundle`."""
    spec = document.get("spec") or {}
    if document["kind"] in WEBHOOK_CONFIGURATIONS:
        yield from (webhook["clientConfig"] for webhook in document.get("webhooks") or ())
    elif document["kind"] == "APIService":
        yield spec
    elif document["kind"] == CRD and (spec.get("conversion") or {}).get("strategy") == "Webhook":
        conversion = spec["conversion"]
        yield conversion.get("webhookClientConfig") or conversion["webhook"]["clientConfig"]  # The first is v1beta1's.


def services_called_by_apiserver(documents: Iterable[Document]) -> set[tuple[str, str, int]]:
    """Return the namespace, name and port of the Services that the API server calls.

    The conversion webhook of a kind with one version is never called.
    """
    return {
        (service["namespace"], service["name"], service.get("port") or 443)
        for document in documents
        if document["kind"] != CRD or _has_several_versions(document["spec"])
        for config in webhook_client_configs(document)
        if (service := config.get("service"))
    }


def _has_several_versions(spec: Document) -> bool:
    """In v1beta1, which a sweep converts later, a definition may only have the field `version`."""
    return len(spec.get("versions") or () if "version" in spec else spec["versions"]) > 1
