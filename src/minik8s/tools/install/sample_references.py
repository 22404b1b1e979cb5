"""Makes the references of a sample lead somewhere: to the resources that are applied with it, or to invented objects.

The samples of a repository are written one by one, so a Backup names a Cluster that no other sample has. A reference
is recognized by the name of its field or label, such as clusterRef, secretName or example.com/app. A "block" is a
mapping at any depth of an object. Pure.
"""

import copy
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from minik8s.api.documents import Document, labels_of
from minik8s.tools.install.manifest_lookup import kind_and_name, of_kind, required_node_labels, without_built_in

_WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z0-9]+")  # TLSSecretName has TLS, Secret and Name.
_REFERENCE_WORDS = ("name", "names", "ref", "refs", "reference", "selector", "key")
_NODE_SELECTOR = re.compile(r"[nN]ode(Label)?Selectors?$")  # the field workerNodeSelector
_NODE_LABEL = re.compile(r"([\w.-]+\.)?node[\w.-]*/")  # the key node-role.kubernetes.io/worker
_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]*[a-z0-9])?")  # a valid name of an object
# The fields whose value equals the name of an object only by chance.
_NO_REFERENCE = re.compile(r"(?i)image$|^(apiVersion|apiGroup|group|kind)$|^app\.kubernetes\.io/")
_USUAL_KEYS = {"Secret": ("username", "password"), "ConfigMap": ()}  # Every invented object of a kind gets these.


def tied_to(sample: Sequence[Document], applied: Sequence[Document]) -> tuple[list[Document], list[Document]]:
    """Return the applied objects, and what a sample adds to them: its objects of further kinds, referring to them.

    The applied resources get the labels by which the new ones select them.
    """
    applied = copy.deepcopy([*applied])
    targets = without_built_in(applied)
    added = _objects_to_add(sample, applied, targets)
    for number, resource in enumerate(without_built_in(added)):
        for target in reversed(targets):  # If a field fits several targets, the first one is written last and stays.
            replaced_names = {document["metadata"]["name"] for document in of_kind(sample, target["kind"])}
            _point_metadata_at(resource["metadata"], target)
            _point_spec_at(resource.get("spec"), target, replaced_names)
        if any(target["metadata"]["name"] in resource["metadata"]["name"] for target in targets):
            # With similar names, the objects that the operator creates for the two might collide or be confused.
            last_word_of_kind = _words(resource["kind"])[-1]
            resource["metadata"]["name"] = f"added-{last_word_of_kind}{number or ''}"
    return applied, added


def _objects_to_add(
    sample: Sequence[Document], applied: Sequence[Document], targets: Sequence[Document]
) -> list[Document]:
    """Return copies of the sample's objects that the applied ones lack, in the namespace of the first target."""
    excluded_kinds = {target["kind"] for target in targets} | {"Namespace"}
    applied_identities = {kind_and_name(document) for document in applied}
    added = []
    for document in copy.deepcopy(sample):
        if document["kind"] not in excluded_kinds and kind_and_name(document) not in applied_identities:
            document["metadata"].pop("namespace", None)
            if namespace := targets[0]["metadata"].get("namespace"):
                document["metadata"]["namespace"] = namespace
            added.append(document)
    return added


def _point_metadata_at(metadata: Document, target: Document) -> None:
    """Write the target's name into the labels and annotations of a project that are named after its kind."""
    for field in ("labels", "annotations"):
        for key in metadata.get(field) or ():
            if "kubernetes.io/" not in key and _names_kind(key.partition("/")[2], target["kind"]):
                metadata[field][key] = target["metadata"]["name"]


def _point_spec_at(spec: Any, target: Document, replaced_names: Collection[str]) -> None:
    """Make the selectors and names in a spec that refer to the target's kind refer to the target.

    `replaced_names` are those of the sample's own objects of that kind, which are not applied.
    """
    kind = target["kind"]
    for field, block in _blocks(spec):
        is_reference = block["kind"] == kind if "kind" in block else _names_kind(field, kind)
        if is_reference and isinstance(block.get("matchLabels"), dict):
            # The target keeps the values that it has, as earlier selectors rely on them.
            target["metadata"]["labels"] = block["matchLabels"] | labels_of(target)
            block["matchLabels"] = {key: labels_of(target)[key] for key in block["matchLabels"]}
        for key, value in [*block.items()]:
            is_name_field = (key == "name" and is_reference) or _names_kind(key, kind)
            if not (isinstance(value, str) and _NAME.fullmatch(value)):
                continue
            is_nested = bool(field)
            if is_name_field or (is_nested and value in replaced_names):
                block[key] = target["metadata"]["name"]
                if "namespace" in block:
                    block["namespace"] = target["metadata"].get("namespace") or "default"


def _names_kind(field: str, kind: str) -> bool:
    """Whether a field is named after a kind, or after its first or last words. "instance" fits every kind.

    For RedisCluster: cluster, redisRef or sourceRedisClusterName.
    """
    words = _subject_of(field)
    kind_words = _words(kind)
    is_part = words in (kind_words[: len(words)], kind_words[-len(words) :], ["instance"])
    return bool(words) and (is_part or "".join(words).endswith(kind.lower()))


def with_reference_renamed(resource: Document, old: str, new: str) -> Document:
    """Return a custom resource whose spec, labels and annotations have another name wherever they had exactly `old`."""
    resource = copy.deepcopy(resource)
    parts = [resource.get("spec"), *map(resource["metadata"].get, ("labels", "annotations"))]
    for _, block in _blocks(parts):
        block.update({key: new for key, value in block.items() if value == old})
    return resource


def refers_to(resource: Document, other: Document) -> bool:
    """Whether a resource names another object in a field of its spec, or in a label that is named after that kind."""
    name = other["metadata"].get("name")
    if not name:
        return False
    for key, value in labels_of(resource).items():
        if value == name and _names_kind(key.rpartition("/")[2], other["kind"]):
            return True
    return any(text == name and not _NO_REFERENCE.search(key) for _, key, text in _texts(resource.get("spec")))


def has_name_within_value(resource: Document, name: str) -> bool:
    """Whether a resource mentions a name in a way that `with_reference_renamed` does not follow, as in a host's name.

    An image, or the group of an API, only has the name by chance.
    """
    word = re.compile(rf"(?<![a-z0-9]){re.escape(name)}(?![a-z0-9])")
    for field, key, text in _texts(with_reference_renamed(resource, name, "")):
        if word.search(text) and not (_NO_REFERENCE.search(key) or _NO_REFERENCE.search(field)):
            return True
    return False


def with_references_moved(resource: Document, old: str, new: str) -> Document:
    """Return a custom resource whose references name another namespace wherever they have named `old`."""
    resource = copy.deepcopy(resource)
    for _, block in _blocks(resource.get("spec")):
        block.update({key: new for key, value in block.items() if key.lower().endswith("namespace") and value == old})
    return resource


def invented_inputs(objects: Sequence[Document], pods: Sequence[Document] = ()) -> list[Document]:
    """Return a Secret or ConfigMap for each that the custom resources name, with the keys that they or pods name.

    The name of a field need not say what it names. It suffices that one of the pods needs an object with its value.
    """
    invented: dict[tuple[str, str], Document] = {}
    inputs_of_pods = [*_named_inputs([pod["spec"] for pod in pods])]
    for resource in without_built_in(objects):
        namespace_field = {key: value for key, value in resource["metadata"].items() if key == "namespace"}
        texts = spec_texts(resource)
        passed_on = [(kind, name, keys) for kind, name, keys in inputs_of_pods if name in texts]
        for kind, name, keys in [*_named_inputs(resource.get("spec")), *passed_on]:
            empty = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name} | namespace_field}
            document = invented.setdefault((kind, name), empty)
            data = document.setdefault("stringData" if kind == "Secret" else "data", {})
            data |= {key: f"invented-{key.lower()}" for key in (*_USUAL_KEYS[kind], *keys)}
    present = {kind_and_name(document) for document in objects}
    return [document for identity, document in invented.items() if identity not in present]


def selected_node_labels(objects: Sequence[Document]) -> dict[str, str]:
    """Return the labels that the custom resources among some objects require of nodes."""
    labels = {}
    for field, block in _blocks([resource.get("spec") for resource in without_built_in(objects)]):
        if "selector" in field.lower():
            for key, value in (block.get("matchLabels") or block).items():
                if isinstance(value, str) and (_NODE_SELECTOR.search(field) or _NODE_LABEL.match(key)):
                    labels[key] = value
    return labels


def node_labels_of_pods(pod_specs: Sequence[Document]) -> dict[str, str]:
    """Return labels with which a node satisfies the `nodeSelector` and the required node affinity of some pods."""
    labels: dict[str, str] = {}
    for spec in pod_specs:
        labels |= required_node_labels(spec, present={})
    return labels


def labels_named_by(objects: Sequence[Document], labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels whose keys the custom resources contain. An operator may select any other one by mistake."""
    resources = without_built_in(objects)
    named = set(re.split("[=, ]", " ".join(spec_texts(*resources))))  # A selector can be a text: `a=b,c=d`.
    for _, block in _blocks([resource.get("spec") for resource in resources]):
        named.update(block)
    return {key: value for key, value in labels.items() if key in named}


def spec_texts(*resources: Document) -> set[str]:
    """Return the strings among the values in the specs of some objects, at any depth."""
    specs = [resource.get("spec") for resource in resources]
    return {text for _, _, text in _texts(specs)}


def missing_storage_classes(claims: Sequence[Document], classes: Sequence[Document]) -> list[Document]:
    """Return a copy of the cluster's first StorageClass for each that some claims name, and that it lacks."""
    if not classes:
        return []
    named = {claim["spec"].get("storageClassName") for claim in claims}
    missing = named - {storage_class["metadata"]["name"] for storage_class in classes} - {None, ""}
    model = classes[0] | {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass"}
    return [model | {"metadata": {"name": name}} for name in sorted(missing)]


def _named_inputs(spec: Any) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the kind and the name of each Secret and ConfigMap that a spec names, with the keys named beside it."""
    for field, block in _blocks(spec):
        texts = {key: value for key, value in block.items() if isinstance(value, str)}
        data_keys = [value for key, value in texts.items() if key.lower().endswith("key")]
        data_keys += [item["key"] for _, item in _blocks(block.get("items")) if isinstance(item.get("key"), str)]
        valid_keys = [data_key for data_key in data_keys if re.fullmatch(r"[\w.-]+", data_key)]
        for key, value in texts.items():
            if key.lower().endswith("key") or not _NAME.fullmatch(value):
                continue
            # A plain `name` gets its meaning from the `kind` beside it, or from the field around it.
            described_by = str(block.get("kind") or field) if key == "name" else key
            subject = "".join(_subject_of(described_by))
            for kind in _USUAL_KEYS:
                if subject.endswith(kind.lower()):
                    yield kind, value, valid_keys


def _texts(node: Any) -> Iterator[tuple[str, str, str]]:
    """Yield `(field, key, text)` for each `field: {key: text}` and `field: {key: [text]}` in a value."""
    for field, block in _blocks(node):
        for key, value in block.items():
            items = value if isinstance(value, list) else [value]
            yield from ((field, key, item) for item in items if isinstance(item, str))


def _blocks(node: Any, field: str = "") -> Iterator[tuple[str, Document]]:
    """Yield the mappings in a value, each with the name of the field that contains it."""
    if isinstance(node, dict):
        yield field, node
        for key, value in [*node.items()]:
            yield from _blocks(value, key)
    elif isinstance(node, list):
        for item in node:
            yield from _blocks(item, field)


def _subject_of(field: str) -> list[str]:
    """Return the words of a field without those that only say that it is a reference."""
    words = _words(field)
    while words and words[-1] in _REFERENCE_WORDS:
        words.pop()
    return words


def _words(text: str) -> list[str]:
    return [word.lower() for word in _WORD.findall(text)]
