"""A pod is warned if its volume shares or misses files by surprise, and is only told if that was asked for."""

from pathlib import Path

import pytest

from minik8s.node.kubelet.pods.path_sharing_events import sharing_events
from minik8s.node.kubelet.volumes.node_files import NodeFiles
from minik8s.node.kubelet.volumes.shared_host_paths import HostPathPlace
from minik8s.node.kubelet.volumes.volume_placement import Sharing
from tests.node.kubelet.volumes.mount_requests import SHARING, volume

THERE = Path("/there")
OTHER = volume("other")
ASKING = volume("asking", **SHARING)


def events(**fields) -> list[tuple[str, str, str]]:
    place = HostPathPlace(path=Path("/here"), node=NodeFiles(Path("/kubelet"), Path("/files")), **fields)
    return list(sharing_events(volume(**SHARING), place))


@pytest.mark.parametrize(
    ("fields", "type_", "reason", "fact"),
    [
        ({"other_copies": [THERE]}, "Warning", "HostPathDiverged", "rename the others"),
        ({"former_copy": THERE}, "Warning", "HostPathDiverged", "empty directory /there"),
        ({"unclaimed_copies": [THERE]}, "Warning", "HostPathHidden", "/there"),
        ({"taken_over": [volume("old", is_released=True)]}, "Warning", "HostPathTakenOver", 'released volume "old"'),
        ({"taken_over": [OTHER]}, "Normal", "HostPathTakenOver", 'deleted volume "other"'),
        ({"copies_of_other_nodes": [THERE]}, "Normal", "HostPathOnOtherNodes", "nodeAffinity"),
        ({"doubtful_copies": [THERE]}, "Normal", "HostPathOnOtherNodes", "earlier releases"),
        ({"other_volumes": {ASKING: Sharing.SHARED}}, "Normal", "HostPathShared", '"asking"'),
        ({"other_volumes": dict.fromkeys([ASKING, OTHER], Sharing.SHARED)}, "Warning", "HostPathShared", "own path"),
        ({"other_volumes": {OTHER: Sharing.APART}}, "Normal", "HostPathNotShared", '"other"'),
        ({"other_volumes": {OTHER: Sharing.UNDECIDED}}, "Normal", "HostPathMayBeShared", '"other"'),
    ],
)
def test_each_fact_about_a_place_is_one_event(fields, type_, reason, fact):
    [(its_type, its_reason, message)] = events(**fields)
    assert (its_type, its_reason) == (type_, reason) and fact in message


def test_nobody_is_told_to_give_up_a_copy_that_can_hold_the_data_of_another_volume():
    (_, _, message), _ = events(other_copies=[THERE], other_volumes={OTHER: Sharing.APART})
    assert '"other"' in message and "rename" not in message


@pytest.mark.parametrize("only_node", ["", "node-9"])
def test_volume_with_an_affinity_shares_only_on_this_machine(only_node):
    [(_, _, message)] = events(other_volumes=dict.fromkeys([OTHER, volume("far", only_node=only_node)], Sharing.SHARED))
    assert ("on this machine" in message) == bool(only_node)


@pytest.mark.parametrize(("count", "end"), [(5, '"v4" at "/data", because'), (7, '"v4" at "/data" and 2 more,')])
def test_message_names_the_first_volumes_and_counts_the_others(count, end):
    [(_, _, message)] = events(other_volumes={volume(f"v{number}"): Sharing.APART for number in reversed(range(count))})
    assert end in message
