"""Finds and runs the installed programs that render manifests: kustomize, kubectl and helm."""

import functools
import re
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from minik8s.tools.install.errors import InstallError

_TIMEOUT_S = 300.0
"""With large CustomResourceDefinitions, kustomize takes more than a minute on a busy machine."""
_CURRENT_KUSTOMIZE = 5
"""Older major versions lack fields of today's kustomizations, or give them another meaning."""


class KustomizeProgram(NamedTuple):
    """An installed program that builds kustomizations."""

    command: Sequence[str]
    is_trusted: bool
    """Whether its result counts. Otherwise it only builds what our own kustomize refuses."""


def find_kustomize() -> KustomizeProgram | None:
    """Return the best installed kustomize; None if there is none."""
    # A Kubebuilder project keeps the version that it needs there. It may have been built for another machine.
    if (in_project := shutil.which("bin/kustomize")) and _version_text(in_project, "version") is not None:
        return KustomizeProgram([in_project, "build"], is_trusted=True)
    outdated = None
    for name, verb, version in (("kustomize", "build", "version"), ("kubectl", "kustomize", "version --client")):
        if program := shutil.which(name):
            if _kustomize_major_version(program, version) >= _CURRENT_KUSTOMIZE:
                return KustomizeProgram([program, verb], is_trusted=True)
            outdated = outdated or KustomizeProgram([program, verb], is_trusted=False)
    return outdated


def run_renderer(path: Path, command: Sequence[str], variables: Sequence[str] = ()) -> bytes:
    """Return what a program prints for a path. `variables` are `NAME=VALUE`. Raises InstallError with its message."""
    tool = Path(command[0]).name
    if variables:
        command = ["/usr/bin/env", *variables, *command]
    try:
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired:
        raise InstallError(f"{tool} has not rendered {path} within {_TIMEOUT_S:g} s") from None
    except OSError as error:
        raise InstallError(f"cannot start {command[0]}: {error.strerror}") from error
    if result.returncode:
        lines = result.stderr.decode(errors="replace").splitlines()
        reason = "\n".join(line for line in lines if line and not line.startswith(("# Warning", "Use --debug flag")))
        raise InstallError(f"{tool} cannot render {path}: {reason}")
    return result.stdout


@functools.cache
def _kustomize_major_version(program: str, arguments: str) -> int:
    """Return 0 if the program names no version of kustomize, as an old kubectl and our own do."""
    # It matches "v5.4.2", "Kustomize Version: v5.4.2" and "{Version:kustomize/v4.5.7".
    match = re.search(r"(?:^|Kustomize Version: |kustomize/)v?(\d+)\.\d+", _version_text(program, arguments) or "")
    return int(match[1]) if match else 0


def _version_text(program: str, arguments: str) -> str | None:
    """Return None if the program does not run."""
    try:
        return run_renderer(Path(), [program, *arguments.split()]).decode(errors="replace")
    except InstallError:
        return None
