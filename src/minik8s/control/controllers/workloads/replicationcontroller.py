"""The ReplicationController controller, which follows the same rules as that of ReplicaSets."""

from minik8s.api.core_v1 import REPLICATIONCONTROLLERS
from minik8s.control.controllers.workloads.replicaset import ReplicaSetController


class ReplicationControllerController(ReplicaSetController):
    """Creates and deletes the pods of ReplicationControllers. Keys are ReplicationControllers."""

    name = "replicationcontroller"
    kind = REPLICATIONCONTROLLERS
    component = "replication-controller"
    has_terminating_replicas = False
