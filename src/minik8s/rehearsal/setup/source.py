"""Renders the versions of what a rehearsal installs."""

import base64
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import combinations
from pathlib import Path
from typing import NamedTuple

from minik8s.api.documents import Document
from minik8s.install.helm_charts import (
    HelmRelease,
    RenderedSource,
    default_release_name,
    has_remote_schema,
)
from minik8s.install.manifest_rendering import is_chart, render_source
from minik8s.rehearsal.errors import RehearsalError
from minik8s.rehearsal.setup.chart import HelmChart, inspect_chart
from minik8s.rehearsal.setup.versions import (
    SourceVersion,
    TargetOfSource,
    prepare_version,
)
from minik8s.rehearsal.setup.wrappers import refuse_helmfile, refuse_wrappers

SKIP_SCHEMA = "--skip-schema-validation"
_VERSION_SUFFIX = re.compile(r"-v?[0-9]+\.[0-9].*")


class SourceVersions(NamedTuple):
    """What is installed, and what an upgrade goes from and to."""

    current: SourceVersion
    previous: SourceVersion | None = None


class RenderedVersions(NamedTuple):
    """The objects of a source as they were rendered: the current version, and then the previous one, if any."""

    sources: Sequence[tuple[RenderedSource, HelmChart | None]]
    namespace: str

    def prepared(self, cluster: TargetOfSource) -> SourceVersions:
        """Return the versions for a cluster. Raises RehearsalError."""
        others = [document for source, _ in self.sources for document in source.objects]
        return SourceVersions(
            *(prepare_version(source, cluster, self.namespace, chart, others) for source, chart in self.sources)
        )


def render_versions(
    path: Path,
    release: HelmRelease,
    previous: Path | None = None,
    previous_values: Sequence[Path] = (),
    *,
    waits: bool = False,
) -> RenderedVersions:
    """Render a source, and its previous version under the same release name. Raises InstallError, RehearsalError."""
    chart = next(filter(is_chart, filter(None, (path, previous))), None)
    if release.value_flags and not chart:
        raise RehearsalError(f"--values and --set are for a Helm chart, but {path} is none")
    if chart and not release.name:
        name = default_release_name(chart) if chart.is_dir() else _VERSION_SUFFIX.sub("", chart.stem).lower()
        release = replace(release, name=name)
    sources = [_render(path, release, waits=waits)]
    if previous:
        old_release = replace(release, values=previous_values, set_values=(), flags=()) if previous_values else release
        sources.append(_render(previous, old_release, waits=waits))
    return RenderedVersions(sources, release.namespace)


def _render(path: Path, release: HelmRelease, *, waits: bool) -> tuple[RenderedSource, HelmChart | None]:
    refuse_helmfile(path)
    if is_chart(path) and has_remote_schema(path):
        release = replace(release, flags=[*release.flags, SKIP_SCHEMA])
    source = render_source(path, release)
    refuse_wrappers(source.objects)
    return source, inspect_chart(path, release, source)._replace(waits=waits) if is_chart(path) else None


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
