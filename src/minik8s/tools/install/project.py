"""Reads an operator's manifests and checks its programs, before any cluster starts."""

import shutil
from collections.abc import Sequence
from contextlib import suppress
from itertools import takewhile
from pathlib import Path

from msgspec.structs import replace

from minik8s.api.documents import Document
from minik8s.cluster.directory.record_files import ClusterError, default_data_directory
from minik8s.tools.install.container_replacement import all_containers
from minik8s.tools.install.dockerfile import ImageContent, image_that_runs, ko_image
from minik8s.tools.install.errors import InstallError
from minik8s.tools.install.helm_charts import api_versions_of
from minik8s.tools.install.installation_plan import InstallationPlan, ReplacedContainer, plan_installation
from minik8s.tools.install.manifest_lookup import workloads
from minik8s.tools.install.manifest_rendering import is_chart, render_installation
from minik8s.tools.install.olm_bundles import with_installed_objects
from minik8s.tools.install.stand_ins import operator_deployment


def load_installation(
    paths: Sequence[Path],
    programs: Sequence[Sequence[str]],
    *,
    namespace: str = "default",
    values: Sequence[Path] = (),
    deployments: Sequence[str] = (),
    has_host_network: bool = False,
    may_repair: bool = False,
) -> InstallationPlan:
    """Plan the installation of the objects of some paths. Raises InstallError.

    If there is a program and no Deployment, a bundle for OLM provides its own. With `may_repair`, other
    manifests get one, too, and a chart may lack dependencies.
    """
    if values and not any(map(is_chart, paths)):
        raise InstallError(f"--values is for a Helm chart, but {paths[0]} is none")
    for name, *_ in programs:
        if not shutil.which(name):
            state = "is not executable" if Path(name).is_file() else "does not exist: build it first"
            raise InstallError(f"the program {name} {state}")
    documents = render_in_order(paths, namespace=namespace, values=values, may_omit_downloads=may_repair)
    if programs:
        documents = with_installed_objects(documents, namespace)
    if may_repair and programs and not workloads(documents):
        documents += operator_deployment(namespace)
    plan = plan_installation(
        documents, programs, namespace=namespace, deployments=deployments, has_host_network=has_host_network
    )
    if not all(map(_belongs_to_repository, paths)):
        return plan
    containers = [replace(container, image=_image_of(container, plan)) for container in plan.containers]
    return replace(plan, containers=containers)


def generated_manifests_directory() -> Path:
    """Return where a sweep writes the manifests that it makes for a repository. Raises ClusterError."""
    return default_data_directory() / ".sweeps"


def _belongs_to_repository(path: Path) -> bool:
    folders = [Path.cwd()]
    with suppress(ClusterError):  # Tests may run in a container that has no home directory.
        folders.append(generated_manifests_directory().resolve())
    return any(map(path.resolve().is_relative_to, folders))


def render_in_order(
    paths: Sequence[Path], *, namespace: str, values: Sequence[Path], may_omit_downloads: bool = False
) -> list[Document]:
    """Return the objects of some paths. A chart sees the kinds that earlier ones define. Raises InstallError."""
    documents: list[Document] = []
    for path in paths:
        served = api_versions_of(documents)
        documents += render_installation(
            path, namespace=namespace, values=values, api_versions=served, may_omit_downloads=may_omit_downloads
        )
    return documents


def _image_of(replaced: ReplacedContainer, plan: InstallationPlan) -> ImageContent | None:
    """Return what the build of a replaced container's program puts into its image."""
    for candidate in all_containers(plan.documents):
        names = (candidate.workload["metadata"]["name"], candidate.container["name"])
        if names == (replaced.workload, replaced.name):
            image_name, _ = candidate.program
            if image := ko_image(Path(), image_name):
                return image
    words = takewhile(lambda word: not word.startswith("--"), replaced.command)
    return image_that_runs(Path(), [Path(word).name for word in words])  # Several images may start Python.
