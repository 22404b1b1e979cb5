"""Test clusters keep the layers of images in the user's cache, if there is one."""

import os
import tempfile
from unittest.mock import Mock

import pytest

from minik8s.cluster.directory.record_files import image_pool_directory
from minik8s.testing.cluster_directories import directory_for

pytestmark = pytest.mark.long


@pytest.fixture
def cache(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return tmp_path / "cache"


def test_layers_are_in_the_cache(cache, monkeypatch):
    for call in ("mknod", "setxattr"):  # The result must not depend on the file system of this test.
        monkeypatch.setattr(os, call, lambda *_: None)
    with directory_for("one") as directory:
        assert image_pool_directory(directory).is_relative_to(cache / "minik8s")
    assert not list(directory.parent.glob("*one*"))


def test_layers_are_in_the_cache_if_the_temporary_directory_has_no_whiteouts_either(cache, monkeypatch):
    monkeypatch.setattr(os, "mknod", Mock(side_effect=PermissionError))
    with directory_for("one") as directory:
        assert image_pool_directory(directory).is_relative_to(cache / "minik8s")


def test_without_a_cache_layers_are_beside_the_clusters(cache):
    cache.touch()
    with directory_for("one") as directory:
        assert image_pool_directory(directory) == directory.parent / ".images"
