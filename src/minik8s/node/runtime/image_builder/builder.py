"""Builds an image from a recipe, into an image store or into an archive. Both have the same ID.

    recipe ─▶ layer_plans ─▶ layer_packing ─▶ configuration ─▶ the store, or archive_writer

No program of the image runs, so there is no builder of Dockerfiles here. Functions raise CriCallError and OSError.
"""

import contextlib
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

from minik8s.kit.rootless.files_of_other_users import delete_tree_of_any_owner
from minik8s.node.runtime.image_builder.archive_writer import write_archive
from minik8s.node.runtime.image_builder.configuration import write_configuration
from minik8s.node.runtime.image_builder.layer_packing import LayerPacker
from minik8s.node.runtime.image_builder.layer_plans import plan_image
from minik8s.node.runtime.image_builder.recipe import ImageRecipe, new_image_reference
from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.manifest import Descriptor
from minik8s.node.runtime.images.progress import PullProgress
from minik8s.node.runtime.images.registry_hosts import NO_SETTINGS, RegistriesConfig
from minik8s.node.runtime.images.store import ImageStore

_MB = 1_000_000


@dataclass(slots=True)
class BuildProgress:
    """The progress of one build."""

    base: PullProgress | None = None  # while the base image is fetched
    packed_bytes: int = 0
    is_storing: bool = False

    def count_packed(self, size_bytes: int) -> None:
        self.packed_bytes += size_bytes

    def __str__(self) -> str:
        if self.base:
            return f"base image: {self.base}"
        return "storing the image" if self.is_storing else f"packing: {self.packed_bytes / _MB:.1f} MB"


async def build_into_store(store: ImageStore, recipe: ImageRecipe, progress: BuildProgress | None = None) -> Image:
    """Adds the image to a store. The base image is one of that store, and is pulled if it is missing."""
    progress = progress or BuildProgress()
    async with store.scratch_directory() as scratch:
        base = await _find_or_fetch_base(store, recipe, progress)
        packer = LayerPacker(scratch, store.root / "built", progress.count_packed)
        config, layers = _describe_image(store, recipe, base, packer)
        progress.is_storing = True
        return await store.add_built_image(recipe.name, config, base, packer, layers, scratch)


async def build_archive(
    output: Path, recipe: ImageRecipe, registries: RegistriesConfig = NO_SETTINGS, progress: BuildProgress | None = None
) -> None:
    """Writes the image to an archive. The base image comes from an archive or its registry, which have its blobs."""
    progress = progress or BuildProgress()
    with contextlib.ExitStack() as stack:
        scratch = Path(tempfile.mkdtemp(prefix=".build-", dir=output.parent)).resolve()
        stack.callback(delete_tree_of_any_owner, scratch)
        blobs = scratch / "blobs"
        blobs.mkdir()
        store = ImageStore(scratch / "images", registries, blob_copies=blobs)
        base = await _find_or_fetch_base(store, recipe, progress)
        packer = LayerPacker(scratch, None, progress.count_packed)
        config, layers = _describe_image(store, recipe, base, packer, scratch, output.resolve())
        progress.is_storing = True
        files: list[BinaryIO] = []
        files += [stack.enter_context((blobs / layer.name).open("rb")) for layer in (base.layers if base else ())]
        files += [stack.enter_context(await packer.open_blob(layer)) for layer in layers]
        write_archive(output, new_image_reference(recipe.name), config, files)


async def _find_or_fetch_base(store: ImageStore, recipe: ImageRecipe, progress: BuildProgress) -> Image | None:
    if not recipe.base:
        return None
    progress.base = PullProgress(is_download=not recipe.base_archive)
    if archive := recipe.base_archive:
        base = await store.load_only_image(archive, progress.base)
    else:
        base = store.find(recipe.base) or await store.pull(recipe.base, progress=progress.base)
    progress.base = None
    return base


def _describe_image(
    store: ImageStore, recipe: ImageRecipe, base: Image | None, packer: LayerPacker, *left_out: Path
) -> tuple[bytes, list[Descriptor]]:
    """Returns the configuration and the new layers."""
    plan = plan_image(recipe, base.layers if base else (), left_out)
    layers = [packer.describe(layer, f"{recipe.name} {number}") for number, layer in enumerate(plan.layers)]
    # An overlay cannot have a layer twice. The upper one hides the lower one anyway.
    layers = [layer for number, layer in enumerate(layers) if layer not in layers[number + 1 :]]
    base_config = store.read_configuration(base) if base else None
    return write_configuration(recipe, plan.files, [layer.digest for layer in layers], base_config), layers
