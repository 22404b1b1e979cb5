"""Finds ConfigMaps, Secrets and keys that a pod needs and that do not exist. Pure."""

import json
from collections.abc import Iterator
from typing import Any

import msgspec

from minik8s.why.cluster_objects import ClusterObjects, object_names, similar_name
from minik8s.why.diagnosis import Diagnosis, ShellCommand, kubectl_command
from minik8s.why.pod_template import template_of
from minik8s.why.spec_edits import FieldEdit, Path

Document = dict[str, Any]
_KINDS = {"configmaps": "ConfigMap", "secrets": "Secret"}


class ConfigOrSecretReference(msgspec.Struct, frozen=True):
    """A reference of a pod to a ConfigMap or Secret, or to one of its keys."""

    resource: str  # configmaps or secrets
    name: str
    name_path: Path  # of the name in the pod's spec
    key: str = ""  # "": the whole object
    key_path: Path = ()


def references_of(spec: Document) -> Iterator[ConfigOrSecretReference]:
    """Yields the references to ConfigMaps and Secrets without which the pod does not start."""
    for field in ("initContainers", "containers"):
        for container in spec.get(field) or ():
            yield from _container_references(container, (field, container["name"]))
    for volume in spec.get("volumes") or ():
        yield from _volume_references(volume, ("volumes", volume["name"]))


def _container_references(container: Document, path: Path) -> Iterator[ConfigOrSecretReference]:
    for variable in container.get("env") or ():
        for source, resource in (("configMapKeyRef", "configmaps"), ("secretKeyRef", "secrets")):
            given = (variable.get("valueFrom") or {}).get(source)
            if given and not given.get("optional"):
                here = (*path, "env", variable["name"], "valueFrom", source)
                yield ConfigOrSecretReference(resource, given["name"], (*here, "name"), given["key"], (*here, "key"))
    for at, each in enumerate(container.get("envFrom") or ()):
        for source, resource in (("configMapRef", "configmaps"), ("secretRef", "secrets")):
            given = each.get(source)
            if given and not given.get("optional"):
                yield ConfigOrSecretReference(resource, given["name"], (*path, "envFrom", at, source, "name"))


def _volume_references(volume: Document, path: Path) -> Iterator[ConfigOrSecretReference]:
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
            yield ConfigOrSecretReference(resource, name, name_path)
            for item_at, item in enumerate(given.get("items") or ()):
                key_path = (*here, field, "items", item_at, "key")
                yield ConfigOrSecretReference(resource, name, name_path, item["key"], key_path)


def diagnose_references(pod: Document, objects: ClusterObjects) -> Diagnosis | None:
    """Returns the first missing ConfigMap, Secret or key; None if the pod has all that it needs."""
    namespace, references = pod["metadata"]["namespace"], list(references_of(pod["spec"]))
    for reference in references:
        kind, place = _KINDS[reference.resource], f"{namespace}/{reference.name}"
        if objects.is_missing(reference.resource, reference.name, namespace):
            why = f"there is no {kind} {place}"
            if meant := similar_name(reference.name, object_names(objects.list_objects(reference.resource, namespace))):
                edits = [FieldEdit(each.name_path, meant) for each in references if _is_same_object(each, reference)]
                return Diagnosis(f"{why}, but {meant}", template_of(pod, objects).change_command(edits, pod))
            return Diagnosis(
                why,
                _create_object_command(reference, references, namespace),
                assumption="the program needs no values from it",
            )
        document = objects.get(reference.resource, reference.name, namespace)
        if document is None or not reference.key:
            continue
        keys = {**(document.get("data") or {}), **(document.get("binaryData") or {})}
        if reference.key in keys:
            continue
        why = f"the {kind} {place} has no key {reference.key}"
        if meant := similar_name(reference.key, keys):
            edit = FieldEdit(reference.key_path, meant)
            return Diagnosis(f"{why}, but {meant}", template_of(pod, objects).change_command([edit], pod))
        change = json.dumps(
            {"data" if kind == "ConfigMap" else "stringData": {reference.key: ""}}, separators=(",", ":")
        )
        words = ("patch", kind.lower(), reference.name, "-p", change)
        return Diagnosis(why, kubectl_command(*words, namespace=namespace), assumption="the value may be empty")
    return None


def _is_same_object(one: ConfigOrSecretReference, other: ConfigOrSecretReference) -> bool:
    return (one.resource, one.name) == (other.resource, other.name)


def _create_object_command(
    missing: ConfigOrSecretReference, references: list[ConfigOrSecretReference], namespace: str
) -> ShellCommand:
    """Returns the command that creates the object with all keys that the pod uses."""
    keys = dict.fromkeys(
        reference.key for reference in references if reference.key and _is_same_object(reference, missing)
    )
    kind = ("configmap",) if missing.resource == "configmaps" else ("secret", "generic")
    return kubectl_command(
        "create", *kind, missing.name, *(f"--from-literal={key}=" for key in keys), namespace=namespace
    )
