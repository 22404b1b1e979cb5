"""Renames the objects of a kustomization, and updates references to them in other objects. Pure."""

from collections.abc import Callable, Iterator
from typing import Any

from minik8s.kubectl.kustomize.kustomized_object import KustomizedObject

Document = dict[str, Any]
# Key of a field → (kind it refers to, key of the name within it).
_WITHIN = {
    "configMapRef": ("ConfigMap", "name"),
    "configMapKeyRef": ("ConfigMap", "name"),
    "configMap": ("ConfigMap", "name"),
    "secretRef": ("Secret", "name"),
    "secretKeyRef": ("Secret", "name"),
    "secret": ("Secret", "secretName"),
    "persistentVolumeClaim": ("PersistentVolumeClaim", "claimName"),
    "service": ("Service", "name"),
}
_DIRECT = {"serviceAccountName": "ServiceAccount", "serviceName": "Service", "secretName": "Secret"}
_BY_KIND = ("roleRef", "scaleTargetRef", "subjects")


def rename_objects(parts: list[KustomizedObject], named: Callable[[KustomizedObject], str]) -> None:
    """Renames each object to the result of `named`, and updates all references."""
    new: dict[tuple[str, str], str] = {}
    for part in parts:
        name = named(part)
        new[part.kind, part.name] = name
        part.document["metadata"]["name"] = name
        part.names.add(name)
    for part in parts:
        for holder, key, kind in _find_references(part.document):
            holder[key] = new.get((kind, holder[key]), holder[key])


def _find_references(node: Any, above: str = "") -> Iterator[tuple[Document, str, str]]:
    """Yields the references in a document: the containing object, the key of the name, and the kind it refers to."""
    if isinstance(node, list):
        for item in node:
            yield from _find_references(item, above)
        return
    if not isinstance(node, dict):
        return
    if above in _BY_KIND and "kind" in node and "name" in node:
        yield node, "name", node["kind"]
    elif above in _WITHIN:
        kind, key = _WITHIN[above]
        key = key if key in node else "name"
        if isinstance(node.get(key), str):
            yield node, key, kind
    elif above == "imagePullSecrets" and "name" in node:
        yield node, "name", "Secret"
    for key, value in node.items():
        if key in _DIRECT and isinstance(value, str) and above not in _WITHIN:
            yield node, key, _DIRECT[key]
        elif key != "metadata":
            yield from _find_references(value, key)
