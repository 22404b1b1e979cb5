"""ReplicationControllers select by labels alone."""

import msgspec

from minik8s.api.core_v1 import ReplicationController
from minik8s.control.controllers.workloads.replicaset import plan_replicaset
from tests.control.controllers.factories import NOW_S, mine, pod


def test_replication_controller_selects_pods_with_a_plain_label_map():
    meta = {"name": "web", "namespace": "d", "uid": "web"}
    spec = {"replicas": 2, "selector": {"app": "web"}}
    old = msgspec.convert({"metadata": meta, "spec": spec}, ReplicationController)
    pods = [*mine(1), pod("other", labels={"app": "api"})]
    decided = plan_replicaset(old, pods, related=pods, now_s=NOW_S)
    assert (decided.create, list(decided.adopt)) == (1, [])
