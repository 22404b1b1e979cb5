"""Orders the samples of a repository by how likely each is to make its operator work, and makes them fit a cluster."""

import json
import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from itertools import islice, permutations
from pathlib import Path
from typing import Any, NamedTuple

from minik8s.api.documents import Document
from minik8s.install.errors import InstallError
from minik8s.install.manifest_lookup import CRD, api_group_of, is_built_in
from minik8s.install.manifest_rendering import render
from minik8s.install.repository_files import own_texts
from minik8s.install.sample_discovery import find_sample, is_outdated_sample, operator_names
from minik8s.install.sample_references import spec_texts
from minik8s.install.samples import (
    MANIFEST_ENDINGS,
    GroupKind,
    Sample,
    custom_resources,
    find_samples,
    has_placeholder,
    parse_objects,
    without_example_parts,
)

_CANDIDATES_MAX, _SMALL_BYTES = 30, 20_000
_FOLDERS_MAX, _FOLDER_FILES_MAX = 2, 8
_SETTINGS = re.compile(r"(?m)^kind: *(Secret|ConfigMap)\b")


class SampleCandidate(NamedTuple):
    """Objects that a sweep may apply."""

    source: Sample
    objects: Sequence[Document]
    is_unchanged: bool = False
    """Whether they are exactly what the source's path contains."""
    is_conventional: bool = False
    """Whether they are where projects keep their first sample, and are ready to apply."""

    @property
    def is_example(self) -> bool:
        """Whether a program may get them although it can reach other machines."""
        return self.is_conventional or self.source.is_example

    def in_namespace(self, namespace: str, *, is_new: bool) -> "SampleCandidate":
        """Return the same objects in another namespace, which they create if it `is_new`."""
        first = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}] if is_new else []
        moved = [each | {"metadata": each["metadata"] | {"namespace": namespace}} for each in self.objects]
        return SampleCandidate(self.source, [*first, *(each for each in moved if each["kind"] != "Namespace")])


def sample_candidates(root: Path, installed: Sequence[Document], kinds: Collection[GroupKind]) -> list[SampleCandidate]:
    """Return distinct samples of these kinds, the likeliest first. `installed`: the operator's own objects."""
    samples, words = find_samples(root, kinds), operator_names(root, installed)
    samples.sort(key=lambda sample: _rank(sample, kinds, words))
    candidates = [*_conventional_sample(root, installed)]
    known = [each for sample in samples for each in sample.objects]
    texts = (
        text for _, text in own_texts(root, MANIFEST_ENDINGS) if len(text) < _SMALL_BYTES and _SETTINGS.search(text)
    )
    known += [each for text in texts for each in parse_objects(text) if each["kind"] in ("Secret", "ConfigMap")]
    for sample in _kinds_in_turn(samples, kinds)[:_CANDIDATES_MAX]:
        objects = _fit([*_referenced_objects(sample.objects, known), *sample.objects], installed, kinds)
        candidates.append(SampleCandidate(sample, objects, not sample.line and objects == sample.objects))
    folders = islice(_whole_folders(samples), _FOLDERS_MAX)
    candidates[1:1] = [SampleCandidate(each, _fit(each.objects, installed, kinds)) for each in folders]
    distinct: dict[str, SampleCandidate] = {}
    for each in candidates:
        if custom_resources(each.objects, kinds):
            distinct.setdefault(json.dumps(each.objects, sort_keys=True), each)
    return [*distinct.values()]


def larger_samples(first: SampleCandidate, candidates: Sequence[SampleCandidate]) -> list[SampleCandidate]:
    """Return the samples with the same kinds of resources whose specs have further blocks, those with most first.

    Such a block often switches on an optional component. Pure.
    """
    larger = [each for each in samples_of_same_kinds(first, candidates) if _spec_blocks(each) - _spec_blocks(first)]
    return sorted(larger, key=lambda each: -len(_spec_blocks(each)))


def samples_of_same_kinds(first: SampleCandidate, candidates: Sequence[SampleCandidate]) -> list[SampleCandidate]:
    """Return the other samples with the same kinds of resources. Pure."""
    return [each for each in candidates if _custom_kinds(each) == _custom_kinds(first) and each.source != first.source]


def _custom_kinds(candidate: SampleCandidate) -> list[str]:
    return sorted(each["kind"] for each in candidate.objects if not is_built_in(each))


def _spec_blocks(candidate: SampleCandidate) -> set[str]:
    specs = (each["spec"] for each in candidate.objects if not is_built_in(each) and isinstance(each.get("spec"), dict))
    return {name for spec in specs for name, value in spec.items() if isinstance(value, dict | list)}


def _conventional_sample(root: Path, installed: Sequence[Document]) -> Iterator[SampleCandidate]:
    try:
        path = find_sample(root, installed)
        objects = render(path)
    except InstallError:
        return
    yield SampleCandidate(Sample(path, objects), objects, is_unchanged=True, is_conventional=True)


def _whole_folders(samples: Sequence[Sample]) -> Iterator[Sample]:
    """Yield the folders whose manifests belong together, as for `kubectl apply -f demo/`, examples first."""
    folders = dict.fromkeys(each.path.parent for each in samples if not each.line)
    for folder in sorted(folders, key=lambda each: not re.search("(?i)sample|example|demo", str(each))):
        with suppress(OSError):
            paths = [each for each in sorted(folder.iterdir()) if each.suffix in MANIFEST_ENDINGS]
            if 1 < len(paths) <= _FOLDER_FILES_MAX:
                files = [*filter(None, (parse_objects(each.read_text(errors="replace")) for each in paths))]
                if _belong_together(files):
                    objects = [each for file in files for each in file]
                    yield Sample(
                        folder, sorted(objects, key=lambda each: (each["kind"] != "Namespace", not is_built_in(each)))
                    )


def _belong_together(files: Sequence[Sequence[Document]]) -> bool:
    """Whether each manifest names an object of another, or is named by one. Alternatives have the same custom kind."""
    identities = [_kind_and_name(each) if is_built_in(each) else each["kind"] for file in files for each in file]
    names = [{_kind_and_name(each)[1] for each in file} for file in files]
    texts = [{text for each in file if not is_built_in(each) for text in spec_texts(each)} for file in files]
    linked = {end for pair in permutations(range(len(files)), 2) if names[pair[0]] & texts[pair[1]] for end in pair}
    linked |= {number for number, file in enumerate(files) if linked and file[0]["kind"] == "Namespace"}
    return len(linked) == len(files) > 1 and len({*identities}) == len(identities)


def _rank(sample: Sample, kinds: Collection[GroupKind], operator_words: str) -> tuple[object, ...]:
    own, place = custom_resources(sample.objects, kinds), str(sample.path).lower()
    return (
        any(map(has_placeholder, own)),
        not any(
            re.sub("(cluster|application|deployment)$", "", each["kind"].lower()) in operator_words for each in own
        ),
        is_outdated_sample(sample.path),
        not re.search("sample|example|readme", place),
        not re.search("minimal|simple|basic|hello|quick|readme", place),
        len(own),
        len(json.dumps(sample.objects)),
    )


def _kinds_in_turn(samples: Sequence[Sample], kinds: Collection[GroupKind]) -> list[Sample]:
    """Let the kinds take turns, two samples at a time, as an operator may ignore some kinds."""
    turns: dict[str, int] = {}
    keyed = []
    for number, sample in enumerate(samples):
        own = custom_resources(sample.objects, kinds)
        turns[own[0]["kind"]] = turn = turns.get(own[0]["kind"], -1) + 1
        keyed.append((any(map(has_placeholder, own)), turn // 2, number))
    return [samples[number] for *_, number in sorted(keyed)]


def _referenced_objects(objects: Sequence[Document], known: Sequence[Document]) -> Iterator[Document]:
    """Yield the known objects that a spec names in a field which mentions their kind, such as `secretName`."""
    names = [(path.lower(), text) for each in objects for path, text in _texts_by_path(each.get("spec"), "")]
    present = {_kind_and_name(each) for each in objects}
    for each in known:
        word = (re.findall("[A-Z][a-z]+", each["kind"]) or [each["kind"]])[-1].lower()
        identity = _kind_and_name(each)
        if identity not in present and any(word in path and text == identity[1] for path, text in names):
            present.add(identity)
            yield each


def _texts_by_path(node: Any, path: str) -> Iterator[tuple[str, str]]:
    if isinstance(node, str):
        yield path, node
    elif isinstance(node, dict | list):
        for key, value in node.items() if isinstance(node, dict) else enumerate(node):
            yield from _texts_by_path(value, f"{path}.{key}")


def _fit(objects: Sequence[Document], installed: Sequence[Document], kinds: Collection[GroupKind]) -> list[Document]:
    """Leave out what the cluster has already or cannot have, and the namespaces that it lacks.

    A namespace is created instead if a spec names it, as the reference would otherwise lead nowhere.
    """
    taken = {_kind_and_name(each) for each in installed}
    namespaces = {
        "default",
        *(name for kind, name in map(_kind_and_name, [*installed, *objects]) if kind == "Namespace"),
    }
    objects = [*map(without_example_parts, objects)]
    inputs = {each["metadata"].get("namespace") for each in objects if is_built_in(each)}
    named = {text for each in custom_resources(objects, kinds) for text in spec_texts(each)} & inputs
    new = sorted(name for name in named - namespaces if name not in ("kube-system", "kube-public"))
    fitting: list[Document] = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}} for name in new]
    namespaces |= named
    for each in objects:
        is_own = (api_group_of(each), each["kind"]) in kinds
        if (is_own or is_built_in(each)) and each["kind"] != CRD and _kind_and_name(each) not in taken:
            if each["metadata"].get("namespace") not in namespaces:
                each["metadata"].pop("namespace", None)
            is_scaffold = (
                is_own and "spec" in each and (not isinstance(each["spec"], dict) or each["spec"].keys() == {"foo"})
            )
            fitting.append(each | {"spec": {}} if is_scaffold else each)
    return fitting


def _kind_and_name(document: Document) -> tuple[str, str]:
    metadata = document.get("metadata")
    return document["kind"], str(metadata.get("name")) if isinstance(metadata, dict) else ""
