"""Makes the objects that stand in for what a repository lacks: a Deployment, or another project's CRD. Pure."""

import re
from collections.abc import Iterable, Sequence

from minik8s.api.documents import Document
from minik8s.api.kind import guess_plural
from minik8s.tools.install.manifest_lookup import CRD, is_built_in_group, of_kind

_NAME = "operator"
RBAC = "rbac.authorization.k8s.io"
ADMINISTRATOR_BINDING = "system:minik8s:operator"
"""Binds the ServiceAccount of a generated Deployment. A sweep does not judge bindings that begin with `system:`."""
_UNKNOWN_KIND = re.compile(
    r'no matches for kind \\*"(?P<kind>\w+)\\*" in version \\*"(?P<group>[a-z0-9.-]+\.[a-z0-9]+)/(?P<version>\w+)'
)
_UNKNOWN_GROUP = re.compile(r"no matches for (?P<group>[a-z0-9.-]+\.[a-z0-9]+)/(?P<version>\w+), Resource=")
_WATCHED_KIND = re.compile(r'kind"?[:=] ?"?(?P<kind>\w+)\.([a-z0-9.-]+)')  # "kind": "Route.route.openshift.io"
_UNLISTED_KIND = re.compile(
    r"to list \*(?P<version>v\d\w*)\.(?P<kind>\w+): the server could not find .* \(get [\w-]+\.(?P<group>[a-z0-9.-]+)\)"
)
"""How an informer of client-go reports an unknown kind. The package of its type is named after the version."""
_WAITS_FOR_KIND = "should be installed before calling Start"


def operator_deployment(namespace: str, variables: Iterable[Document] = ()) -> list[Document]:
    """Return a Deployment for an operator that has none, whose ServiceAccount may do everything.

    It gets those of the `variables` that need no other object.
    """
    metadata = {"name": _NAME, "namespace": namespace}
    labels = {"app.kubernetes.io/name": _NAME}
    fields = {"POD_NAME": "name", "POD_NAMESPACE": "namespace", "OPERATOR_NAMESPACE": "namespace"}
    env: list[Document] = []
    for name, field in fields.items():
        env.append({"name": name, "valueFrom": {"fieldRef": {"fieldPath": f"metadata.{field}"}}})
    env.append({"name": "WATCH_NAMESPACE", "value": ""})  # The Operator SDK requires it. It means all namespaces.
    env.append({"name": "OPERATOR_NAME", "value": _NAME})  # The Operator SDK names its Service for metrics by it.
    self_contained = [
        variable for variable in variables if variable.get("value") or "fieldRef" in (variable.get("valueFrom") or ())
    ]
    env_by_name = {variable["name"]: variable for variable in (*env, *self_contained)}
    env = list(env_by_name.values())
    pod = {"serviceAccountName": _NAME, "containers": [{"name": _NAME, "image": _NAME, "env": env}]}
    return [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata},
        role_binding(ADMINISTRATOR_BINDING, "ClusterRole", "cluster-admin", {"kind": "ServiceAccount", **metadata}),
        {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": metadata,
            "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
        },
    ]


def all_permissions_binding(user: str) -> Document:
    """Return the ClusterRoleBinding that allows every request of a user."""
    subject = {"apiGroup": RBAC, "kind": "User", "name": user}
    return role_binding(f"system:minik8s:all-permissions:{user}", "ClusterRole", "cluster-admin", subject)


def role_binding(name: str, role_kind: str, role: str, subject: Document) -> Document:
    """Return the binding of a Role or a ClusterRole to one subject."""
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": f"{role_kind}Binding",
        "metadata": {"name": name},
        "roleRef": {"apiGroup": RBAC, "kind": role_kind, "name": role},
        "subjects": [subject],
    }


def definitions_without_webhooks(documents: Iterable[Document]) -> list[Document]:
    """Return the CustomResourceDefinitions of some manifests, so that they work without the other objects."""
    definitions = []
    for crd in of_kind(documents, CRD):
        metadata = {key: crd["metadata"][key] for key in ("name", "annotations") if crd["metadata"].get(key)}
        spec = {key: value for key, value in crd["spec"].items() if key != "conversion"}
        definitions.append(crd | {"metadata": metadata, "spec": spec})
    return definitions


def missing_definitions(log: Iterable[str], installed: Sequence[Document], *, has_ended: bool) -> list[Document]:
    """Return a definition without a schema for each kind that a program needs, and does not find in the cluster.

    A program that goes on may only have asked whether the cluster has the kind, unless it says that it waits for it,
    or has an informer for it.
    """
    versions = {}  # by group and kind
    for line in log:
        unlisted = _UNLISTED_KIND.search(line)
        if unlisted and not is_built_in_group(unlisted["group"]):
            versions[unlisted["group"], unlisted["kind"]] = unlisted["version"]
        elif has_ended or _WAITS_FOR_KIND in line:
            if unknown := _UNKNOWN_KIND.search(line):
                versions[unknown["group"], unknown["kind"]] = unknown["version"]
            elif (unknown := _UNKNOWN_GROUP.search(line)) and (watched := _WATCHED_KIND.search(line)):
                versions[unknown["group"], watched["kind"]] = unknown["version"]
    return [_stand_in_definition(group, kind, version, installed) for (group, kind), version in versions.items()]


def _stand_in_definition(group: str, kind: str, version: str, installed: Sequence[Document]) -> Document:
    """Return a definition without a schema. The program's roles tell which plural it expects."""
    granted_resources: list[str] = []
    for role in installed:
        if role["kind"].endswith("Role"):
            for rule in role.get("rules") or ():
                if group in (rule.get("apiGroups") or ()):
                    granted_resources += rule.get("resources") or ()
    forms = plural_forms(kind)
    plural = next((form for form in forms if form in granted_resources), forms[0])
    return schemaless_definition(group, kind, plural, [version])


def describe_definition(definition: Document) -> str:
    """Return the kind that a definition of another project provides, and where the definition comes from."""
    origin = "with the repository's CRD" if has_schema(definition) else "with a CRD without a schema"
    return f"{definition['spec']['names']['kind']} of {definition['spec']['group']}, {origin}"


def has_schema(definition: Document) -> bool:
    """Whether a definition describes any field of its objects."""
    return any("properties" in version["schema"]["openAPIV3Schema"] for version in definition["spec"]["versions"])


def plural_forms(kind: str) -> list[str]:
    """Return the names that the resource of a kind may have: first the likeliest, and at last the singular."""
    singular = kind.lower()
    return [guess_plural(kind), f"{singular}s", f"{singular}es", f"{singular[:-1]}ies", singular]


def schemaless_definition(group: str, kind: str, plural: str, versions: Iterable[str]) -> Document:
    """Return a definition that accepts any object of a kind, in each of some versions."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    annotations = {"api-approved.kubernetes.io": "unapproved, stand-in"}  # Groups below k8s.io require it.
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": CRD,
        "metadata": {"name": f"{plural}.{group}", "annotations": annotations},
        "spec": {
            "group": group,
            "names": {"kind": kind, "plural": plural},
            "scope": "Cluster" if re.search("^Cluster.|Class$|SnapshotContent$", kind) else "Namespaced",
            "versions": [
                {"name": name, "served": True, "storage": index == 0, "schema": schema, "subresources": {"status": {}}}
                for index, name in enumerate(sorted(set(versions)))
            ],
        },
    }
