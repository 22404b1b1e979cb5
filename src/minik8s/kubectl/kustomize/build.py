"""Builds the objects of a kustomization directory: resources, generators, patches and transformations."""

import base64
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from minik8s.kubectl.configmap_secret_data import configmap_data, parse_env_file, strip_quotes
from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.connection.yaml_text import load_yaml
from minik8s.kubectl.kustomize import transform
from minik8s.kubectl.kustomize.kustomized_object import KustomizedObject, content_hash, resolve_file_path
from minik8s.kubectl.kustomize.references import rename_objects
from minik8s.kubectl.manifests import read

Document = dict[str, Any]
KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
_KNOWN = {
    *("apiVersion", "kind", "metadata", "resources", "bases", "components", "configMapGenerator", "secretGenerator"),
    *(
        "generatorOptions",
        "patches",
        "patchesStrategicMerge",
        "patchesJson6902",
        "namespace",
        "namePrefix",
        "nameSuffix",
    ),
    *("labels", "commonLabels", "commonAnnotations", "images", "replicas"),
}
_FIRST = (
    *("Namespace", "ResourceQuota", "StorageClass", "CustomResourceDefinition", "ServiceAccount", "PodSecurityPolicy"),
    *("Role", "ClusterRole", "RoleBinding", "ClusterRoleBinding", "ConfigMap", "Secret", "Endpoints", "Service"),
    *("LimitRange", "PriorityClass", "PersistentVolume", "PersistentVolumeClaim", "Deployment", "StatefulSet"),
    *("CronJob", "PodDisruptionBudget"),
)
_LAST = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_FIXED = ("Namespace", "CustomResourceDefinition", "APIService")  # kinds whose names must not change


def build(directory: str) -> list[Document]:
    """Returns the objects in the order in which they can be created. Raises CommandError."""
    parts = _build_layer(Path(directory), ())
    rename_objects(parts, lambda part: f"{part.name}-{content_hash(part.document)}" if part.is_hashed else part.name)
    return [part.document for part in sorted(parts, key=_creation_order_key)]


def _creation_order_key(part: KustomizedObject) -> tuple[int, str, str, str]:
    place = _FIRST.index(part.kind) if part.kind in _FIRST else len(_FIRST) + (part.kind in _LAST)
    group, _, version = str(part.document.get("apiVersion") or "").rpartition("/")
    # `~` sorts objects without a group or namespace behind others, as upstream.
    kind = f"{group or '~G'}_{version}_{part.kind}"
    return place, kind, part.document["metadata"].get("namespace") or "~X", part.name


def _build_layer(
    directory: Path, above: tuple[Path, ...], changed: list[KustomizedObject] | None = None
) -> list[KustomizedObject]:
    """Returns the objects of a directory. A component gets those that it changes, and returns them with its own."""
    path = next((directory / name for name in KUSTOMIZATIONS if (directory / name).is_file()), None)
    if path is None:
        *names, last = (f"'{name}'" for name in KUSTOMIZATIONS)
        raise CommandError(f"unable to find one of {', '.join(names)} or {last} in directory '{directory}'")
    if directory.resolve() in above:
        raise CommandError(f"cycle detected: {directory} is built from itself")
    try:
        layer = load_yaml(path.read_bytes()) or {}
    except ValueError as error:
        raise CommandError(f"{path}: {error}") from error
    if not isinstance(layer, dict) or set(layer) - _KNOWN:
        unknown = ", ".join(sorted(set(layer) - _KNOWN)) if isinstance(layer, dict) else "it is not an object"
        raise CommandError(f"{path}: fields that `minik8s kubectl` does not support: {unknown}")
    if (layer.get("kind") == "Component") != (changed is not None):
        raise CommandError(f"{path}: list a directory in `components` if its kind is Component, else in `resources`")
    above = (*above, directory.resolve())
    try:
        parts = [*(changed or ()), *_load_resources(layer, directory, above)]
        _run_generators(layer, directory, parts)
        for name in layer.get("components") or []:
            parts = _build_layer(directory / name, above, parts)
        return _patch_and_transform(layer, directory, parts)
    except OSError as error:
        raise CommandError(f"{error.filename}: {error.strerror}") from error
    except (KeyError, TypeError, ValueError, AttributeError, re.error) as error:
        raise CommandError(f"{path}: a field is missing or has the wrong type: {error}") from error


def _load_resources(layer: Document, directory: Path, above: tuple[Path, ...]) -> Iterator[KustomizedObject]:
    for name in [*(layer.get("resources") or []), *(layer.get("bases") or [])]:
        if not name.startswith(("http://", "https://")) and (directory / name).is_dir():
            yield from _build_layer(directory / name, above)
            continue
        place = name if "://" in name else str(resolve_file_path(directory, name))
        yield from (KustomizedObject(document) for document, _ in read(place))


def _run_generators(layer: Document, directory: Path, parts: list[KustomizedObject]) -> None:
    """Adds the generated ConfigMaps and Secrets, or changes those of lower layers, as their `behavior` says."""
    for kind in ("ConfigMap", "Secret"):
        for generator in layer.get(f"{kind[0].lower()}{kind[1:]}Generator") or []:
            new = _generate_object(kind, generator, layer.get("generatorOptions") or {}, directory)
            behavior = generator.get("behavior") or "create"
            olds = [
                part
                for part in parts
                if part.kind == kind and new.name in part.names and not new.namespaces.isdisjoint(part.namespaces)
            ]
            if len(olds) != (1 if behavior in ("merge", "replace") else 0):
                why = f"exists; cannot {behavior}" if olds else "does not exist; cannot merge or replace"
                raise CommandError(f"{directory}: {kind} {new.name} {why}")
            if olds:
                _merge_or_replace_data(olds[0], new, keeps_data=behavior == "merge")
            else:
                parts.append(new)


def _merge_or_replace_data(old: KustomizedObject, new: KustomizedObject, *, keeps_data: bool) -> None:
    """Replaces the data of a ConfigMap or Secret, or adds to it. Its name, labels and annotations stay."""
    document = new.document
    for field in ("data", "binaryData") if keeps_data else ():
        if values := (old.document.get(field) or {}) | (document.get(field) or {}):
            document[field] = values
    metadata = old.document["metadata"]
    for field in ("labels", "annotations"):
        if values := (metadata.get(field) or {}) | (document["metadata"].get(field) or {}):
            metadata[field] = values
    old.document = document | {"metadata": metadata}
    old.is_hashed = old.is_hashed or new.is_hashed


def _generate_object(kind: str, generator: Document, common: Document, directory: Path) -> KustomizedObject:
    options = common | (generator.get("options") or {})
    metadata: Document = {"name": generator["name"]}
    metadata |= {"namespace": generator["namespace"]} if generator.get("namespace") else {}
    metadata |= {key: options[key] for key in ("labels", "annotations") if options.get(key)}
    document: Document = {"apiVersion": "v1", "kind": kind, "metadata": metadata}
    entries = dict(_generator_data_entries(generator, directory))
    if kind == "Secret":
        document["type"] = generator.get("type") or "Opaque"
        document["data"] = {key: base64.b64encode(value).decode() for key, value in entries.items()}
    else:
        document |= configmap_data(entries)
    return KustomizedObject(document, is_hashed=not options.get("disableNameSuffixHash"))


def _generator_data_entries(generator: Document, directory: Path) -> Iterator[tuple[str, bytes]]:
    for text in generator.get("literals") or []:
        key, _, value = text.partition("=")
        yield key, strip_quotes(value).encode()
    for text in generator.get("files") or []:
        key, equals, name = text.partition("=")
        path = resolve_file_path(directory, name if equals else text)
        yield key if equals else path.name, path.read_bytes()
    for name in [*(generator.get("envs") or []), *([generator["env"]] if generator.get("env") else [])]:
        yield from parse_env_file(resolve_file_path(directory, name).read_bytes(), name, {})


def _patch_and_transform(layer: Document, directory: Path, parts: list[KustomizedObject]) -> list[KustomizedObject]:
    merges = [{"patch": each} if "\n" in each else {"path": each} for each in layer.get("patchesStrategicMerge") or []]
    all_patches = [*merges, *(layer.get("patches") or []), *(layer.get("patchesJson6902") or [])]
    if all_patches:
        from minik8s.kubectl.kustomize import patches

        for patch in all_patches:
            patches.apply(parts, patch, directory)
    if layer.get("namespace"):
        transform.set_namespace(parts, layer["namespace"])
    prefix, suffix = layer.get("namePrefix") or "", layer.get("nameSuffix") or ""
    if prefix or suffix:
        rename_objects(parts, lambda part: part.name if part.kind in _FIXED else f"{prefix}{part.name}{suffix}")
    transform.add_labels(parts, layer.get("commonLabels") or {}, selectors=True, templates=True)
    for each in layer.get("labels") or []:
        selectors, templates = each.get("includeSelectors", False), each.get("includeTemplates", False)
        transform.add_labels(parts, each["pairs"], selectors=selectors, templates=templates)
    transform.add_annotations(parts, layer.get("commonAnnotations") or {})
    transform.set_images(parts, layer.get("images") or [])
    transform.set_replicas(parts, layer.get("replicas") or [])
    return parts
