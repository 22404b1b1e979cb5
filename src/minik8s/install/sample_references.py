"""Makes the references of a sample lead somewhere: to the resources that are applied with it, or to invented objects.

The samples of a repository are written one by one, so a Backup names a Cluster that no other sample has. A reference
is recognized by the name of its field or label, such as clusterRef, secretName or example.com/app. Pure.
"""

import copy
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from minik8s.api.documents import Document
from minik8s.install.manifest_lookup import is_built_in

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z0-9]+")
_REFERENCE_WORDS = ("name", "names", "ref", "refs", "reference", "selector", "key")
_NODE_SELECTOR = re.compile(r"[nN]ode(Label)?Selectors?$")
_NODE_LABEL = re.compile(r"([\w.-]+\.)?node[\w.-]*/")
_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?")
_NO_REFERENCE = re.compile(r"(?i)image$|^(apiVersion|apiGroup|group|kind)$|^app\.kubernetes\.io/")
_USUAL_KEYS = {"Secret": ("username", "password"), "ConfigMap": ()}


def tied_to(sample: Sequence[Document], applied: Sequence[Document]) -> tuple[list[Document], list[Document]]:
    """Return the applied objects, and what a sample adds to them: its objects of further kinds, referring to them.

    The applied resources get the labels by which the new ones select them.
    """
    applied, sample = copy.deepcopy([*applied]), copy.deepcopy([*sample])
    targets = [each for each in applied if not is_built_in(each)]
    kinds, taken = {each["kind"] for each in targets}, {*map(_kind_and_name, applied)}
    new = [each for each in sample if each["kind"] not in {*kinds, "Namespace"} and _kind_and_name(each) not in taken]
    for each in new:
        each["metadata"].pop("namespace", None)
        if namespace := targets[0]["metadata"].get("namespace"):
            each["metadata"]["namespace"] = namespace
    for number, each in enumerate(each for each in new if not is_built_in(each)):
        for target in reversed(targets):  # If a field fits several, the first resource prevails.
            replaced = {one["metadata"]["name"] for one in sample if one["kind"] == target["kind"]}
            _point_at(each, target, replaced)
        if any(one["metadata"]["name"] in each["metadata"]["name"] for one in targets):
            # Their objects might collide, or be taken for those of the other.
            each["metadata"]["name"] = f"added-{_words(each['kind'])[-1]}{number or ''}"
    return applied, new


def _point_at(resource: Document, target: Document, replaced_names: Collection[str]) -> None:
    name, metadata = target["metadata"]["name"], resource["metadata"]
    for block in filter(None, (metadata.get("labels"), metadata.get("annotations"))):
        for key in block:
            if "kubernetes.io/" not in key and "/" in key and _names_kind(key.partition("/")[2], target["kind"]):
                block[key] = name
    for field, block in _blocks(resource.get("spec"), ""):
        is_reference = block["kind"] == target["kind"] if "kind" in block else _names_kind(field, target["kind"])
        if is_reference and isinstance(block.get("matchLabels"), dict):
            target["metadata"]["labels"] = block["matchLabels"] | (target["metadata"].get("labels") or {})
            block["matchLabels"] = {key: target["metadata"]["labels"][key] for key in block["matchLabels"]}
        for key, value in [*block.items()]:
            is_name = (key == "name" and is_reference) or _names_kind(key, target["kind"])
            if isinstance(value, str) and _NAME.fullmatch(value) and (is_name or (value in replaced_names and field)):
                block[key] = name
                if "namespace" in block:
                    block["namespace"] = target["metadata"].get("namespace") or "default"


def _names_kind(field: str, kind: str) -> bool:
    """Whether a field is named after a kind or a part of it: cluster, redisRef or sourceRedisClusterName."""
    words, of_kind = _subject_of(field), _words(kind)
    is_part = words in (of_kind[: len(words)], of_kind[-len(words) :], ["instance"])
    return bool(words) and (is_part or "".join(words).endswith(kind.lower()))


def with_reference_renamed(resource: Document, old: str, new: str) -> Document:
    """Return a custom resource whose spec, labels and annotations have another name wherever they had exactly `old`."""
    resource = copy.deepcopy(resource)
    places = [resource.get("spec"), *map(resource["metadata"].get, ("labels", "annotations"))]
    for _, block in _blocks(places, ""):
        block.update({key: new for key, value in block.items() if value == old})
    return resource


def refers_to(resource: Document, other: Document) -> bool:
    """Whether a resource names another object in a field of its spec, or in a label that is named after that kind."""
    name, labels = other["metadata"].get("name"), resource["metadata"].get("labels") or {}
    return bool(name) and (
        any(value == name and _names_kind(key.rpartition("/")[2], other["kind"]) for key, value in labels.items())
        or any(
            value == name or (isinstance(value, list) and name in value)
            for _, block in _blocks(resource.get("spec"), "")
            for key, value in block.items()
            if not _NO_REFERENCE.search(key)
        )
    )


def has_name_within_value(resource: Document, name: str) -> bool:
    """Whether a resource mentions a name in a way that `with_reference_renamed` does not follow, as in a host's name.

    An image, or the group of an API, only has the name by chance.
    """
    resource = with_reference_renamed(resource, name, "")
    word = re.compile(rf"(?<![a-z0-9]){re.escape(name)}(?![a-z0-9])")
    values = (
        item
        for field, block in _blocks(resource, "")
        for key, value in block.items()
        if not _NO_REFERENCE.search(key) and not _NO_REFERENCE.search(field)
        for item in (value if isinstance(value, list) else [value])
    )
    return any(isinstance(each, str) and word.search(each) for each in values)


def with_references_moved(resource: Document, old: str, new: str) -> Document:
    """Return a custom resource whose references name another namespace wherever they have named `old`."""
    resource = copy.deepcopy(resource)
    for _, block in _blocks(resource.get("spec"), ""):
        block.update({key: new for key, value in block.items() if key.lower().endswith("namespace") and value == old})
    return resource


def invented_inputs(objects: Sequence[Document], pods: Sequence[Document] = ()) -> list[Document]:
    """Return a Secret or ConfigMap for each that the custom resources name, with the keys that they or pods name.

    The name of a field need not say what it names. It suffices that one of the pods needs an object with its value.
    """
    invented: dict[tuple[str, str], Document] = {}
    of_pods = [reference for each in pods for reference in _named_inputs(each["spec"])]
    for resource in (each for each in objects if not is_built_in(each)):
        place = {key: value for key, value in resource["metadata"].items() if key == "namespace"}
        values = spec_texts(resource)
        for kind, name, keys in [*_named_inputs(resource.get("spec")), *(one for one in of_pods if one[1] in values)]:
            empty = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name} | place}
            document = invented.setdefault((kind, name), empty)
            data = document.setdefault("stringData" if kind == "Secret" else "data", {})
            data |= {key: f"invented-{key.lower()}" for key in (*_USUAL_KEYS[kind], *keys)}
    present = {*map(_kind_and_name, objects)}
    return [each for identity, each in invented.items() if identity not in present]


def selected_node_labels(objects: Sequence[Document]) -> dict[str, str]:
    """Return the labels that the custom resources among some objects require of nodes."""
    blocks = (each for one in objects if not is_built_in(one) for each in _blocks(one.get("spec"), ""))
    return {
        key: value
        for field, block in blocks
        if "selector" in field.lower()
        for key, value in (block.get("matchLabels") or block).items()
        if isinstance(value, str) and (_NODE_SELECTOR.search(field) or _NODE_LABEL.match(key))
    }


def node_labels_of_pods(pod_specs: Sequence[Document]) -> dict[str, str]:
    """Return labels with which a node satisfies the `nodeSelector` and the required node affinity of some pods."""
    labels: dict[str, str] = {}
    for spec in pod_specs:
        affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
        terms = (affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}).get("nodeSelectorTerms") or [{}]
        for each in terms[0].get("matchExpressions") or ():
            if each["operator"] in ("In", "Exists"):
                labels[each["key"]] = (each.get("values") or ["true"])[0]
        labels |= spec.get("nodeSelector") or {}
    return labels


def labels_named_by(objects: Sequence[Document], labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels whose keys the custom resources contain. An operator may select any other one by mistake."""
    resources = [each for each in objects if not is_built_in(each)]
    named = {key for each in resources for _, block in _blocks(each.get("spec"), "") for key in block}
    named |= {word for each in resources for text in spec_texts(each) for word in re.split("[=, ]", text)}
    return {key: value for key, value in labels.items() if key in named}


def spec_texts(resource: Document) -> set[str]:
    """Return the strings among the values in the spec of an object, at any depth."""
    values = (value for _, block in _blocks(resource.get("spec"), "") for value in block.values())
    items = (item for value in values for item in (value if isinstance(value, list) else [value]))
    return {each for each in items if isinstance(each, str)}


def missing_storage_classes(claims: Sequence[Document], classes: Sequence[Document]) -> list[Document]:
    """Return a copy of the cluster's first StorageClass for each that some claims name, and that it lacks."""
    named = {each["spec"].get("storageClassName") for each in claims} - {each["metadata"]["name"] for each in classes}
    return [
        {**model, "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name}}
        for name in sorted(filter(None, named))
        for model in classes[:1]
    ]


def _named_inputs(spec: Any) -> Iterator[tuple[str, str, list[str]]]:
    for field, block in _blocks(spec, ""):
        texts = {key: value for key, value in block.items() if isinstance(value, str)}
        keys = [value for key, value in texts.items() if key.lower().endswith("key")]
        keys += [each["key"] for _, each in _blocks(block.get("items"), "") if isinstance(each.get("key"), str)]
        for key, value in texts.items():
            subject = "".join(_subject_of(str(block.get("kind") or field) if key == "name" else key))
            for kind in _USUAL_KEYS:
                if subject.endswith(kind.lower()) and _NAME.fullmatch(value) and not key.lower().endswith("key"):
                    yield kind, value, [each for each in keys if re.fullmatch(r"[\w.-]+", each)]


def _blocks(node: Any, field: str) -> Iterator[tuple[str, Document]]:
    """Yield the mappings in a value, each with the name of the field that contains it."""
    if isinstance(node, dict):
        yield field, node
        for key, value in [*node.items()]:
            yield from _blocks(value, key)
    elif isinstance(node, list):
        for each in node:
            yield from _blocks(each, field)


def _subject_of(field: str) -> list[str]:
    """Return the words of a field without those that only say that it is a reference."""
    words = _words(field)
    while words and words[-1] in _REFERENCE_WORDS:
        words.pop()
    return words


def _words(text: str) -> list[str]:
    return [each.lower() for each in _WORD.findall(text)]


def _kind_and_name(document: Document) -> tuple[str, str]:
    return document["kind"], document["metadata"].get("name", "")
