"""Renders a Helm chart with the installed helm, as `helm install` or `helm upgrade` would in a cluster."""

import io
import json
import re
import shutil
import tarfile
import tempfile
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import IO, NamedTuple

from minik8s.api.documents import Document, annotations_of
from minik8s.api.encoding.yaml_text import load_yaml
from minik8s.api.releases import NEWEST
from minik8s.client.blocking.errors import CommandError
from minik8s.kit.data.text_encoding import as_text
from minik8s.kubectl import manifests
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.manifest_lookup import CRD, of_kind
from minik8s.tools.install.render_programs import run_renderer
lazy from minik8s.api.kinds import ALL
lazy from minik8s.tools.install.lookup_server import LookupAnswers, serving_lookups

STAND_IN_VERSION = "0.0.0"
_NO_VERSION = re.compile(
    r"""(?m)^(version|appVersion):(?![ \t]*["']?v?\d+(\.\d+){0,2}([-+][\w.+-]+)?["']?\s*(#|$)).*"""
)
"""Matches a line of Chart.yaml with a placeholder instead of a version, such as `version: $VERSION`."""
_SOURCE = re.compile(rb"(?m)^---\n# Source: (.*)$")  # Helm prints this before the output of each file.
_CRDS_FOLDER = re.compile(rb"[^/]+(/charts/[^/]+)*/crds/")  # web/crds/, web/charts/database/crds/
_RELEASE_NAME_MAX = 53
_REMOTE_SCHEMA = re.compile(rb'"\$ref"\s*:\s*"https?:')
_CONNECTION_SETTINGS = ("APISERVER", "CONTEXT", "TOKEN", "ASUSER", "ASGROUPS", "CAFILE", "TLS_SERVER_NAME")
HELM_VARIABLES = ("HELM_DRIVER=secret", *(f"HELM_KUBE{name}=" for name in _CONNECTION_SETTINGS))
"""Every call of helm gets these. The user's own can name their cluster, or a database that each command would open."""


@dataclass(frozen=True, kw_only=True)
class HelmRelease:
    """What a chart's templates learn about their release and its cluster."""

    name: str = ""
    """By default, the name of the chart."""
    namespace: str = "default"
    values: Sequence[Path] = ()
    set_values: Sequence[str] = ()
    """Each as for `helm --set`, such as `replicas=3`. They prevail over the files."""
    api_versions: Collection[str] = ()
    """What the cluster serves in addition to the built-in kinds, as `group/version` and `group/version/Kind`."""
    kubernetes_version: str = f"1.{NEWEST}.0"
    is_upgrade: bool = False
    flags: Sequence[str] = ()
    """Further flags that `helm template`, `helm install` and `helm upgrade` share, such as `--set-string=a=1`."""
    existing: Sequence[Document] = ()
    """The objects that `lookup` finds in a rendering. Without any, Helm renders without a cluster."""

    @property
    def value_flags(self) -> list[str]:
        """The flags that give Helm the values."""
        files = [f"--values={file}" for file in self.values]
        return [*files, *(f"--set={value}" for value in self.set_values), *self.flags]


class HelmVersion(NamedTuple):
    """What an installed helm says about itself."""

    text: str

    def is_before(self, major: int, minor: int = 0) -> bool:
        """Whether it is older than a release. One that names no version counts as new."""
        numbers = re.match(r"v(\d+)\.(\d+)", self.text)
        return numbers is not None and (int(numbers[1]), int(numbers[2])) < (major, minor)


class RenderedSource(NamedTuple):
    """The objects of a chart, a kustomization or manifests."""

    crds: list[Document]
    """Those of a chart's `crds` folders. Helm creates them first, and neither upgrades nor deletes them."""
    objects: list[Document]
    """All others, among them the hooks of every kind."""


def render_chart(path: Path, release: HelmRelease) -> RenderedSource:
    """Return the objects of a chart's directory or archive. Raises InstallError, CommandError."""

    def render_with(crd_versions: set[str]) -> RenderedSource:
        output = _run_template(path, release, {*release.api_versions, *crd_versions}, "--include-crds")
        return _split_by_folder(output, path)

    # Helm creates the definitions before it renders the templates. Those of subcharts depend on the values.
    expected = set[str]()
    with suppress(InstallError, CommandError):
        expected = api_versions_of(manifests.parse(run_helm(path, "show", "crds", str(path.absolute())), str(path)))
    rendered = render_with(expected)
    created = api_versions_of(rendered.crds)
    return rendered if created == expected else render_with(created)


def render_templates(path: Path, release: HelmRelease) -> list[tuple[str, Document]]:
    """Return the objects of a chart's templates, each after the name of its file. Raises InstallError."""
    output = _run_template(path, release, release.api_versions)
    objects = []
    for source, text in _split_by_source(output)[1:]:
        template = source.decode(errors="replace")
        try:
            objects += [(template, document) for document in _parse_template(text, template)]
        except CommandError as error:
            raise InstallError(str(error).partition("; if you choose to ignore")[0]) from error
    return objects


@lru_cache(maxsize=512)
def _parse_template(text: bytes, template: str) -> tuple[Document, ...]:
    """Most objects stay the same when one value changes. They are shared, and must not be changed."""
    return tuple(manifests.parse(text, template))


def is_refusal_by_chart(error: InstallError) -> bool:
    """Whether Helm has stopped at the chart's own `required`, `fail` or schema."""
    return "execution error at (" in str(error) or "meet the specifications of the schema" in str(error)


def has_remote_schema(path: Path) -> bool:
    """Whether Helm would download a part of the schema of the values, for a chart or one of its subcharts."""
    files = _schemas_and_archives(path) if path.is_dir() else [path]
    for file in files:
        with suppress(OSError), file.open("rb") as content:
            if _names_remote_schema(file.name, content):
                return True
    return False


def _schemas_and_archives(chart: Path) -> list[Path]:
    return [*chart.rglob("values.schema.json"), *chart.rglob("*.tgz")]


def _names_remote_schema(name: str, content: IO[bytes]) -> bool:
    """Whether a file is a schema with a `$ref` to a URL, or an archive that contains one."""
    if not name.endswith(".tgz"):
        return name.endswith("values.schema.json") and bool(_REMOTE_SCHEMA.search(content.read()))
    with suppress(tarfile.TarError, EOFError), tarfile.open(fileobj=content) as archive:  # Helm reports the damage.
        for member in archive:
            if member.isfile() and _names_remote_schema(member.name, archive.extractfile(member) or io.BytesIO()):
                return True
    return False


def copy_without_remote_schemas(path: Path, directory: Path) -> Path:
    """Write a chart into a directory without the schemas that Helm would complete by a download. Raises OSError."""
    copy = directory / (path.resolve().name or "chart")
    if path.is_file():
        copy.write_bytes(_archive_without_remote_schemas(path.read_bytes()))
        return copy
    copy_chart(path, copy)
    for folder in (copy, *filter(Path.is_dir, copy.rglob("*"))):
        folder.chmod(0o700)  # The original may be read-only.
    for file in filter(has_remote_schema, _schemas_and_archives(copy)):
        if file.suffix == ".tgz":
            file.write_bytes(_archive_without_remote_schemas(file.read_bytes()))
        else:
            file.unlink()
    return copy


def _archive_without_remote_schemas(archive: bytes) -> bytes:
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w:gz", compresslevel=1) as target:
        for name, content in archived_files(archive):
            if _names_remote_schema(name, io.BytesIO(content)):
                if not name.endswith(".tgz"):
                    continue
                content = _archive_without_remote_schemas(content)
            member = tarfile.TarInfo(name)
            member.size = len(content)
            target.addfile(member, io.BytesIO(content))
    return output.getvalue()


def archived_files(archive: bytes) -> Iterator[tuple[str, bytes]]:
    """Yield the path and the contents of each file in the archive of a chart. Raises InstallError."""
    try:
        with tarfile.open(fileobj=io.BytesIO(archive)) as source:
            for member in filter(tarfile.TarInfo.isfile, source):
                yield member.name, (source.extractfile(member) or io.BytesIO()).read()
    except (tarfile.TarError, EOFError) as error:
        raise InstallError("the chart is no archive of Helm, or it is damaged") from error


def lacks_version(path: Path) -> bool:
    """Whether a path is the directory of a chart whose version is empty or a placeholder, which Helm refuses."""
    with suppress(OSError):
        text = as_text((path / "Chart.yaml").read_bytes())
        return any(match[1] == "version" for match in _NO_VERSION.finditer(text))
    return False


@contextmanager
def with_version(path: Path) -> Iterator[Path]:
    """Provide a copy with a version of a chart that lacks one, and any other path as it is. Raises InstallError."""
    if not lacks_version(path):
        yield path
        return
    with tempfile.TemporaryDirectory(prefix="minik8s-") as directory:
        copy = Path(directory, "chart")
        try:
            copy_chart(path, copy)
            text = as_text((path / "Chart.yaml").read_bytes())
            (copy / "Chart.yaml").write_text(_NO_VERSION.sub(rf"\1: {STAND_IN_VERSION}", text))
        except OSError as error:
            raise InstallError(f"cannot copy {path}, to give the chart a version: {error}") from error
        yield copy


def copy_chart(source: Path, target: Path) -> None:
    """Copy the directory of a chart, which may be the root of a repository. Raises OSError."""
    ignored = shutil.ignore_patterns(".git", ".venv")
    shutil.copytree(source, target, ignore=ignored, copy_function=shutil.copyfile, ignore_dangling_symlinks=True)


def helm_version(path: Path) -> HelmVersion:
    """Return the version of the helm that renders a chart."""
    with suppress(InstallError):
        return HelmVersion(run_helm(path, "version", "--short").decode(errors="replace").strip())
    return HelmVersion("of an unknown version")


def helm_hooks(document: Document) -> set[str]:
    """Return the events, such as `pre-install`, at which Helm creates an object; none if it is no hook."""
    return set(str(annotations_of(document).get("helm.sh/hook") or "").replace(",", " ").split())


def api_versions_of(documents: Iterable[Document]) -> set[str]:
    """Return what the CustomResourceDefinitions among some objects add to `.Capabilities.APIVersions`."""
    api_versions = set()
    for definition in of_kind(documents, CRD):
        spec = definition.get("spec") or {}
        with suppress(KeyError, TypeError, AttributeError):  # The API server will say what is wrong with it.
            for version in spec["versions"]:
                if version.get("served"):
                    name = f"{spec['group']}/{version['name']}"
                    api_versions |= {name, f"{name}/{spec['names']['kind']}"}
    return api_versions


def find_helm(path: Path) -> str:
    """Return the helm that is to handle a chart. Raises InstallError."""
    if helm := shutil.which("bin/helm") or shutil.which("helm"):
        return helm
    problem = "helm is not in $PATH: install it, or give the output of `helm template`"
    raise InstallError(f"{path} is a Helm chart, but {problem}" if path.exists() else problem)


def run_helm(path: Path, *arguments: str) -> bytes:
    """Return what helm prints about a chart. Raises InstallError."""
    return run_renderer(path, [find_helm(path), *arguments], HELM_VARIABLES)


def write_helm_kubeconfig(directory: Path, url: str) -> Path:
    """Write the kubeconfig for a server that needs no credentials, and return its path."""
    kubeconfig = {
        "clusters": [{"name": "minik8s", "cluster": {"server": url}}],
        "contexts": [{"name": "minik8s", "context": {"cluster": "minik8s"}}],
        "current-context": "minik8s",
    }
    file = directory / "kubeconfig"
    file.touch(0o600)
    file.write_text(json.dumps(kubeconfig))
    return file


def _run_template(path: Path, release: HelmRelease, api_versions: Collection[str], *flags: str) -> bytes:
    arguments = ["template", release.name or default_release_name(path), str(path.absolute())]
    arguments += [f"--namespace={release.namespace}", f"--kube-version={release.kubernetes_version}"]
    arguments += [*release.value_flags, *flags]
    arguments += [f"--api-versions={name}" for name in sorted({*_built_in_api_versions(), *api_versions})]
    if release.is_upgrade:
        arguments.append("--is-upgrade")
    if not release.existing:
        return run_helm(path, *arguments)

    answers = LookupAnswers(release.existing, release.namespace, api_versions, release.kubernetes_version)
    with serving_lookups(answers) as url, tempfile.TemporaryDirectory(prefix="minik8s-helm-") as directory:
        kubeconfig = write_helm_kubeconfig(Path(directory), url)
        arguments += ["--dry-run=server", "--disable-openapi-validation", f"--kubeconfig={kubeconfig}"]
        variables = [*HELM_VARIABLES, "HELM_QPS=1000", f"KUBECACHEDIR={directory}"]
        return run_renderer(path, [find_helm(path), *arguments], variables)


def _built_in_api_versions() -> set[str]:
    return {name for version, kind in ALL for name in (version, f"{version}/{kind}")}


def _split_by_source(output: bytes) -> list[tuple[bytes, bytes]]:
    """Return the name and the text of each file in Helm's output. The first is what precedes them all, named b""."""
    parts = [b"", *_SOURCE.split(output)]  # Names and texts alternate.
    return list(zip(parts[::2], parts[1::2], strict=True))


def _split_by_folder(output: bytes, path: Path) -> RenderedSource:
    rendered = RenderedSource(crds=[], objects=[])
    for source, text in _split_by_source(output):
        documents = rendered.crds if _CRDS_FOLDER.match(source) else rendered.objects
        documents.extend(manifests.parse(text, source.decode(errors="replace") or str(path)))
    return rendered


def default_release_name(path: Path) -> str:
    """Return the name of the chart, which most charts leave out of their objects' names if the release has it."""
    if path.is_file():
        return "operator"
    try:
        name = str(load_yaml((path / "Chart.yaml").read_bytes())["name"])
    except (ValueError, KeyError, TypeError) as error:
        raise InstallError(f"{path / 'Chart.yaml'} does not name the chart: {error}") from error
    return re.sub(r"[^a-z0-9.]+", "-", name.lower())[:_RELEASE_NAME_MAX].strip("-.")
