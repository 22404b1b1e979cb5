"""A volume that an earlier release has placed keeps its directory, and no new volume gets that."""

from pathlib import Path

import pytest

from minik8s.node.kubelet.spec.downward_api import ContainerConfigError
from minik8s.node.kubelet.volumes.earlier_homes import VolumeIdentity, files_of_volume
from tests.node.kubelet.volumes.earlier_records import PATH, write_files, write_mark, write_record
from tests.node.kubelet.volumes.machine_files import started


def home_of(cluster: Path, node: int, name: str = "data", path: str = PATH, **identity) -> str:
    files = files_of_volume(started(cluster, node), VolumeIdentity(name=name, uid=name, **identity), Path(path))
    return files.directory.name.removeprefix("host-paths-")


@pytest.mark.parametrize("home", ["node-0", "volume_data_1"])
@pytest.mark.parametrize("identity", [{}, {"only_node": "node-1"}, {"is_per_node": True}])
def test_recorded_volume_keeps_its_directory_on_any_node_and_with_any_affinity(tmp_path, home, identity):
    write_record(tmp_path, home, "data", node="node-0")
    write_files(tmp_path, "node-1")
    assert home_of(tmp_path, 1, **identity) == home


@pytest.mark.parametrize("fields", [{}, {"node": "node-0", "is_per_node": True}], ids=["0.9.0", "0.10.0"])
def test_volume_with_files_per_node_keeps_them_apart(tmp_path, fields):
    write_record(tmp_path, "node-0", "data", **fields)
    assert [home_of(tmp_path, node, is_per_node=True) for node in (0, 1)] == ["node-0", "node-1"]


def test_recorded_volume_keeps_its_home_when_a_link_on_its_path_is_removed(tmp_path):
    write_record(tmp_path, "node-0", "data", node="node-0")
    assert home_of(tmp_path, 1, path="/no/link") == "node-0"


def test_volume_that_is_created_again_for_another_host_has_the_files_of_that_host(tmp_path):
    write_record(tmp_path, "node-0", "data", node="node-0", only_node="node-0")
    assert home_of(tmp_path, 1, only_node="node-1") == "node-1"


def test_record_of_a_deleted_volume_with_the_same_name_does_not_count_beside_that_of_the_volume(tmp_path):
    write_record(tmp_path, "node-0", "data", uid="deleted")
    write_files(tmp_path, "node-0")
    write_record(tmp_path, "node-1", "data")
    assert home_of(tmp_path, 0) == "node-1"


@pytest.mark.parametrize("path", [PATH, f"{PATH}/inner", "/no"])
def test_new_volume_is_refused_if_its_directory_belongs_to_a_recorded_volume(tmp_path, path):
    write_record(tmp_path, "node-0", "data", node="node-1")
    with pytest.raises(ContainerConfigError, match=r'to the volume "data".*delete .*data\.json'):
        home_of(tmp_path, 0, "new", path)
    assert home_of(tmp_path, 1, "new", path) == "node-1"
    assert home_of(tmp_path, 0, "unrecorded", path, is_unrecorded=True) == "node-0"


def test_directory_marked_for_another_node_is_used_only_by_an_unrecorded_volume(tmp_path):
    write_mark(tmp_path, "node-0")
    assert home_of(tmp_path, 1, path=f"{PATH}/inner", is_unrecorded=True) == "node-0"
    assert home_of(tmp_path, 1) == "node-1"


def test_record_of_a_newer_format_is_refused(tmp_path):
    write_record(tmp_path, "node-0", "data", format=3)
    with pytest.raises(ContainerConfigError, match="has the format 3"):
        home_of(tmp_path, 0)


def test_pod_keeps_the_directory_that_it_has_if_several_have_files_of_its_volume(tmp_path):
    for home in ("node-0", "node-1"):
        write_record(tmp_path, home, "data", node=home)
        write_files(tmp_path, home)
    in_use = tmp_path / f"volumes/host-paths-node-1{PATH}"
    files = files_of_volume(started(tmp_path), VolumeIdentity(name="data", uid="data"), Path(PATH), in_use)
    assert files.own_path(Path(PATH)) == in_use
