"""What a new image consists of: paths of this machine, a base image, and settings."""

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

import msgspec

from minik8s.api.syntax.image_names import ImageReference
from minik8s.node.runtime.errors import invalid_argument
from minik8s.node.runtime.images.reference import parse_reference


class HostPathInImage(msgspec.Struct, frozen=True):
    """A file or directory of this machine, and its path in the image."""

    source: Path
    target: str  # without a leading slash; "" for the root directory. With a trailing one, a file goes into it.


class ImageRecipe(msgspec.Struct, frozen=True, kw_only=True):
    """The arguments of a build. Raises CriCallError if they are not valid."""

    name: str
    items: Sequence[HostPathInImage]
    base: str = ""  # the name of an image, or the path of an archive
    command: Sequence[str] = ()
    env: Sequence[str] = ()  # "NAME=value"
    workdir: str = ""
    project: Path | None = None  # a directory whose .dockerignore applies to the items in it

    def __post_init__(self) -> None:
        new_image_reference(self.name)
        for variable in self.env:
            if variable.find("=") < 1:
                raise invalid_argument(f'a variable must have the form NAME=VALUE: "{variable}"')
        if self.workdir and not self.workdir.startswith("/"):
            raise invalid_argument(f'the working directory must be an absolute path: "{self.workdir}"')

    @property
    def base_archive(self) -> Path | None:
        """The base, if it is a path. A directory must be written as one, as it may be named like an image."""
        is_path = self.base.startswith(("/", ".")) or self.base.endswith((".tar", ".tar.gz", ".tgz"))
        return Path(self.base) if is_path else None


def new_image_reference(name: str) -> ImageReference:
    """Returns the complete name for a new image. Raises CriCallError."""
    reference = parse_reference(name)
    if reference.digest:
        raise invalid_argument(f'the name of a new image must not contain a digest: "{name}"')
    return reference


def parse_host_path_argument(text: str, *, has_base: bool = False) -> HostPathInImage:
    """Parses `PATH[:TARGET]`, or the name of a program. Raises CriCallError.

    By default a directory becomes the root, and a program keeps its path.
    """
    name, _, target = text.partition(":")
    if has_base and target and not target.startswith("/"):  # In a Dockerfile, it would begin at the working directory.
        raise invalid_argument(f'with a base image, TARGET must be an absolute path: "{target}"')
    program = shutil.which(name)
    if program and Path(name).exists() and not Path(name).samefile(program):
        raise invalid_argument(f'"{name}" is both in this directory and a program: write ./{name} or {program}')
    source = Path(program or name).absolute()
    if not name or not source.exists():
        raise invalid_argument(f'there is no "{name}" on this machine')
    if not source.is_dir() and not source.is_file():
        raise invalid_argument(f'"{name}" is neither a file nor a directory')
    if ".." in source.parts:
        source = source.resolve() if source.is_dir() else source.parent.resolve() / source.name
    if not target and source.is_file():
        target = os.fspath(source)
    return HostPathInImage(source, target.lstrip("/"))
