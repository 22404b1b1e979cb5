"""Which objects belong to the tree of `minik8s history --tree`."""

import json

import pytest

from minik8s.cluster.clients.revisions import ObjectVersion
from minik8s.tools.timeline.object_tree import ObjectTree, TreeRoot
from tests.tools.timeline.records import records, version


@pytest.mark.parametrize("field", ["addresses", "notReadyAddresses"])
def test_endpoints_belong_to_their_pod_whether_or_not_it_is_ready(field):
    endpoints = {
        "apiVersion": "v1",
        "kind": "Endpoints",
        "metadata": {"namespace": "default", "name": "shop", "uid": "endpoints"},
        "subsets": [{field: [{"ip": "10.0.0.1", "targetRef": {"kind": "Pod", "name": "web", "uid": "pod"}}]}],
    }
    tree = ObjectTree(TreeRoot("", "pods", "default", "web"))
    tree.add([version(1, "pods/default/web", {}, uid="pod", is_new=True)])
    tree.add([ObjectVersion("services/endpoints/default/shop", 2, json.dumps(endpoints).encode(), is_new=True)])
    assert [(write.version.identity.uid, write.depth) for write in tree.writes(records())] == [
        ("pod", 0),
        ("endpoints", 1),
    ]
