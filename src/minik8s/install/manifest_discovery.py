"""Finds an operator's manifests in its repository."""

import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from pathlib import Path
from typing import NamedTuple

from minik8s.api.documents import Document
from minik8s.install.container_replacement import all_containers
from minik8s.install.errors import InstallError
from minik8s.install.installation_plan import plan_installation
from minik8s.install.manifest_lookup import CRD, granted_rules, kinds_defined_by_crds, workloads
from minik8s.install.manifest_rendering import is_chart, is_kustomization, listed_resources, render, render_installation
from minik8s.install.manifest_repair import is_in_removed_version
from minik8s.install.olm_bundles import with_installed_objects
from minik8s.install.repository_files import own_files, own_texts
from minik8s.install.samples import MANIFEST_ENDINGS, custom_resources, parse_objects
from minik8s.install.usual_places import is_for_installation, matching_paths, read_objects

_KUSTOMIZATIONS = ("config/default", "*/config/default", "*/*/config/default")
_CHARTS = ("charts/*", "chart", "helm", "helm/*", "helm-chart*/*", "deploy/*", "deploy/*/*", "dist/chart", "*/helm/*")
_NESTED_CHARTS = ("*/*/*/helm/*",)
_MANIFESTS = ("dist/install.yaml", "bundle.yaml", "deploy", "manifests", "install", "k8s", "yaml")
_BUNDLES = ("bundle/manifests", "*/bundle/manifests", "bundle/*/manifests")
_DEFINITIONS = ("config/crd/bases", "config/crd", "crds", "deploy/crds", "manifests", "*/config/crd/bases")
_OPERATOR_NAME = re.compile("operator|controller|manager")
_INSTALLED_KIND = re.compile(
    r"kind\"?: *\"?(CustomResourceDefinition|Deployment|StatefulSet|ServiceAccount|(Cluster)?Role(Binding)?|Namespace|"
    r"ConfigMap|Secret|Service|\w+WebhookConfiguration|\w*KopfPeering|Certificate|Issuer)\b"
)
_CANDIDATES_MAX = 4


class FoundManifests(NamedTuple):
    """The paths that install an operator, and their objects."""

    paths: Sequence[Path]
    documents: Sequence[Document]


def find_manifests(root: Path, report: Callable[[str], None] = lambda line: None) -> FoundManifests:
    """Return the likeliest manifests with a Deployment, and the CustomResourceDefinitions. Raises InstallError.

    Without a Deployment, only the definitions are returned. `report` is told why a likelier place is passed over.
    """
    files, problems = _ManifestFiles(root), list[str]()
    if not (found := next(_usual_manifests(root, problems.append), None)):
        found = files.around_deployment()
        if not _has_operator(files.completed(found).documents):
            found = next(_listed_manifests(root), found)
    if (found := files.completed(found)).paths:
        for problem in problems[:1]:
            report(f"other manifests are used, because {problem}")
        return found
    raise InstallError(
        "found neither manifests with the operator's Deployment, such as config/default or a Helm chart in charts/, "
        "nor CustomResourceDefinitions: name them with --install"
        + "".join(f"\n  {problem}" for problem in problems[:1])
    )


def find_other_manifests(root: Path, tried: Sequence[Path]) -> Iterator[FoundManifests]:
    """Yield the repository's ways to install an operator besides the `tried` paths, the likeliest first."""
    files, seen = _ManifestFiles(root), [*tried]
    for found in _usual_manifests(root, lambda problem: None):
        if found.paths[0] not in seen:
            seen += found.paths
            yield files.completed(found)
    for path in [*matching_paths(root, _BUNDLES)][:1]:
        try:
            documents = require_complete_objects(path, with_installed_objects(render(path), "default"))
        except InstallError:
            continue
        if workloads(documents):
            yield files.completed(FoundManifests([path], documents))
    # The folders beside config/default have its parts.
    seen += [path.parent for path in matching_paths(root, _KUSTOMIZATIONS)]
    if (found := files.around_deployment(seen)).paths and _has_operator((found := files.completed(found)).documents):
        yield found


def _has_operator(documents: Sequence[Document]) -> bool:
    """Whether a workload has the name or the roles of an operator, unlike the templates for what an operator runs."""
    groups = {"*", *(group for group, _ in kinds_defined_by_crds(documents))}
    return any(
        _OPERATOR_NAME.search(each["metadata"]["name"])
        or any(groups & {*(rule.get("apiGroups") or ())} for rule in granted_rules(documents, _service_account(each)))
        for each in workloads(documents)
    )


def _usual_manifests(root: Path, report: Callable[[str], None]) -> Iterator[FoundManifests]:
    """Yield the manifests with a Deployment in the usual places, bundles last. `report` is told of errors."""
    charts = [file.parent for file in own_files(root) if file.name == "Chart.yaml" and is_for_installation(root, file)]
    usual = [path for path in matching_paths(root, (*_CHARTS, *_NESTED_CHARTS)) if (path / "Chart.yaml").is_file()]
    candidates = [
        *filter(is_kustomization, _own_kustomizations(root)),
        *sorted(usual or charts, key=lambda path: (not re.search("operator|controller", path.name), len(path.name))),
        *filter(_has_manifests, matching_paths(root, _MANIFESTS)),
    ]
    bundles = []
    for path in [*dict.fromkeys(candidates)][:_CANDIDATES_MAX]:
        try:
            rendered = render_installation(path, may_omit_downloads=True)
            documents = require_complete_objects(path, with_installed_objects(rendered, "default"))
        except InstallError as error:
            report(str(error))
            continue
        has_samples = path.is_dir() and not (is_chart(path) or is_kustomization(path)) and _own_samples(documents)
        if workloads(rendered) and not has_samples:
            yield FoundManifests([path], documents)
        elif workloads(documents) and not has_samples:
            bundles.append(FoundManifests([path], documents))
    yield from bundles


def _has_manifests(path: Path) -> bool:
    """A folder that only has further folders is no way to install something, and its error would explain nothing."""
    return (
        not path.is_dir() or is_kustomization(path) or any(each.suffix in MANIFEST_ENDINGS for each in path.glob("*"))
    )


def _listed_manifests(root: Path) -> Iterator[FoundManifests]:
    """Yield the resources of each kustomization that cannot be built, without its patches, if they have a workload."""
    for folder in filter(is_kustomization, [*_own_kustomizations(root), *matching_paths(root, _MANIFESTS)]):
        if not read_objects(folder):
            parts = dict(_listed_parts(root, folder, set()))
            if workloads(documents := [each for objects in parts.values() for each in objects]):
                yield FoundManifests([*parts], documents)


def _listed_parts(root: Path, folder: Path, seen: set[Path]) -> Iterator[tuple[Path, list[Document]]]:
    """Yield the paths in the repository that a kustomization lists, with their objects."""
    seen.add(folder.resolve())
    for name in listed_resources(folder):
        path = Path(os.path.normpath(folder / name))
        if path.exists() and path.resolve().is_relative_to(root.resolve()) and path.resolve() not in seen:
            if not (objects := read_objects(path)):
                yield from _listed_parts(root, path, seen)
            elif all(map(_is_complete, objects)) and any(map(_is_installed_kind, objects)):
                yield path, objects


def _own_kustomizations(root: Path) -> Iterator[Path]:
    """Deeper in a repository, such a folder may belong to a project that is only there for a test."""
    paths = matching_paths(root, _KUSTOMIZATIONS)
    return (path for path in paths if len(path.relative_to(root).parts) < 4 or is_for_installation(root, path))


class _ManifestFiles:
    """The plain manifests of a repository, wherever they are. They are only read if the usual places do not suffice."""

    def __init__(self, root: Path) -> None:
        self._root = root

    @cached_property
    def _files(self) -> dict[Path, list[Document]]:
        texts = own_texts(self._root, MANIFEST_ENDINGS)
        files = {
            file: parse_objects(text) for file, text in texts if _INSTALLED_KIND.search(text) and "{{ " not in text
        }
        complete = {file: objects for file, objects in files.items() if objects and all(map(_is_complete, objects))}
        ranks = {
            file: (any(map(is_in_removed_version, objects)), not is_for_installation(self._root, file))
            for file, objects in complete.items()
        }
        return {file: complete[file] for file in sorted(complete, key=ranks.__getitem__)}

    def around_deployment(self, excluded: Sequence[Path] = ()) -> FoundManifests:
        """Return the likeliest file with an operator's Deployment outside some paths, with the manifests beside it."""
        ranked = [
            (not _OPERATOR_NAME.search(workload["metadata"]["name"]), number, file)
            for number, (file, objects) in enumerate(self._files.items())
            if not any(map(file.is_relative_to, excluded))
            for workload in workloads(objects)
            if _service_account(workload) and is_for_installation(self._root, file) and not _own_samples(objects)
        ]
        found = FoundManifests([], [])
        for file in [each for *_, each in sorted(ranked)][:1]:
            plain = FoundManifests([file], self._files[file])
            found = self._kustomization_with(file) or self._with_folder_of(file, plain)
        return found

    def _kustomization_with(self, file: Path) -> FoundManifests | None:
        """Return the outermost kustomization that has a file's workload. It may set namespaces and images."""
        names = [each["metadata"]["name"] for each in workloads(self._files[file])]
        above = (each for each in reversed(file.parents) if each.is_relative_to(self._root))
        for folder in filter(is_kustomization, above):
            objects = read_objects(folder)
            is_usable = all(map(_is_complete, objects)) and not _own_samples(objects)
            if is_usable and any(name in each["metadata"]["name"] for each in workloads(objects) for name in names):
                return FoundManifests([folder], objects)
        return None

    def completed(self, found: FoundManifests) -> FoundManifests:
        """Add the project's CustomResourceDefinitions, ServiceAccount and roles to manifests that lack them."""
        if not kinds_defined_by_crds(found.documents):
            found = self._with_crds(found)
        accounts = {each["metadata"]["name"] for each in found.documents if each["kind"] == "ServiceAccount"}
        for name in {_service_account(each) for each in workloads(found.documents)} - accounts - {"", "default"}:
            for file, objects in self._files.items():
                if any((each["kind"], each["metadata"]["name"]) == ("ServiceAccount", name) for each in objects):
                    found = self._with_folder_of(file, found)
                    break
        for name in sorted({_service_account(each) for each in workloads(found.documents)} - {"", "default"}):
            if not _binds(found.documents, name):
                files = (file for file, objects in self._files.items() if _binds(objects, name))
                if roles := next((each for each in files if is_for_installation(self._root, each)), None):
                    found = self._with_folder_of(roles, found)
        return found

    def _with_crds(self, found: FoundManifests) -> FoundManifests:
        for path in matching_paths(self._root, _DEFINITIONS):
            if (documents := read_objects(path)) and all(each["kind"] == CRD for each in documents):
                return found._replace(paths=[path, *found.paths], documents=[*documents, *found.documents])
        own = [file for file, objects in self._files.items() if all(each["kind"] == CRD for each in objects)]
        added = self._with_files([file for file in own if file.parent == own[0].parent], FoundManifests([], []))
        return found._replace(paths=[*added.paths, *found.paths], documents=[*added.documents, *found.documents])

    def _with_folder_of(self, file: Path, found: FoundManifests) -> FoundManifests:
        beside = [
            each for each, objects in self._files.items() if each.parent == file.parent and not workloads(objects)
        ]
        return self._with_files([each for each in beside if all(map(_is_installed_kind, self._files[each]))], found)

    def _with_files(self, files: Iterable[Path], found: FoundManifests) -> FoundManifests:
        """Add the files that define no object anew, as variants of one installation do."""
        for file in files:
            taken = {(each["kind"], each["metadata"]["name"]) for each in found.documents}
            if taken.isdisjoint((each["kind"], each["metadata"]["name"]) for each in self._files[file]):
                found = found._replace(paths=[*found.paths, file], documents=[*found.documents, *self._files[file]])
        return found


def _binds(documents: Sequence[Document], account: str) -> bool:
    """Whether one of some objects binds a role to the ServiceAccount with this name."""
    subjects = (subject for each in documents if "roleRef" in each for subject in each.get("subjects") or ())
    return any(isinstance(each, dict) and each.get("name") == account for each in subjects)


def _own_samples(documents: Sequence[Document]) -> list[Document]:
    """Return the objects whose kinds these objects define. A sweep applies those itself."""
    return custom_resources(documents, kinds_defined_by_crds(documents))


def _is_installed_kind(document: Document) -> bool:
    return bool(_INSTALLED_KIND.fullmatch(f"kind: {document['kind']}"))


def _is_complete(document: Document) -> bool:
    """Whether an object is no patch."""
    try:
        has_image = all(each.container["image"] for each in all_containers([document]))
        has_kind = document["kind"] != CRD or kinds_defined_by_crds([document])
        return bool(document["metadata"]["name"] and has_image and has_kind)
    except (KeyError, TypeError):
        return False


def _service_account(workload: Document) -> str:
    pod = workload["spec"]["template"]["spec"]
    return str(pod.get("serviceAccountName") or pod.get("serviceAccount") or "")


def require_complete_objects(path: Path, documents: Sequence[Document]) -> Sequence[Document]:
    """Return the objects of a path. Raises InstallError if they are incomplete, as patches are."""
    try:
        plan_installation(documents, [])
    except InstallError as error:
        raise InstallError(f"{path}: {error}") from error
    return documents
