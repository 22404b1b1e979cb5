"""Finds out why a user may not do something. Pure.

The server decides whether an action is allowed. These functions find the role or binding that is nearly right.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from minik8s.api import rbac_rules
from minik8s.why.cluster_objects import ClusterObjects, object_names
from minik8s.why.diagnosis import (
    DetailsTable,
    Diagnosis,
    ShellCommand,
    healthy_diagnosis,
    json_patch_command,
    kubectl_command,
)

Document = dict[str, Any]
RBAC = "rbac.authorization.k8s.io"
_ACCOUNT = "system:serviceaccount:"
_KINDS = {"Role": f"roles.{RBAC}", "ClusterRole": f"clusterroles.{RBAC}"}
_OF_KUBERNETES = "kubernetes.io/bootstrapping"  # The server restores these roles when it starts.


class UserAction(msgspec.Struct, frozen=True):
    """An action of a user on a resource or a URL path.

    The namespace is "" for all namespaces and for cluster-scoped resources.
    """

    user: str
    groups: tuple[str, ...]
    verb: str
    resource: str
    group: str = ""
    subresource: str = ""
    name: str = ""
    namespace: str = ""
    path: str = ""

    @property
    def full_resource(self) -> str:
        return f"{self.resource}/{self.subresource}" if self.subresource else self.resource

    def describe(self) -> str:
        """Returns the action as the end of «alice may not …»."""
        name = f" {self.name}" if self.name else ""
        place = f" in the namespace {self.namespace}" if self.namespace else " in the whole cluster"
        group = f".{self.group}" if self.group else ""
        return f"{self.verb} {self.resource}{group}{f'/{self.subresource}' if self.subresource else ''}{name}{place}"


class _Binding(msgspec.Struct, frozen=True):
    """A RoleBinding or ClusterRoleBinding, and its role if that exists."""

    document: Document
    role: Document | None
    is_role_missing: bool


def diagnose_permission(action: UserAction, review: Document, objects: ClusterObjects) -> Diagnosis:
    """Returns why an action is not allowed. `review` is the status of the server's SubjectAccessReview."""
    if review.get("allowed"):
        state = f"{action.user} may {action.describe()}: {review.get('reason') or 'it is allowed'}"
        return healthy_diagnosis(state, "the authorization by the API server")
    why = f"{action.user} may not {action.describe()}"
    if review.get("denied"):
        return Diagnosis(
            f"{why}: {review.get('reason') or 'an authorizer denies it'}", advice="Ask who runs the cluster."
        )
    bindings = list(_role_bindings(action, objects))
    own = [
        binding
        for binding in bindings
        if any(_subject_matches_user(each, action) for each in binding.document.get("subjects") or ())
    ]
    rows = tuple((binding.document["metadata"]["name"], binding.document["roleRef"]["name"]) for binding in own)
    diagnosis = (
        _diagnose_missing_role(why, action, own)
        or _diagnose_almost_matching_rule(why, action, own)
        or _diagnose_wrong_subject(why, action, bindings)
    )
    diagnosis = diagnosis or _diagnose_no_binding(why, action, objects)
    if not objects.is_readable(f"clusterrolebindings.{RBAC}"):
        diagnosis = msgspec.structs.replace(
            diagnosis, advice="You may not read all roles. Ask an administrator to run it."
        )
    return diagnosis.with_details(DetailsTable(f"Bindings of {action.user}", ("BINDING", "ROLE"), rows))


def _role_bindings(action: UserAction, objects: ClusterObjects) -> Iterator[_Binding]:
    documents = [*objects.list_objects(f"clusterrolebindings.{RBAC}")]
    if action.namespace:
        documents += objects.list_objects(f"rolebindings.{RBAC}", action.namespace)
    for document in documents:
        reference = document["roleRef"]
        namespace = action.namespace if reference["kind"] == "Role" else ""
        resource = _KINDS[reference["kind"]]
        objects.list_objects(resource, namespace)  # one request for all roles
        role = objects.get(resource, reference["name"], namespace)
        yield _Binding(document, role, objects.is_missing(resource, reference["name"], namespace))


def _subject_matches_user(subject: Document, action: UserAction) -> bool:
    if subject["kind"] == "Group":
        return subject["name"] in action.groups
    if subject["kind"] == "ServiceAccount":
        return action.user == f"{_ACCOUNT}{subject.get('namespace')}:{subject['name']}"
    return bool(subject["name"] == action.user)


def _diagnose_missing_role(why: str, action: UserAction, own: Sequence[_Binding]) -> Diagnosis | None:
    for binding in own:
        if binding.is_role_missing:
            reference = binding.document["roleRef"]
            text = f"{why}: the {binding.document['kind']} {binding.document['metadata']['name']} refers to the "
            text += f"{reference['kind']} {reference['name']}, which does not exist"
            return Diagnosis(text, _create_role_command(action, reference["kind"], reference["name"]))
    return None


def _diagnose_almost_matching_rule(why: str, action: UserAction, own: Sequence[_Binding]) -> Diagnosis | None:
    """A rule of the user's roles differs from the action in one field: adds the missing value."""
    for binding in own:
        role = binding.role
        if role is None or _OF_KUBERNETES in (role["metadata"].get("labels") or {}) or role.get("aggregationRule"):
            continue
        for at, rule in enumerate(role.get("rules") or ()):
            field, value = _sole_unmatched_rule_field(rule, action)
            if not field:
                continue
            text = f"{why}: a rule of its {role['kind']} {role['metadata']['name']} lacks {value!r} in {field}"
            patch = [{"op": "add", "path": f"/rules/{at}/{field}/-", "value": value}]
            return Diagnosis(text, json_patch_command(role["kind"].lower(), role, patch))
    return None


def _sole_unmatched_rule_field(rule: Document, action: UserAction) -> tuple[str, str]:
    """Returns the only field in which a rule does not cover an action, and the value that it lacks."""
    resources = rule.get("resources") or []
    wanted = {
        "verbs": action.verb,
        "apiGroups": action.group,
        "resources": action.full_resource,
    }
    different = [name for name, value in wanted.items() if not {value, "*"} & set(rule.get(name) or ())]
    if rule.get("resourceNames") and action.name not in rule["resourceNames"]:
        different.append("resourceNames")
    if len(different) != 1 or (different == ["resourceNames"] and not action.name):
        return "", ""
    if different == ["resources"]:
        singular = action.resource.removesuffix("s")
        if not {resource.lower().partition("/")[0] for resource in resources} & {action.resource, singular}:
            return "", ""
    return different[0], wanted.get(different[0], action.name)


def _diagnose_wrong_subject(why: str, action: UserAction, bindings: Sequence[_Binding]) -> Diagnosis | None:
    """A binding names a service account of the same name in another namespace, or a user as service account."""
    if not action.user.startswith(_ACCOUNT):
        return None
    namespace, _, name = action.user.removeprefix(_ACCOUNT).partition(":")
    for binding in bindings:
        if binding.role is None or not _role_allows(binding.role, action):
            continue
        for subject in binding.document.get("subjects") or ():
            if subject["name"] != name or subject["kind"] == "Group":
                continue
            metadata, kind = binding.document["metadata"], binding.document["kind"]
            shown = f"{subject['kind']} {subject.get('namespace', '')}/{name}".replace(" /", " ")
            text = f"{why}: the {kind} {metadata['name']} names the {shown} instead of {namespace}/{name}"
            words = ("set", "subject", kind.lower(), metadata["name"], f"--serviceaccount={namespace}:{name}")
            return Diagnosis(text, kubectl_command(*words, namespace=metadata.get("namespace") or ""))
    return None


def _role_allows(role: Document, action: UserAction) -> bool:
    return any(rule.allows(action) for rule in rbac_rules.parse_rule_documents(role.get("rules")))


def _diagnose_no_binding(why: str, action: UserAction, objects: ClusterObjects) -> Diagnosis:
    """No role of the user is nearly right: binds one that allows the action, or a new one."""
    kind = "Role" if action.namespace else "ClusterRole"
    roles = [role for role in objects.list_objects(_KINDS[kind], action.namespace) if _role_allows(role, action)]
    roles = [role for role in roles if _OF_KUBERNETES not in (role["metadata"].get("labels") or {})]
    if roles:
        name = object_names(roles)[0]
        return Diagnosis(f"{why}: it is not bound to the {kind} {name}", _create_binding_command(action, kind, name))
    name = "-".join([_sanitize_user_name(action.user), action.verb, action.resource])
    return Diagnosis(
        f"{why}: none of its roles allows it",
        _create_role_command(action, kind, name).followed_by(_create_binding_command(action, kind, name)),
    )


def _sanitize_user_name(text: str) -> str:
    """Returns a user's name as part of the name of an object."""
    return re.sub(r"[^a-z0-9.]+", "-", text.removeprefix(_ACCOUNT).lower()).strip("-.") or "user"


def _create_role_command(action: UserAction, kind: str, name: str) -> ShellCommand:
    resource = f"{action.resource}.{action.group}" if action.group else action.resource
    resource += f"/{action.subresource}" if action.subresource else ""
    words = ("create", kind.lower(), name, f"--verb={action.verb}", f"--resource={resource}")
    return kubectl_command(*words, namespace=action.namespace if kind == "Role" else "")


def _create_binding_command(action: UserAction, kind: str, role: str) -> ShellCommand:
    is_account = action.user.startswith(_ACCOUNT)
    account = action.user.removeprefix(_ACCOUNT)
    who = f"--serviceaccount={account}" if is_account else f"--user={action.user}"
    binding = "rolebinding" if action.namespace else "clusterrolebinding"
    name = (
        f"{_sanitize_user_name(action.user)}-{role}" if not role.startswith(_sanitize_user_name(action.user)) else role
    )
    return kubectl_command("create", binding, name, f"--{kind.lower()}={role}", who, namespace=action.namespace)
