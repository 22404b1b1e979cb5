"""Finds ConfigMaps, Secrets and keys that a pod needs and that do not exist. Pure."""

import json
from collections.abc import Iterator
from typing import Any

import msgspec

from minik8s.why.cluster_objects import ClusterObjects, names, similar
from minik8s.why.diagnosis import Diagnosis, ShellCommand, kubectl
from minik8s.why.pod_template import template_of
from minik8s.why.spec_edits import Edit, Path

Document = dict[str, Any]
_KINDS = {"configmaps": "ConfigMap", "secrets": "Secret"}


class DataReference(msgspec.Struct, frozen=True):
    """A reference of a pod to a ConfigMap or Secret, or to one of its keys."""

    resource: str  # configmaps or secrets
    name: str
    name_path: Path  # of the name in the pod's spec
    key: str = ""  # "": the whole object
    key_path: Path = ()


def references_of(spec: Document) -> Iterator[DataReference]:
    """Yields the references to ConfigMaps and Secrets without which the pod does not start."""
    for field in ("initContainers", "containers"):
        for container in spec.get(field) or ():
            yield from _of_container(container, (field, container["name"]))
    for volume in spec.get("volumes") or ():
        yield from _of_volume(volume, ("volumes", volume["name"]))


def _of_container(container: Document, path: Path) -> Iterator[DataReference]:
    for variable in container.get("env") or ():
        for source, resource in (("configMapKeyRef", "configmaps"), ("secretKeyRef", "secrets")):
            given = (variable.get("valueFrom") or {}).get(source)
            if given and not given.get("optional"):
                here = (*path, "env", variable["name"], "valueFrom", source)
                yield DataReference(resource, given["name"], (*here, "name"), given["key"], (*here, "key"))
    for at, each in enumerate(container.get("envFrom") or ()):
        for source, resource in (("configMapRef", "configmaps"), ("secretRef", "secrets")):
            given = each.get(source)
            if given and not given.get("optional"):
                yield DataReference(resource, given["name"], (*path, "envFrom", at, source, "name"))


def _of_volume(volume: Document, path: Path) -> Iterator[DataReference]:
    sources = [(volume, path)]
    for at, source in enumerate((volume.get("projected") or {}).get("sources") or ()):
        sources.append((source, (*path, "projected", "sources", at)))
    for source, here in sources:
        for field, resource in (("configMap", "configmaps"), ("secret", "secrets")):
            given = source.get(field)
            if not given or given.get("optional"):
                continue
            name_field = "secretName" if "secretName" in given else "name"
            name, name_path = given.get(name_field) or "", (*here, field, name_field)
            yield DataReference(resource, name, name_path)
            for item_at, item in enumerate(given.get("items") or ()):
                key_path = (*here, field, "items", item_at, "key")
                yield DataReference(resource, name, name_path, item["key"], key_path)


def diagnose_references(pod: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the first missing ConfigMap, Secret or key; None if the pod has all that it needs."""
    namespace, references = pod["metadata"]["namespace"], list(references_of(pod["spec"]))
    for reference in references:
        kind, place = _KINDS[reference.resource], f"{namespace}/{reference.name}"
        if objects.lacks(reference.resource, reference.name, namespace):
            why = f"there is no {kind} {place}"
            if meant := similar(reference.name, names(objects.all(reference.resource, namespace))):
                edits = [Edit(each.name_path, meant) for each in references if _is_same(each, reference)]
                return Diagnosis(f"{why}, but {meant}", template_of(pod, objects).change(edits, pod))
            return Diagnosis(
                why, _created(reference, references, namespace), assumption="the program needs no values from it"
            )
        document = objects.get(reference.resource, reference.name, namespace)
        if document is None or not reference.key:
            continue
        keys = {**(document.get("data") or {}), **(document.get("binaryData") or {})}
        if reference.key in keys:
            continue
        why = f"the {kind} {place} has no key {reference.key}"
        if meant := similar(reference.key, keys):
            edit = Edit(reference.key_path, meant)
            return Diagnosis(f"{why}, but {meant}", template_of(pod, objects).change([edit], pod))
        change = json.dumps(
            {"data" if kind == "ConfigMap" else "stringData": {reference.key: ""}}, separators=(",", ":")
        )
        words = ("patch", kind.lower(), reference.name, "-p", change)
        return Diagnosis(why, kubectl(*words, namespace=namespace), assumption="the value may be empty")
    return None


def _is_same(one: DataReference, other: DataReference) -> bool:
    return (one.resource, one.name) == (other.resource, other.name)


def _created(missing: DataReference, references: list[DataReference], namespace: str) -> ShellCommand:
    """Returns the command that creates the object with all keys that the pod uses."""
    keys = dict.fromkeys(reference.key for reference in references if reference.key and _is_same(reference, missing))
    kind = ("configmap",) if missing.resource == "configmaps" else ("secret", "generic")
    return kubectl("create", *kind, missing.name, *(f"--from-literal={key}=" for key in keys), namespace=namespace)
