"""Reads the objects of a path: a Helm chart, a kustomization, or manifests.

Our own kustomize comes first, as it needs no installation. If it does not support a kustomization, the installed
kustomize or kubectl builds it. Charts need helm.
"""

import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from minik8s.install.errors import InstallError
from minik8s.kubectl import manifests
from minik8s.kubectl.connection.errors import CommandError
from minik8s.kubectl.connection.yaml_text import load_yaml
from minik8s.kubectl.kustomize.build import KUSTOMIZATIONS, build

Document = dict[str, Any]
_TIMEOUT_S = 60.0
_KUSTOMIZERS = (("bin/kustomize", "build"), ("kustomize", "build"), ("kubectl", "kustomize"))
"""A Kubebuilder project keeps the version of kustomize that it needs in `bin`."""
_INSTALL_HOOKS = {"pre-install", "post-install", "crd-install"}


def render(path: Path, *, namespace: str = "default", values: Sequence[Path] = ()) -> list[Document]:
    """Return the objects of a path, at least one. `namespace` and `values` are for a chart. Raises InstallError."""
    try:
        if is_chart(path):
            documents = _render_chart(path, namespace, values)
        elif is_kustomization(path):
            documents = _render_kustomization(path)
        else:
            documents = [document for document, _ in manifests.read(str(path))]
    except CommandError as error:
        raise InstallError(str(error).partition("; if you choose to ignore")[0]) from error
    if not documents:
        raise InstallError(f"{path} contains no objects")
    for number, document in enumerate(documents):
        metadata = document.get("metadata") or {}
        if metadata.get("generateName") and not metadata.get("name"):  # An object without a name cannot be applied.
            metadata["name"] = f"{metadata['generateName']}{number}"
        if not metadata.get("name"):
            raise InstallError(f"{path}: an object of the kind {document['kind']} has no metadata.name")
    return documents


def is_chart(path: Path) -> bool:
    """Whether a path is the directory or the archive of a Helm chart."""
    return (path / "Chart.yaml").is_file() or (path.is_file() and path.suffix == ".tgz")


def is_kustomization(path: Path) -> bool:
    """Whether a path is a directory with a kustomization."""
    return any((path / name).is_file() for name in KUSTOMIZATIONS)


def _render_kustomization(path: Path) -> list[Document]:
    try:
        return build(str(path))
    except CommandError as error:
        for name, verb in _KUSTOMIZERS:
            if program := shutil.which(name):
                return _run_renderer(path, [program, verb, str(path.absolute())])
        raise InstallError(f"{error}\nIf kustomize or kubectl is installed, it builds {path} instead") from error


def _render_chart(path: Path, namespace: str, values: Sequence[Path]) -> list[Document]:
    helm = shutil.which("bin/helm") or shutil.which("helm")
    if not helm:
        raise InstallError(
            f"{path} is a Helm chart, but helm is not in $PATH: install it, or give the output of `helm template`"
        )
    line = [helm, "template", _release_name(path), str(path.absolute()), f"--namespace={namespace}", "--include-crds"]
    documents = _run_renderer(path, [*line, "--kube-version=1.36.0", *(f"--values={file}" for file in values)])
    return [document for document in documents if _is_created_by_helm_install(document)]


def _release_name(path: Path) -> str:
    """Return the name of the chart, which most charts leave out of their objects' names if the release has it."""
    if path.is_file():
        return "operator"
    try:
        return str(load_yaml((path / "Chart.yaml").read_bytes())["name"]).lower()
    except (ValueError, KeyError, TypeError) as error:
        raise InstallError(f"{path / 'Chart.yaml'} does not name the chart: {error}") from error


def _is_created_by_helm_install(document: Document) -> bool:
    """Whether `helm install` creates an object: hooks for tests, upgrades and the deletion are left out."""
    hooks = ((document.get("metadata") or {}).get("annotations") or {}).get("helm.sh/hook")
    return not hooks or not _INSTALL_HOOKS.isdisjoint(hooks.replace(",", " ").split())


def _run_renderer(path: Path, line: Sequence[str]) -> list[Document]:
    tool = Path(line[0]).name
    try:
        done = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, timeout=_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        raise InstallError(f"{tool} has not rendered {path} within {_TIMEOUT_S:g} s") from None
    if done.returncode:
        lines = done.stderr.decode(errors="replace").splitlines()
        reason = "\n".join(each for each in lines if each and not each.startswith("# Warning"))
        raise InstallError(f"{tool} cannot render {path}: {reason}")
    return [*manifests.parse(done.stdout, str(path))]
