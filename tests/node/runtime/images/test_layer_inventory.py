"""Damaged layers are noticed and replaced, and whole ones stay, with or without an inventory."""

import asyncio
import shutil
from pathlib import Path

import pytest

from minik8s.node.runtime.images.image import Image
from minik8s.node.runtime.images.store import ImageStore
from tests.node.runtime.images.serving import fake_registry
from tests.node.runtime.images.tars import entry, image, tar

LAYERS = [tar(entry("bin/sh", b"shell"), entry("other", b"other")), tar(entry("top", b"top"))]
each_damage = pytest.mark.parametrize(
    "damage", [Path.unlink, lambda file: file.write_bytes(b"")], ids=["gone", "empty"]
)


def pull(root: Path) -> Image:
    async def main() -> Image:
        async with fake_registry() as registry:
            registry.put("1", *image(LAYERS))
            return await ImageStore(root).pull(f"{registry.host}/a:1")

    return asyncio.run(main())


@each_damage
def test_a_damaged_image_is_missing_until_it_is_pulled_again(tmp_path, damage):
    pulled = pull(tmp_path)
    damage(pulled.layers[0] / "bin/sh")
    store = ImageStore(tmp_path)
    assert store.find(pulled.id) is None
    pull(tmp_path)
    assert (store.find(pulled.id).layers[0] / "bin/sh").read_bytes() == b"shell"


@each_damage
def test_a_pull_repairs_a_layer_without_an_inventory(tmp_path, damage):
    shell = pull(tmp_path).layers[0] / "bin/sh"
    shutil.rmtree(tmp_path / "inventories", ignore_errors=True)
    damage(shell)
    pull(tmp_path)
    assert shell.read_bytes() == b"shell"


def test_a_whole_layer_without_an_inventory_stays_in_use(tmp_path):
    pulled = pull(tmp_path)
    inode = pulled.layers[0].stat().st_ino
    shutil.rmtree(tmp_path / "inventories")
    assert ImageStore(tmp_path).find(pulled.id) == pulled
    assert pull(tmp_path).layers[0].stat().st_ino == inode


def test_containers_keep_the_files_of_a_replaced_layer_until_the_image_is_removed(tmp_path):
    pulled = pull(tmp_path)
    (pulled.layers[0] / "bin/sh").unlink()
    pull(tmp_path)
    assert len(list(tmp_path.glob("layers/*/other"))) == 2
    (pulled.layers[0] / "bin/sh").unlink()
    asyncio.run(ImageStore(tmp_path).remove(pulled.id))
    assert not list(tmp_path.glob("*/*"))
