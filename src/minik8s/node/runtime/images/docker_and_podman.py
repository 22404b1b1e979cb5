"""Loads images from Docker or Podman on this machine, and lets them build Dockerfiles, with their own commands.

`docker save` and `podman save` print an archive. They also apply the user's settings, such as contexts, DOCKER_HOST and
podman machines.
"""

import contextlib
import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import IO

from minik8s.node.runtime.errors import operation_failed

_TIMEOUT_S = 60.0  # podman may have to start first
_MESSAGE_CHARS_MAX = 500  # the part of an error message that is shown


def installed_daemons() -> list[str]:
    """Returns which of docker and podman are installed, in the order in which they are used."""
    return [name for name in ("docker", "podman") if shutil.which(name)]


def daemon_with_image(image: str, daemons: Sequence[str]) -> str:
    """Returns the first of the daemons that has the image.

    Raises CriCallError with their error messages, and OSError.
    """
    errors = []
    for daemon in daemons:
        argv = [daemon, "image", "inspect", "--format", "{{.Id}}", "--", image]
        try:
            result = subprocess.run(argv, capture_output=True, text=True, timeout=_TIMEOUT_S, check=False)
        except subprocess.TimeoutExpired:
            errors.append(f"{daemon} does not respond")
            continue
        if result.returncode == 0:
            return daemon
        errors.append(f"{daemon}: {result.stderr.strip()[:_MESSAGE_CHARS_MAX] or f'exit code {result.returncode}'}")
    not_installed = f'there is no file "{image}", and neither docker nor podman is installed'
    raise operation_failed("; ".join(errors) or not_installed)


@contextlib.contextmanager
def export_image(daemon: str, image: str) -> Iterator[IO[bytes]]:
    """Yields an archive with the image, as a stream. The daemon prints errors on standard error. Raises OSError."""
    with subprocess.Popen([daemon, "save", "--", image], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        yield process.stdout


def working_builder() -> str:
    """Returns the first of Docker, Podman and Buildah that is installed and responds. Raises CriCallError, OSError."""
    errors = []
    for builder in filter(shutil.which, ("docker", "podman", "buildah")):
        try:
            result = subprocess.run([builder, "info"], capture_output=True, text=True, timeout=_TIMEOUT_S, check=False)
        except subprocess.TimeoutExpired:
            errors.append(f"{builder} does not respond")
            continue
        if result.returncode == 0:
            return builder
        errors.append(f"{builder}: {result.stderr.strip()[:_MESSAGE_CHARS_MAX] or f'exit code {result.returncode}'}")
    not_installed = "a Dockerfile needs Docker, Podman or Buildah, and none of them is installed"
    raise operation_failed("; ".join(errors) or not_installed)


def build_dockerfile(builder: str, dockerfile: Path, context: Path, image: str, archive: Path) -> None:
    """Builds `image`, a complete name, and writes it to the new file `archive`. Raises CriCallError and OSError.

    The builder prints its progress and its errors on standard error.
    """
    build = ["build", "--file", str(dockerfile.absolute()), "--tag", image, str(context.absolute())]
    save = ["save", "--output", str(archive), image]
    if builder == "buildah":
        build.insert(1, "--layers")  # The others use their cache by default.
        save = ["push", image, f"docker-archive:{archive}:{image}"]
    for arguments in (build, save):
        if code := subprocess.run([builder, *arguments], stdout=sys.__stderr__, check=False).returncode:
            raise operation_failed(f"{builder} {arguments[0]} has failed with the exit code {code}")
