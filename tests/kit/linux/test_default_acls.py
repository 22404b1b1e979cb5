"""Our private directories pass no default ACL of the machine on to the files of pods."""

import asyncio
from pathlib import Path

from minik8s.cluster.directory.ownership import claim_for_new_cluster
from minik8s.control.controllers.shared.volume_directories import LocalVolumeDirectories
from minik8s.node.runtime.images.content_store import ContentStore
from tests.helpers.default_acls import has_default_acl, set_default_acl


def test_new_cluster_drops_the_acl_and_its_parent_keeps_it(tmp_path: Path) -> None:
    claim_for_new_cluster(set_default_acl(tmp_path) / "a")
    assert not has_default_acl(tmp_path / "a")
    assert has_default_acl(tmp_path)


def test_shared_layers_of_images_do_not_inherit_it(tmp_path: Path) -> None:
    pool = set_default_acl(tmp_path) / "pool"
    with ContentStore(pool).prevent_garbage_collection(tmp_path / "store"):
        assert not has_default_acl(pool / "layers")


def test_existing_directories_lose_only_the_inherited_acl_of_their_upper_levels(tmp_path: Path) -> None:
    root = set_default_acl(tmp_path) / "volumes"
    for path in (root / "old/data/deep", root / "own", tmp_path / "outside"):
        path.mkdir(parents=True)
    set_default_acl(root / "own", others=0)
    (root / "link").symlink_to(tmp_path / "outside")
    (root / "a-file").touch()

    asyncio.run(LocalVolumeDirectories(root).create("new"))

    names = (".", "new", "old", "old/data", "old/data/deep", "own", "link")
    assert [name for name in names if has_default_acl(root / name)] == ["old/data/deep", "own", "link"]
