"""Renders the versions of what a rehearsal installs."""

import base64
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import combinations
from pathlib import Path
from typing import NamedTuple

from minik8s.install.errors import InstallError
from minik8s.install.helm_charts import (
    HelmRelease,
    RenderedSource,
    default_release_name,
    is_helm_3,
    render_chart_in_cluster,
)
from minik8s.install.manifest_rendering import is_chart, render_source, with_names
from minik8s.kubectl.connection.errors import CommandError
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.observation.cluster_state import Document
from minik8s.rehearsal.setup.versions import (
    Installer,
    SourceVersion,
    TargetOfSource,
    has_removed_version,
    prepare_version,
)

_VERSION_SUFFIX = re.compile(r"-v?[0-9]+\.[0-9].*")


class SourceVersions(NamedTuple):
    """What is installed, and what an upgrade goes from and to."""

    current: SourceVersion
    previous: SourceVersion | None = None
    upgraded: Callable[[Path], SourceVersion] | None = None
    """Returns the current version as Helm renders it for an upgrade of the cluster with this kubeconfig."""


class RenderedVersions(NamedTuple):
    """The objects of a source as they were rendered: the previous version and the upgrade, if any, and the current."""

    sources: Sequence[tuple[RenderedSource, bool]]  # each with whether it is a chart
    namespace: str
    origins: Sequence[tuple[Path, HelmRelease]] = ()  # what each of the sources was rendered from
    helm: Installer = Installer.HELM_4

    def prepared(self, cluster: TargetOfSource, kubeconfig: Path) -> SourceVersions:
        """Return the versions for a cluster that has no release yet. Raises RehearsalError."""

        def installed(index: int) -> SourceVersion:
            # Without a cluster, Helm tells a chart that the removed API versions are still served.
            needs_cluster = any(has_removed_version(each, cluster.served) for each in self.sources[index][0].objects)
            return self._prepare(index, cluster, kubeconfig if needs_cluster else None)

        if len(self.sources) == 1:
            return SourceVersions(installed(0))
        return SourceVersions(installed(2), installed(0), partial(self._prepare, 1, cluster))

    def _prepare(self, index: int, cluster: TargetOfSource, kubeconfig: Path | None) -> SourceVersion:
        """Return one of the sources. With a kubeconfig, a chart is rendered again in that cluster, if Helm can."""
        source, has_chart = self.sources[index]
        if has_chart and kubeconfig:
            with suppress(InstallError, CommandError):
                source = with_names(render_chart_in_cluster(*self.origins[index], kubeconfig), self.origins[index][0])
        others = [each for version, _ in self.sources for each in version.objects]
        return prepare_version(source, cluster, self.namespace, self.helm if has_chart else Installer.KUBECTL, others)


def render_versions(
    path: Path, release: HelmRelease, previous: Path | None = None, previous_values: Sequence[Path] = ()
) -> RenderedVersions:
    """Render a source, and its previous version under the same release name. Raises InstallError, RehearsalError."""
    chart = next(filter(is_chart, filter(None, (path, previous))), None)
    if (release.values or release.set_values) and not chart:
        raise RehearsalError(f"--values and --set are for a Helm chart, but {path} is none")
    if is_chart(path) and not release.name:
        name = default_release_name(path) if path.is_dir() else _VERSION_SUFFIX.sub("", path.stem).lower()
        release = replace(release, name=name)
    origins = [(path, release)]
    if previous:
        old_release = replace(release, values=previous_values, set_values=()) if previous_values else release
        origins[:0] = [(previous, old_release), (path, replace(release, is_upgrade=True))]
    with ThreadPoolExecutor() as threads:
        renderings = [threads.submit(render_source, *each) for each in origins]
        helm = Installer.HELM_3 if chart and is_helm_3(chart) else Installer.HELM_4
    renderings[-1].result()  # An error of the current version is reported first.
    if previous and isinstance(renderings[1].exception(), InstallError):
        renderings[1] = renderings[-1]  # Many charts refuse an upgrade if `lookup` does not find their passwords.
    sources = [(each.result(), is_chart(origin)) for each, (origin, _) in zip(renderings, origins, strict=True)]
    return RenderedVersions(sources, release.namespace, origins, helm)


def secrets_to_hide(objects: Iterable[Document], source: RenderedVersions) -> list[Document]:
    """Return the Secrets among some objects, without the values that are part of a name in the source.

    Such a value, for example a user name, is public. Hiding it would only make the names in a report unreadable.
    """
    rendered = (each["metadata"] for version, _ in source.sources for each in version.objects)
    names = {str(name) for each in rendered for name in (each["name"], each.get("namespace") or source.namespace)}
    words = {word for name in names for word in _runs_of_words(name)}
    public = {"stringData": words, "data": {base64.b64encode(word.encode()).decode() for word in words}}
    return [
        secret
        | {
            field: {key: value for key, value in secret[field].items() if str(value) not in values}
            for field, values in public.items()
            if isinstance(secret.get(field), dict)
        }
        for secret in objects
        if secret["kind"] == "Secret"
    ]


def _runs_of_words(name: str) -> Iterator[str]:
    """Yield `a`, `b` and `a-b` for the name `a-b`."""
    words = name.split("-")
    return ("-".join(words[start:end]) for start, end in combinations(range(len(words) + 1), 2))
