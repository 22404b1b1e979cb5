"""Preparing a container leaves the user's read-only volumes as they are."""

from functools import partial
from pathlib import Path

import pytest

from minik8s.node.runtime.engines import mount_namespace, volume_links
from minik8s.node.runtime.engines.engine import EngineContainerSpec
from minik8s.node.runtime.errors import CriCallError
from minik8s.wire.cri import api_pb2 as cri

pytestmark = pytest.mark.parametrize(
    "prepare",
    [partial(mount_namespace.prepare_rootfs, has_proc=False), volume_links.link_volumes],
    ids=["mounts", "links"],
)


def bundle_with(volume: Path, inner: str, *, is_readonly: bool = True, working_dir: str = "") -> EngineContainerSpec:
    home = volume.with_name("container")
    for directory in (volume, home):
        directory.mkdir()
    mounts = [
        cri.Mount(container_path="/outer", host_path=str(volume), readonly=is_readonly),
        cri.Mount(container_path=inner, host_path=str(home)),
    ]
    sandbox = cri.PodSandboxConfig(metadata=cri.PodSandboxMetadata(uid="pod-uid"))
    return EngineContainerSpec("c", home, cri.ContainerConfig(mounts=mounts, working_dir=working_dir), "s", sandbox)


@pytest.mark.parametrize(("inner", "working_dir"), [("/outer/new/deep", ""), ("/other", "/outer/new/deep")])
def test_missing_path_in_a_readonly_host_path_is_refused(tmp_path, prepare, inner, working_dir):
    with pytest.raises(CriCallError, match='"/outer/new/deep" in a read-only volume'):
        prepare(bundle_with(tmp_path / "files", inner, working_dir=working_dir))
    assert not list((tmp_path / "files").iterdir())


@pytest.mark.parametrize(("name", "is_readonly"), [("files", False), ("pod-uid", True)])
def test_mount_point_is_created_in_writable_volumes_and_in_those_of_the_pod(tmp_path, prepare, name, is_readonly):
    prepare(bundle_with(tmp_path / name, "/outer/new", is_readonly=is_readonly))
    assert (tmp_path / name / "new").is_dir()
