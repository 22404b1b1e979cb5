"""Writes the configuration of a new image: that of its base image, with the new layers and settings."""

import os
from collections.abc import Sequence
from posixpath import dirname
from typing import Any

import msgspec

from minik8s.kit.linux.search_paths import IMAGE_PATH
from minik8s.node.runtime.image_builder.recipe import HostPathInImage, ImageRecipe
from minik8s.node.runtime.images.file_times import BUILDER
from minik8s.node.runtime.images.manifest import image_architecture, read_config

_CREATED = "1980-01-02T00:00:00Z"  # the time of the files


def write_configuration(
    recipe: ImageRecipe, files: Sequence[HostPathInImage], diff_ids: Sequence[str], base: bytes | None
) -> bytes:
    """Returns the document. `files` are the named files, `base` is the base's document. Raises CriCallError."""
    document: dict[str, Any] = {"architecture": image_architecture(os.uname().machine), "os": "linux"}
    base_env: Sequence[str] = ()
    base_diff_ids: list[str] = []
    if base:
        document = msgspec.json.decode(base)
        base_config, base_diff_ids = read_config(base)
        base_env = base_config.env

    settings = dict(document.get("config") or {})
    settings["Env"] = _environment(base_env, recipe.env, files)
    if recipe.command or not base:
        settings["Cmd"] = list(recipe.command) or [f"/{file.target}" for file in files[:1]]
    if recipe.workdir:
        settings["WorkingDir"] = recipe.workdir
    document["config"] = settings
    document["rootfs"] = {"type": "layers", "diff_ids": [*base_diff_ids, *diff_ids]}
    # Buildah builds only on an image whose history has an entry for each layer.
    history = document.get("history")
    if not isinstance(history, list) or not history:
        history = [{"created": _CREATED} for _ in base_diff_ids]
    document["history"] = history + [{"created": _CREATED, "created_by": BUILDER} for _ in diff_ids]
    return msgspec.json.encode(document)


def _environment(base: Sequence[str], given: Sequence[str], files: Sequence[HostPathInImage]) -> list[str]:
    """Returns the variables of the base, with the directories of the programs in PATH, and then the given ones."""
    variables = {variable.partition("=")[0]: variable for variable in base}
    directories = variables.get("PATH", IMAGE_PATH).removeprefix("PATH=").split(":")
    directories += [dirname(f"/{file.target}") for file in files if file.source.stat().st_mode & 0o111]
    variables["PATH"] = f"PATH={':'.join(dict.fromkeys(directories))}"
    variables |= {variable.partition("=")[0]: variable for variable in given}
    return list(variables.values())
