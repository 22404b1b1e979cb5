"""How a Node gets its stated labels and taints."""

from minik8s.cluster.changes.node_patches import new_node, node_patch, would_lose_labels_to_cloud
from minik8s.cluster.directory.record import NodeSettings, NodeTaint
from tests.cluster.factories import recorded
from tests.helpers.factories import node_document

OWN_TAINT = {"key": "own", "effect": "NoExecute", "timeAdded": "2026-01-01T00:00:00Z"}
OLD = NodeSettings(labels={"a": "1", "b": "1"}, taints=[NodeTaint(key="gpu", value="old", effect="NoSchedule")])
NODE = node_document(
    metadata={"resourceVersion": "7", "labels": {"a": "1", "b": "1", "own": "1"}},
    spec={"taints": [OWN_TAINT, {"key": "gpu", "value": "old", "effect": "NoSchedule"}]},
)


def test_patch_changes_only_what_a_file_has_stated():
    new = NodeSettings(labels={"a": "2"}, taints=[NodeTaint(key="gpu", value="new", effect="NoSchedule")])
    assert node_patch(NODE, [OLD], new) == {
        "metadata": {"resourceVersion": "7", "labels": {"a": "2", "b": None}},
        "spec": {"taints": [OWN_TAINT, {"key": "gpu", "value": "new", "effect": "NoSchedule"}]},
    }


def test_change_by_flags_restores_nothing_that_a_client_has_removed():
    bare = node_document(metadata={"resourceVersion": "7", "labels": {"a": "own"}})
    assert node_patch(bare, [OLD, OLD], OLD, restates=False) is None
    more = NodeSettings(labels=OLD.labels | {"c": "1"}, taints=OLD.taints)
    assert node_patch(bare, [OLD, more], more, restates=False) == {
        "metadata": {"resourceVersion": "7", "labels": {"c": "1"}},
        "spec": {"taints": []},
    }


def test_stated_zone_is_not_final_before_the_cloud_has_initialized_the_node():
    zoned = NodeSettings(labels={"topology.kubernetes.io/zone": "north"})
    node = new_node(recorded(node_settings=[zoned]), "node-0")
    assert would_lose_labels_to_cloud(node, zoned)
    assert not would_lose_labels_to_cloud(node, OLD) and not would_lose_labels_to_cloud(NODE, zoned)


def test_node_that_has_its_settings_needs_no_patch():
    assert node_patch(NODE, [NodeSettings(labels={"gone": ""})], OLD) is None
    assert node_patch(NODE, [], NodeSettings()) is None
