"""A stored volume without a record is tied to the node that has its files."""

from pathlib import Path

import pytest

from minik8s.cluster.conversion.stored_ties import stored_annotations
from minik8s.kit.linux.node_mounts import MachinePaths
from tests.node.kubelet.volumes.earlier_records import PATH, write_files, write_mark, write_record

TIE = "minik8s.io/node"
OLD = {"minik8s.io/unrecorded-files": "true"}


def annotations(cluster: Path, **nodes_of_pods: str) -> dict[str, dict[str, str]]:
    """Each keyword names a volume and its claim. Its value is the node of its pod; "" if it has none."""
    volumes = []
    pods = []
    for name, node in nodes_of_pods.items():
        claim = {"namespace": "default", "name": name}
        metadata = {"name": name, "creationTimestamp": "2001-01-01T00:00:00Z"}
        volumes.append({"metadata": metadata, "spec": {"hostPath": {"path": PATH}, "claimRef": claim}})
        claimed = [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]
        pods.append({"metadata": claim, "spec": {"nodeName": node, "volumes": claimed}})
    return stored_annotations(volumes, pods, cluster, MachinePaths())


@pytest.mark.parametrize("nodes", [[], ["node-1"], ["node-0", "node-1"]])
def test_only_volume_at_a_path_is_tied_to_all_nodes_with_files(tmp_path, nodes):
    for node in nodes:
        write_files(tmp_path, node)
    assert annotations(tmp_path, data="node-0") == {"data": OLD | ({TIE: ",".join(nodes)} if nodes else {})}


def test_volumes_with_one_path_are_tied_to_the_nodes_of_their_pods(tmp_path):
    for node in ("node-0", "node-1"):
        write_files(tmp_path, node)
    assert annotations(tmp_path, a="node-1", b="node-0", c="") == {
        "a": OLD | {TIE: "node-1"},
        "b": OLD | {TIE: "node-0"},
        "c": OLD | {TIE: "node-0,node-1"},
    }


def test_volume_whose_directory_is_marked_for_a_node_is_not_tied_to_a_node(tmp_path):
    write_files(tmp_path, "node-1")
    write_mark(tmp_path, "node-1")
    assert annotations(tmp_path, data="node-0") == {"data": OLD}


def test_neither_a_recorded_volume_nor_one_that_was_never_mounted_is_annotated(tmp_path):
    write_files(tmp_path, "node-1")
    write_record(tmp_path, "node-1", "data", recorded_since_s=0)
    assert annotations(tmp_path, data="node-0", unused="") == {}


def test_volume_is_not_tied_to_the_folder_that_another_volume_has_got(tmp_path):
    for home in ("node-1", "volume_gone_1"):
        write_files(tmp_path, home)
    assert annotations(tmp_path, data="") == {"data": OLD | {TIE: "node-1"}}
