"""What a Deployment decides, given its ReplicaSets."""

from minik8s.control.controllers.workloads import deployment_revisions
from minik8s.control.controllers.workloads.deployment import plan_deployment
from tests.control.controllers.factories import NOW_S, replicaset


def decide(asked, replicasets, *, old_pods_exist=False):
    return plan_deployment(asked, replicasets, old_pods_exist=old_pods_exist, now_s=NOW_S)


def numbered(name, replicas, revision, **fields):
    annotations = {
        deployment_revisions.REVISION: str(revision),
        deployment_revisions.DESIRED_REPLICAS: "3",
        deployment_revisions.MAX_REPLICAS: "4",
    }
    return replicaset(name, replicas, annotations=annotations, **fields)


def condition(actions, type_):
    return next((one for one in actions.status.status["conditions"] if one["type"] == type_), None)
