"""The rule that a workload creates, deletes and scales only what its spec allows: its size, its order and its bounds.

Each permission takes a version of the workload, the object that is written, and the workload's other objects.
"""

import math
from collections.abc import Callable

from tests.sim.cluster import jobs
from tests.sim.cluster.history import Change
from tests.sim.cluster.objects import (
    Object,
    begins_deletion,
    is_active,
    is_available,
    is_eligible,
    is_finished,
    is_ready,
    is_updated,
    ordinal,
    target_node,
)
from tests.sim.cluster.views import Views
from tests.sim.cluster.world import World

_RULE = "a workload keeps to its spec"
_SCALED_FOR = "deployment.kubernetes.io/desired-replicas"
_AVAILABLE = {"ReplicaSet": "availableReplicas", "StatefulSet": "availableReplicas", "DaemonSet": "numberAvailable"}

Permission = Callable[[Views, Object, Object, list[Object]], object]


def check_pod(world: World, change: Change) -> None:
    pod = change.before or change.after
    if not _is_by_workload(change):
        return
    views = Views(world.history, change)
    if change.before is None:
        action, is_allowed = "creates", _CREATIONS[pod.controller["kind"]]
    elif _may_have_other_reason(world, change):
        return
    else:
        action, is_allowed = "deletes", _DELETIONS[pod.controller["kind"]]
    world.scheduler.reach(f"a {pod.controller['kind']} {action} a pod")
    workloads = views.controllers(pod)
    for pods in views.lists("Pod", lambda earlier: _is_known_to_workload(world, earlier)):
        seen = next((other for other in pods if other.uid == pod.uid), pod)
        if any(is_allowed(views, workload, seen, _members(workload, pods)) for workload in workloads):
            return
    siblings = [other for other in world.history.now.all("Pod") if other.controller == pod.controller]
    world.fail(_RULE, f"{change.writer.host} {action} {pod}", pod, *siblings, *workloads)


def check_replicaset(world: World, change: Change) -> None:
    replicaset = change.after
    if not _is_scaled_by_deployment(change):
        return
    views = Views(world.history, change)
    deployments = views.controllers(replicaset)
    for replicasets in views.lists("ReplicaSet", _is_scaled_by_deployment):
        others = [other for other in replicasets if other.uid != replicaset.uid]
        if any(_may_scale(views, deployment, change, _members(deployment, others)) for deployment in deployments):
            return
    details = f"{change.writer.host} scales {replicaset} to {replicaset['spec.replicas']}"
    world.fail(_RULE, details, *world.history.now.all("ReplicaSet"), *deployments)


def check_availability(world: World, change: Change) -> None:
    """A pod counts as available only after minReadySeconds."""
    workload, path = change.after, f"status.{_AVAILABLE[change.after.kind]}"
    count = workload[path] or 0
    if change.before is None or count <= (change.before[path] or 0):
        return
    views = Views(world.history, change)
    versions = views.versions(workload.kind, workload.name, workload.namespace)
    since_s = change.at_s - min(version["spec.minReadySeconds"] or 0 for version in versions)
    for pods in views.lists("Pod"):
        if sum(is_available(pod, since_s) for pod in _members(workload, pods)) >= count:
            return
    world.fail(_RULE, f"{workload} reports {count} available pods", workload, *world.history.now.all("Pod"))


def is_unused(views: Views, revision: Object) -> bool:
    """Whether a ReplicaSet has seen its last pod go, or no pod may be made of a ControllerRevision any more."""
    if revision.kind == "ReplicaSet":
        is_current = revision["status.observedGeneration"] == revision["metadata.generation"]
        return is_current and not revision["status.replicas"]
    if all(workload["status.currentRevision"] == revision.name for workload in views.controllers(revision)):
        return False
    for pods in views.lists("Pod"):
        members = [pod for pod in pods if pod.controller == revision.controller]
        if not any(revision.name.endswith(pod.labels.get("controller-revision-hash", "/")) for pod in members):
            return True
    return False


def _is_by_workload(change: Change) -> bool:
    pod = change.before or change.after
    if change.writer.component != "controllers" or not pod.controller:
        return False
    return change.before is None or (begins_deletion(change.before, change.after) and not _is_taken_by_others(pod))


def _is_known_to_workload(world: World, change: Change) -> bool:
    """A workload knows its own writes, but not those of the garbage collector, which runs in the same process."""
    return _is_by_workload(change) and not (change.before and _is_garbage(world, change.before))


def _is_taken_by_others(pod: Object) -> bool:
    """Whether another controller may delete a pod: it is evicted, or no kubelet can end it."""
    return bool(pod.condition("DisruptionTarget")) or is_finished(pod)


def _may_have_other_reason(world: World, change: Change) -> bool:
    """The garbage collector deletes pods, too, and a deletion with an unknown outcome is repeated."""
    return _is_garbage(world, change.before) or world.doubted_since_s(change.writer, change.before) < math.inf


def _is_garbage(world: World, pod: Object) -> bool:
    workload = world.history.now.owner(pod, pod.controller)
    return workload is None or workload.is_deleting


def _members(workload: Object, objects: list[Object]) -> list[Object]:
    controlled = [obj for obj in objects if obj.controller and obj.controller["uid"] == workload.uid]
    return [obj for obj in controlled if obj.matches(workload["spec.selector.matchLabels"])]


def _lacks_replica(views: Views, replicaset: Object, pod: Object, pods: list[Object]) -> bool:
    return sum(map(is_active, pods)) < replicaset["spec.replicas"]


def _has_surplus_replica(views: Views, replicaset: Object, pod: Object, pods: list[Object]) -> bool:
    return sum(map(is_active, pods)) > replicaset["spec.replicas"]


def _may_create_member(views: Views, statefulset: Object, pod: Object, pods: list[Object]) -> bool:
    if ordinal(pod) >= statefulset["spec.replicas"] or not _are_in_order(statefulset, pods, range(ordinal(pod))):
        return False
    if ordinal(pod) >= (statefulset["spec.updateStrategy.rollingUpdate.partition"] or 0):
        return is_updated(pod, statefulset)
    revision = statefulset["status.currentRevision"]
    may_lack_revision = revision is None or views.changes("ControllerRevision")
    return bool(may_lack_revision) or pod.labels["controller-revision-hash"] == revision


def _may_delete_member(views: Views, statefulset: Object, pod: Object, pods: list[Object]) -> bool:
    """Pods go from the highest ordinal down. An update takes one at a time, even with the policy Parallel."""
    size = statefulset["spec.replicas"]
    higher = [other for other in pods if ordinal(other) > ordinal(pod)]
    if not _are_in_order(statefulset, pods, range(size)):
        return False
    if ordinal(pod) >= size:
        return statefulset["spec.podManagementPolicy"] == "Parallel" or not higher
    strategy = statefulset["spec.updateStrategy"]
    if strategy["type"] == "OnDelete" or ordinal(pod) < strategy["rollingUpdate"]["partition"]:
        return False
    if statefulset["spec.podManagementPolicy"] == "Parallel":
        # As upstream's processCondemned, an update does not wait for surplus pods that are terminating.
        higher = [other for other in higher if ordinal(other) < size or not other.is_deleting]
    done = [other for other in higher if is_ready(other) and is_updated(other, statefulset)]
    return not is_updated(pod, statefulset) and len(higher) == len(done) == size - 1 - ordinal(pod)


def _are_in_order(statefulset: Object, pods: list[Object], ordinals: range) -> bool:
    ready = {ordinal(pod) for pod in pods if is_ready(pod)}
    return statefulset["spec.podManagementPolicy"] == "Parallel" or ready.issuperset(ordinals)


def _may_create_daemon(views: Views, daemonset: Object, pod: Object, pods: list[Object]) -> bool:
    nodes = views.versions("Node", target_node(pod))
    if not is_updated(pod, daemonset):
        return False
    if not any(is_eligible(pod["spec"], node, "NoSchedule", "NoExecute") for node in nodes):
        return False
    here = [other for other in pods if target_node(other) == target_node(pod) and not is_finished(other)]
    if not daemonset["spec.updateStrategy.rollingUpdate.maxSurge"]:
        return not here
    return not any(is_updated(other, daemonset) and not other.is_deleting for other in here)


def _may_delete_daemon(views: Views, daemonset: Object, pod: Object, pods: list[Object]) -> bool:
    """An update leaves all nodes but one with a ready pod; with a surge, all of them."""
    others = [other for other in pods if other.uid != pod.uid]
    neighbours = [other for other in others if target_node(other) == target_node(pod) and not other.is_deleting]
    if neighbours or _have_nodes_changed(views, daemonset):
        return _is_covered(daemonset, pod, neighbours) or _have_nodes_changed(views, daemonset)
    strategy = daemonset["spec.updateStrategy"]
    if strategy["type"] == "OnDelete" or strategy["rollingUpdate"]["maxSurge"] or is_updated(pod, daemonset):
        return False
    nodes = {node.name for node in next(views.lists("Node"))} - {target_node(pod)}
    return not _is_surely_available(views, daemonset, pod) or nodes <= set(map(target_node, filter(is_ready, others)))


def _is_covered(daemonset: Object, pod: Object, neighbours: list[Object]) -> bool:
    is_replaced = daemonset["spec.updateStrategy.rollingUpdate.maxSurge"] and not is_updated(pod, daemonset)
    if not is_replaced or not is_ready(pod):
        return bool(neighbours)
    return any(is_ready(other) or not is_updated(other, daemonset) for other in neighbours)


def _is_surely_available(views: Views, workload: Object, pod: Object) -> bool:
    return is_available(pod, views.since_s - (workload["spec.minReadySeconds"] or 0))


def _have_nodes_changed(views: Views, daemonset: Object) -> bool:
    """Whether a node may have been new, gone or unfit. The reasons judge the pods that go for that."""
    if any(not (change.before and change.after) for change in views.changes("Node")):
        return True
    spec = daemonset["spec.template.spec"]
    for nodes in views.lists("Node"):
        if len(nodes) < 2 or any(node["spec.taints"] or not is_eligible(spec, node) for node in nodes):
            return True
    return False


def _is_scaled_by_deployment(change: Change) -> bool:
    if change.writer.component != "controllers" or change.after is None or not change.after.controller:
        return False
    return change.before is None or change.before["spec.replicas"] != change.after["spec.replicas"]


def _may_scale(views: Views, deployment: Object, change: Change, others: list[Object]) -> bool:
    before, after, size = change.before, change.after, deployment["spec.replicas"]
    earlier = [other.before for other in views.changes("ReplicaSet") if other.before and other.before.controller]
    active = [replicaset for replicaset in [*earlier, *others] if replicaset["spec.replicas"]]
    is_resized = any(replicaset["metadata.annotations"][_SCALED_FOR] != str(size) for replicaset in active)
    if deployment["spec.paused"]:
        return before is not None
    if is_resized and before:  # All ReplicaSets change in proportion.
        return True
    rolling = deployment["spec.strategy.rollingUpdate"]
    if before and after["spec.replicas"] < before["spec.replicas"]:
        if not rolling or is_updated(after, deployment) or _available(after) == _available(before):
            return True
        return sum(map(_available, [after, *others])) >= size - rolling["maxUnavailable"]
    if not is_updated(after, deployment) or (not rolling and not _have_pods_ended(views, others)):
        return False
    total = sum(replicaset["spec.replicas"] for replicaset in [after, *others])
    return not after["spec.replicas"] or total <= size + (rolling["maxSurge"] if rolling else 0)


def _available(replicaset: Object) -> int:
    return min(replicaset["spec.replicas"], replicaset["status.availableReplicas"] or 0)


def _have_pods_ended(views: Views, replicasets: list[Object]) -> bool:
    uids = {replicaset.uid for replicaset in replicasets}
    for pods in views.lists("Pod"):
        if all(is_finished(pod) for pod in pods if pod.controller and pod.controller["uid"] in uids):
            return True
    return False


_CREATIONS: dict[str, Permission] = {
    "ReplicaSet": _lacks_replica,
    "StatefulSet": _may_create_member,
    "DaemonSet": _may_create_daemon,
    "Job": jobs.may_create_pod,
}
_DELETIONS: dict[str, Permission] = {
    "ReplicaSet": _has_surplus_replica,
    "StatefulSet": _may_delete_member,
    "DaemonSet": _may_delete_daemon,
    "Job": jobs.may_delete_pod,
}
