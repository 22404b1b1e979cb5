"""Renames the objects of a kustomization, and updates references to them in other objects. Pure.

If the Secret `db` becomes `prod-db`, a Deployment that mounts `db` must follow. The Deployment is the referrer, and the
Secret the target. As in kustomize, references are updated once, at the end, so each object remembers its former names.
`reference_fields` lists where references can be.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from minik8s.api.documents import Document
from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.kustomize.field_paths import fields_at, has_kind
from minik8s.kubectl.kustomize.kustomized_object import KustomizedObject
from minik8s.kubectl.kustomize.reference_fields import FIELDS_BY_TARGET_KIND

T = TypeVar("T")
Objects = Sequence[KustomizedObject]


class _NameReference(NamedTuple):
    """`parent[field]` is a name, an object with `name` and `namespace`, or a list of these."""

    parent: Document
    field: str
    target_kind: str


def rename_objects(parts: list[KustomizedObject], named: Callable[[KustomizedObject], str]) -> None:
    """Renames each object to the result of `named`. `update_references` lets other objects follow."""
    for part in parts:
        new_name = named(part)
        if new_name != part.name:
            part.remember_identity()
            part.document["metadata"]["name"] = new_name


def update_references(parts: Objects) -> None:
    """Lets all references follow the objects that were renamed or moved. Raises CommandError if one is ambiguous."""
    for referrer in parts:
        references = list(_references_in(referrer.document))
        if not references:
            continue
        candidates = _visible_from(referrer, parts)
        for parent, field, target_kind in references:
            parent[field] = _updated_value(parent[field], target_kind, referrer, candidates)


def _references_in(document: Document) -> Iterator[_NameReference]:
    for target_kind, fields in FIELDS_BY_TARGET_KIND.items():
        paths = [field.path for field in fields if has_kind(document, field.referrer_kind)]
        for path in paths:
            for parent, field in fields_at(document, path):
                if path != "roleRef/name" or _role_may_have_kind(parent, target_kind):
                    yield _NameReference(parent, field, target_kind)


def _role_may_have_kind(role_ref: Document, kind: str) -> bool:
    """A Role and a ClusterRole can have the same name. Only a complete roleRef says which is meant."""
    if "apiGroup" not in role_ref or "kind" not in role_ref:
        return True
    return kind.endswith(f"{role_ref['apiGroup']}/{role_ref['kind']}")


def _visible_from(referrer: KustomizedObject, objects: Objects) -> Objects:
    """Returns the objects in the referrer's namespace, in none, or in one that its subjects name."""
    if not referrer.is_namespaced:
        return objects
    subject_namespaces = set()
    if referrer.kind == "RoleBinding":
        for subject in referrer.document.get("subjects") or []:
            if subject.get("kind") == "ServiceAccount" and "namespace" in subject:
                subject_namespaces.add(subject["namespace"])
    namespaces = ("", referrer.namespace)
    return [
        target
        for target in objects
        if target.namespace in namespaces or _written_namespace(target) in subject_namespaces
    ]


def _updated_value(value: Any, kind: str, referrer: KustomizedObject, candidates: Objects) -> Any:
    """A reference without a target stays as it is, because its object may exist in the cluster."""
    if isinstance(value, list):
        return [_updated_value(item, kind, referrer, candidates) for item in value]
    if isinstance(value, dict):
        return _updated_name_and_namespace(value, kind, referrer, candidates)
    names = {target.name for target in _find_targets(value, kind, referrer, candidates)}
    return _require_one(names, referrer) if names else value


def _updated_name_and_namespace(
    reference: Document, kind: str, referrer: KustomizedObject, candidates: Objects
) -> Document:
    if "namespace" in reference:
        candidates = _in_namespace(reference["namespace"], candidates)
    targets = _find_targets(reference["name"], kind, referrer, candidates)
    if not targets:
        return reference
    identities = {(target.name, _written_namespace(target)) for target in targets}
    name, namespace = _require_one(identities, referrer)
    updated = reference | {"name": name}
    if namespace:
        updated["namespace"] = namespace
    return updated


def _in_namespace(namespace: str | None, candidates: Objects) -> Objects:
    """Returns the objects that were first in a namespace, or else those that have been moved there."""
    if not namespace:
        return []
    originals = [target for target in candidates if target.identities[0].namespace == namespace]
    return originals or [target for target in candidates if target.namespace == namespace]


def _find_targets(name: object, kind: str, referrer: KustomizedObject, candidates: Objects) -> Objects:
    """Returns the objects of a kind that have had this name."""
    targets = []
    for candidate in candidates:
        had_name = any(identity.name == name for identity in candidate.previous)
        if had_name and has_kind(candidate.document, kind) and _can_refer_to(referrer, candidate):
            targets.append(candidate)
    # Two overlays of one base have a copy each. Prefixes and suffixes show which belongs to the referrer's overlay.
    if len(targets) > 1:
        targets = [target for target in targets if _affixes_agree(target, referrer)]
    if len(targets) > 1:
        targets = [target for target in targets if _have_same_kinds_of_affixes(target, referrer)]
    return targets


def _can_refer_to(referrer: KustomizedObject, target: KustomizedObject) -> bool:
    """Only a ServiceAccount can be named from another namespace."""
    if not referrer.is_namespaced or target.kind == "ServiceAccount":
        return True
    return target.namespace in ("", referrer.namespace)


def _affixes_agree(one: KustomizedObject, other: KustomizedObject) -> bool:
    """Compares prefixes and suffixes from the outermost overlay inwards, as far as both objects have any."""
    prefixes = zip(reversed(one.prefixes), reversed(other.prefixes), strict=False)
    suffixes = zip(reversed(one.suffixes), reversed(other.suffixes), strict=False)
    return all(left == right for left, right in [*prefixes, *suffixes])


def _have_same_kinds_of_affixes(one: KustomizedObject, other: KustomizedObject) -> bool:
    return bool(one.prefixes) == bool(other.prefixes) and bool(one.suffixes) == bool(other.suffixes)


def _written_namespace(target: KustomizedObject) -> str:
    """Unlike `target.namespace`, this is not `default` for an object that names none."""
    return target.document["metadata"].get("namespace") or ""


def _require_one(choices: set[T], referrer: KustomizedObject) -> T:
    if len(choices) > 1:
        listed = sorted(choices, key=str)
        raise CommandError(f"found multiple possible referrals for {referrer.kind} {referrer.name}: {listed}")
    return choices.pop()
