"""Transformations of a kustomization: namespace, labels, annotations, images and replicas of all objects. Pure."""

from collections.abc import Iterator
from typing import Any

from minik8s.kubectl.kustomize.kustomized_object import KustomizedObject

Document = dict[str, Any]


def set_namespace(parts: list[KustomizedObject], namespace: str) -> None:
    accounts = {part.name for part in parts if part.kind == "ServiceAccount"} | {"default"}
    for part in parts:
        if part.kind == "Namespace":
            part.document["metadata"]["name"] = namespace
        elif part.is_namespaced:
            part.document["metadata"]["namespace"] = namespace
            part.namespaces.add(namespace)
        for subject in part.document.get("subjects") or []:
            if subject.get("kind") == "ServiceAccount" and subject["name"] in accounts:
                subject["namespace"] = namespace


def add_labels(parts: list[KustomizedObject], labels: Document, *, selectors: bool, templates: bool) -> None:
    for part in parts:
        _merge_into_field(part.document["metadata"], "labels", labels)
        if selectors or templates:
            for template in _find_templates(part.document):
                _merge_into_field(template.setdefault("metadata", {}), "labels", labels)
        spec = part.document.get("spec") or {}
        if selectors and part.kind in ("Service", "ReplicationController") and "selector" in spec:
            _merge_into_field(spec, "selector", labels)
        elif selectors and isinstance(spec.get("selector"), dict):
            _merge_into_field(spec["selector"], "matchLabels", labels)


def add_annotations(parts: list[KustomizedObject], annotations: Document) -> None:
    for part in parts:
        _merge_into_field(part.document["metadata"], "annotations", annotations)
        for template in _find_templates(part.document):
            _merge_into_field(template.setdefault("metadata", {}), "annotations", annotations)


def set_images(parts: list[KustomizedObject], images: list[Document]) -> None:
    for part in parts:
        for container in _find_containers(part.document):
            for image in images:
                name, tag = _split_image_tag(container.get("image", ""))
                if name != image["name"]:
                    continue
                if image.get("digest"):
                    tag = f"@{image['digest']}"
                elif image.get("newTag"):
                    tag = f":{image['newTag']}"
                container["image"] = (image.get("newName") or name) + tag


def set_replicas(parts: list[KustomizedObject], replicas: list[Document]) -> None:
    for entry in replicas:
        for part in parts:
            scales = part.kind in ("Deployment", "ReplicaSet", "StatefulSet", "ReplicationController")
            if scales and entry["name"] in part.names:
                part.document["spec"]["replicas"] = entry["count"]


def _merge_into_field(holder: Document, key: str, values: Document) -> None:
    if values:
        holder[key] = (holder.get(key) or {}) | values


def _find_templates(document: Document) -> Iterator[Document]:
    """Yields the pod templates and job templates of an object."""
    spec = document.get("spec") or {}
    for key in ("template", "jobTemplate"):
        if isinstance(spec.get(key), dict):
            yield spec[key]
            yield from _find_templates(spec[key])


def _find_containers(node: Any) -> Iterator[Document]:
    if isinstance(node, dict):
        for key, value in node.items():
            if key in ("containers", "initContainers") and isinstance(value, list):
                yield from value
            else:
                yield from _find_containers(value)
    elif isinstance(node, list):
        for item in node:
            yield from _find_containers(item)


def _split_image_tag(image: str) -> tuple[str, str]:
    """Splits an image name from its tag or digest: `host:5000/a:1` → `host:5000/a`, `:1`."""
    name, at, digest = image.partition("@")
    if at:
        return name, at + digest
    place = name.rfind(":")
    return (name[:place], name[place:]) if place > name.rfind("/") else (name, "")
