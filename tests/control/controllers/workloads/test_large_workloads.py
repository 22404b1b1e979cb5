"""The controller of a workload with many pods pauses between reconciles. In these tests, two pods are many."""

import pytest

from minik8s.control.controllers.workloads.daemonset import DaemonSetController
from minik8s.control.controllers.workloads.job import JobController
from minik8s.control.controllers.workloads.replicaset import ReplicaSetController
from minik8s.control.controllers.workloads.statefulset import StatefulSetController
from tests.control.controllers.daemons import nodes
from tests.control.controllers.factories import daemonset, job, mine, pod, replicaset, statefulset
from tests.control.controllers.jobs import running
from tests.control.controllers.single_steps import SteppedCluster


@pytest.mark.parametrize(
    ("controller", "objects"),
    [
        (ReplicaSetController, [replicaset(replicas=1), *mine(2)]),
        (DaemonSetController, [daemonset(), *nodes(2)]),
        (StatefulSetController, [statefulset(), pod("web-0", owner="sts"), pod("web-1", owner="sts")]),
        (JobController, [job(), *running(2)]),
    ],
)
def test_reconcile_right_after_a_costly_one_is_postponed(controller, objects):
    cluster = SteppedCluster(controller, *objects)
    assert cluster.reconcile()
    assert cluster.reconcile(after_s=0, is_stale=True) == []
    assert cluster.again_s > 0
