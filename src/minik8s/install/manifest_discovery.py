"""Finds an operator's manifests, a sample and its built program in the root of its repository."""

import json
import os
import re
import shlex
import shutil
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from minik8s.install.container_replacement import WorkloadContainer, all_containers, containers_replaced_by
from minik8s.install.errors import InstallError
from minik8s.install.installation_plan import plan_installation
from minik8s.install.manifest_lookup import CRD, Document, api_group_of, kinds_defined_by_crds, workloads
from minik8s.install.manifest_rendering import is_kustomization, render

_KUSTOMIZATIONS = ("config/default", "*/config/default")
_CHARTS = ("charts/*", "chart", "helm", "helm/*", "helm-chart*/*", "deploy/*", "deploy/*/*", "dist/chart", "*/helm/*")
_NESTED_CHARTS = ("*/*/*/helm/*",)
_MANIFESTS = ("dist/install.yaml", "bundle.yaml", "deploy", "manifests", "install", "k8s", "yaml")
_DEFINITIONS = ("config/crd/bases", "config/crd", "crds", "deploy/crds", "manifests")
_SAMPLES = (
    "config/samples",
    "*samples",
    "example*",
    "docs/examples",
    "docs/*/samples",
    "hack/samples",
    "manifests",
    "deploy",
    "yaml",
)
_TESTS = ("test", "tests", "*/*/*/tests")
_PROGRAMS = ("bin/*", "manager", "build/_output/bin/*", "build/*", "target/release/*", "target/debug/*")
_MAINS = (
    "cmd/main.go",
    "main.go",
    "cmd/manager",
    "cmd/operator",
    "cmd/controller",
    "cmd/*operator",
    "controller/main.go",
)
_DOCKERFILES = ("Dockerfile", "*/Dockerfile", "*/*/*/Dockerfile")
_WRAPPERS = re.compile(r"(ba|da|a)?sh|tini|dumb-init|env|java")
_RUNNERS = re.compile(r"kopf|python[\d.]*|node|(ansible|helm)-operator")
_TOOLS = re.compile(r"kustomize|controller-gen|envtest|lint|kubectl|helm|kind|ginkgo|operator-sdk|opm|-gen\b|^yq")
_CANDIDATES_MAX, _SAMPLE_BYTES_MAX, _SAMPLES_READ_MAX = 4, 20_000, 40
_ENDINGS = (".yaml", ".yml")


class FoundManifests(NamedTuple):
    """The paths that install an operator, and their objects."""

    paths: Sequence[Path]
    documents: Sequence[Document]


def find_manifests(root: Path) -> FoundManifests:
    """Return the likeliest manifests with a Deployment, and the CustomResourceDefinitions. Raises InstallError."""
    charts = [path for path in _matching_paths(root, (*_CHARTS, *_NESTED_CHARTS)) if (path / "Chart.yaml").is_file()]
    candidates = [
        *filter(is_kustomization, _matching_paths(root, _KUSTOMIZATIONS)),
        *sorted(charts, key=lambda path: (not re.search("operator|controller", path.name), len(path.name))),
        *_matching_paths(root, _MANIFESTS),
    ]
    problems = []
    for path in [*dict.fromkeys(candidates)][:_CANDIDATES_MAX]:
        try:
            documents = require_complete_objects(path, render(path))
        except InstallError as error:
            problems.append(str(error))
            continue
        if workloads(documents):
            return _with_crds(root, FoundManifests([path], documents))
    raise InstallError(
        "found no manifests with the operator's Deployment, such as config/default or a Helm chart in charts/: name "
        "them with --install" + "".join(f"\n  {problem}" for problem in problems[:1])
    )


def require_complete_objects(path: Path, documents: Sequence[Document]) -> Sequence[Document]:
    """Return the objects of a path. Raises InstallError if they are incomplete, as patches are."""
    try:
        plan_installation(documents, [])
    except InstallError as error:
        raise InstallError(f"{path}: {error}") from error
    return documents


def find_sample(root: Path, documents: Sequence[Document]) -> Path:
    """Return a manifest with a custom resource of the operator that needs nothing else. Raises InstallError."""
    kinds = kinds_defined_by_crds(documents)
    if not kinds:
        raise InstallError("the manifests define no custom resources: name a manifest with --apply")
    namespaces = {"default", *(each["metadata"]["name"] for each in documents if each["kind"] == "Namespace")}
    for folder in _matching_paths(root, (*_SAMPLES, *_TESTS)):
        if folder.parts[-2:] == ("config", "samples") and is_kustomization(folder):
            objects = _read_objects(folder)
            if is_sample(objects, kinds, namespaces) and len(objects) <= len(kinds):
                return folder
        for file in _ranked_sample_files(folder, [kind for _, kind in kinds], _operator_names(root, documents)):
            if is_sample(_read_objects(file), kinds, namespaces):
                return file
    names = ", ".join(sorted(kind for _, kind in kinds)[:5])
    raise InstallError(f"found no sample of {names} with a spec, in config/samples or examples/: name one with --apply")


def find_program(root: Path, documents: Sequence[Document]) -> list[str]:
    """Return the command of the built operator. Raises InstallError, which says how to build it."""
    containers = all_containers(documents)
    main = _main_container(containers)
    executable = main.program[1]
    image = main.program[0].rpartition("/")[2].partition(":")[0]
    built = [
        path
        for path in _matching_paths(root, _PROGRAMS)
        if path.is_file() and os.access(path, os.X_OK) and not path.suffix and not _TOOLS.search(path.name)
    ]
    for name in (executable, image, "manager", "operator", "controller"):
        if found := next((path for path in built if path.name == name), None):
            return [str(found) if len(found.parts) > 1 else f"./{found}"]
    if command := _installed_command(root, main.container):
        return command
    raise InstallError(f"found no built program for the container {main}: {_build_instructions_hint(root, executable)}")


def is_sample(objects: Sequence[Document], kinds: set[tuple[str, str]], namespaces: set[str]) -> bool:
    """Whether a manifest has objects of these kinds, no placeholder, and nothing that a cluster lacks. Pure."""
    own = [each for each in objects if (api_group_of(each), each["kind"]) in kinds]
    known = namespaces | {each["metadata"]["name"] for each in objects if each["kind"] == "Namespace"}
    return (
        bool(own)
        and all(
            each.keys() - {"apiVersion", "kind", "metadata", "spec"} or _has_non_scaffold_spec(each) for each in own
        )
        and all(each in own or "." not in api_group_of(each).removesuffix(".authorization.k8s.io") for each in objects)
        and all((each["metadata"].get("namespace") or "default") in known for each in objects)
        and not any(re.search(r"[$<{]", each["metadata"]["name"]) for each in objects)
    )


def _has_non_scaffold_spec(document: Document) -> bool:
    """Whether a custom resource is more than what Kubebuilder generates, whose `spec` is null or has only `foo`."""
    spec = document.get("spec", {})
    return isinstance(spec, dict) and spec.keys() != {"foo"}


def _with_crds(root: Path, found: FoundManifests) -> FoundManifests:
    """Add the project's CustomResourceDefinitions to manifests that have none."""
    if not kinds_defined_by_crds(found.documents):
        for path in _matching_paths(root, _DEFINITIONS):
            if (documents := _read_objects(path)) and all(each["kind"] == CRD for each in documents):
                return FoundManifests([path, *found.paths], [*documents, *found.documents])
    return found


def _main_container(containers: Sequence[WorkloadContainer]) -> WorkloadContainer:
    if not containers:
        raise InstallError("the manifests have no Deployment or StatefulSet that runs an operator")
    with suppress(InstallError):
        return containers_replaced_by(["manager"], containers)[0]
    return containers[0]


def _installed_command(root: Path, container: Document) -> list[str]:
    """Return the command of a container or of its Dockerfile, if its program is installed, as kopf may be."""
    own = [*map(str, container.get("command") or container.get("args") or ())]
    if all(_repository_path(root, word) == word for word in own[1:]):
        own = own[:1]  # The container's other words follow anyway.
    instructions = ("ENTRYPOINT",) if container.get("args") else ("ENTRYPOINT", "CMD")
    images = (_entry_point(file, instructions) for file in _matching_paths(root, _DOCKERFILES))
    for command in filter(None, (own, *images)):
        name = Path(command[0]).name
        if (not _WRAPPERS.fullmatch(name) if command is own else _RUNNERS.fullmatch(name)) and shutil.which(name):
            return [name, *(_repository_path(root, word) for word in command[1:])]
    return []


def _entry_point(dockerfile: Path, instructions: Sequence[str]) -> list[str]:
    """Return the words of the last of each of these instructions."""
    parts = dict(re.findall(r"(?m)^(ENTRYPOINT|CMD) +(.+)$", dockerfile.read_text(errors="replace")))
    texts = [parts[name] for name in instructions if name in parts]
    try:
        words = [str(word) for text in texts for word in (json.loads(text) if text[0] == "[" else shlex.split(text))]
    except ValueError:
        return []
    return words[words.index("--") + 1 :] if "--" in words[:3] else words  # An init process, such as tini, precedes it.


def _repository_path(root: Path, word: str) -> str:
    """Return the file of the repository that a path in the image is a copy of; any other word as it is."""
    parts = Path(word).parts if word.startswith("/") else ()
    ends = (root.joinpath(*parts[start:]) for start in range(1, len(parts)))
    return str(next((path for path in ends if path.is_file()), word))


def _build_instructions_hint(root: Path, executable: str) -> str:
    if (root / "go.mod").is_file() and (main := next(_matching_paths(root, _MAINS), None)):
        package = main.parent if main.is_file() else main
        place = "." if package == Path() else f"./{package}"
        return f"build it with `go build -o bin/{executable or 'manager'} {place}`, or name it after `--`"
    if (root / "Cargo.toml").is_file():
        return "build it with `cargo build`, or name it after `--`"
    return "name its command after `--`, such as `-- kopf run handlers`"


def _operator_names(root: Path, documents: Sequence[Document]) -> str:
    """Return the names of the repository and of the operator's workloads, which often contain its main kind."""
    names = [root.resolve().name.lower(), *(each["metadata"]["name"] for each in workloads(documents))]
    return "".join(names).replace("-", "")


def _ranked_sample_files(folder: Path, kinds: Sequence[str], words: str) -> list[Path]:
    """Return the files that mention a kind: first those of the operator's main kind, with a plain name, and short."""
    mention = re.compile(rf"^kind: *[\"']?({'|'.join(map(re.escape, kinds))})\b", re.MULTILINE)
    ranked = []
    for file in folder.rglob("*"):
        if file.suffix in _ENDINGS and file.is_file() and file.stat().st_size < _SAMPLE_BYTES_MAX:
            text = file.read_text(errors="replace")
            if found := [kind.lower() for kind in mention.findall(text)]:
                is_main = any(re.sub("(cluster|application|deployment)$", "", kind) in words for kind in found)
                is_plain = re.search("minimal|simple|basic|hello|quick", str(file.relative_to(folder)))
                ranked.append((not is_main, not is_plain, len(found), min(map(len, found)), len(text), file))
    return [each[-1] for each in sorted(ranked)[:_SAMPLES_READ_MAX]]


def _read_objects(path: Path) -> list[Document]:
    try:
        return render(path)
    except InstallError:
        return []


def _matching_paths(root: Path, patterns: Iterable[str]) -> Iterator[Path]:
    for pattern in patterns:
        yield from (path for path in sorted(root.glob(pattern)) if "vendor" not in path.parts)
