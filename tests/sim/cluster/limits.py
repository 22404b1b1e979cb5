"""The rules that nothing is given out twice or beyond its limit. They are checked at each change of the store.

The nodes check the room and the runs of their pods, and the driver checks its volumes.
"""

from collections.abc import Callable, Iterable

from tests.sim.cluster.history import Change
from tests.sim.cluster.objects import Object, cpus, is_active, is_finished, is_ready
from tests.sim.cluster.world import World

_LAG_MAX_S = 30.0  # of any watch; a leader that is replaced takes as long
_CREATIONS_MAX = 150  # of one kind in one run


def check_limits(world: World, change: Change) -> None:
    if change.after is None:
        return
    _check_unique_values(world, change.after)
    if change.before is None and len(_creations(world, change.after.kind)) > _CREATIONS_MAX:
        world.fail(
            "nothing is created without bound", f"more than {_CREATIONS_MAX} times a {change.after.kind}", change.after
        )
    if not world.is_restored:
        for check in _CHECKS.get(change.after.kind, ()):
            check(world, change)


def _creations(world: World, kind: str) -> list[Change]:
    return [change for change in world.history.changes_of(kind) if change.before is None]


def _service_values(service: Object) -> list[object]:
    return [*(service["spec.clusterIPs"] or ()), *(port.get("nodePort") for port in service["spec.ports"])]


def _accepted_kind(definition: Object) -> list[object]:
    return [definition["status.acceptedNames.kind"]]


_UNIQUE_VALUES: dict[str, Callable[[Object], Iterable[object]]] = {
    "Service": _service_values,
    "Node": lambda node: [node["spec.podCIDR"]],
    "CustomResourceDefinition": _accepted_kind,
}


def _check_unique_values(world: World, obj: Object) -> None:
    if values_of := _UNIQUE_VALUES.get(obj.kind):
        for other in world.history.now.all(obj.kind):
            shared = [value for value in values_of(obj) if value and value in values_of(other)]
            if shared and other is not obj:
                world.fail("a name or an address is given out once", f"{obj} and {other} have {shared[0]}", obj, other)


def _was_any_leader_delayed(world: World, component: str) -> bool:
    """Whether a write may come from a leader that was replaced, or follow one whose outcome its sender cannot know."""
    hosts = [host.name for host in world.hosts.values() if host.component == component]
    return any(world.history.was_delayed(host, _LAG_MAX_S) for host in hosts)


def _check_binding(world: World, change: Change) -> None:
    """The scheduler counts all pods that it has bound. Those that users bind are left to the kubelet."""
    pod, node = change.after, change.after["spec.nodeName"]
    if change.before is None or change.before["spec.nodeName"] == node:
        return
    if change.before["spec.nodeName"]:
        world.fail("a pod is bound once", f"{change.writer.host} moves {pod} to {node}", pod)
    bound = {other.obj.uid for other in world.history.changes_of("Pod") if other.writer.subresource == "binding"}
    pods = [other for other in world.history.now.pods_on(node) if other.uid in bound]
    capacity = world.history.now.get("Node", node)
    is_overfull = capacity and sum(map(cpus, pods)) > int(capacity["status.allocatable.cpu"])
    if is_overfull and not _was_any_leader_delayed(world, "scheduler"):
        world.fail(
            "a node's room is given out once", f"{change.writer.host} binds {pod} to the full node {node}", *pods
        )


def _check_phase(world: World, change: Change) -> None:
    if change.before and is_finished(change.before) and not is_finished(change.after):
        world.fail("a pod runs once", f"{change.writer.host} revives {change.after}", change.after)


def _check_replicas(world: World, change: Change) -> None:
    """A controller counts its own creations, however its caches lag. It may not know a smaller size yet."""
    pod, history = change.after, world.history
    owner = history.now.owner(pod, pod.controller)
    if change.before or owner is None or owner.kind not in ("ReplicaSet", "Job"):
        return
    versions = [other.obj for other in history.changes_of(owner.kind, owner.name) if other.obj.uid == owner.uid]
    allowed = max(version["spec.replicas"] or version["spec.parallelism"] or 0 for version in versions)
    created = {other.after.uid for other in _creations(world, "Pod") if other.after.controller == pod.controller}
    released = {other.obj.uid for other in history.changes_of("Pod") if other.obj.controller != pod.controller}
    pods = [other for other in history.now.all("Pod") if other.uid in created - released and is_active(other)]
    is_relabelled = any(not other.labels for other in pods)
    if len(pods) > allowed and not is_relabelled and not _was_any_leader_delayed(world, "controllers"):
        world.fail("a workload has no more pods than it asks for", f"{owner} gets {len(pods)} pods", owner, *pods)


def _check_eviction(world: World, change: Change) -> None:
    """A budget knows of all evictions, but of other losses only after a while."""
    pod, history = change.before, world.history
    if change.writer.subresource != "eviction" or not is_ready(pod) or not change.after.is_deleting:
        return
    world.scheduler.reach("an eviction")
    evictions = [other for other in history.changes_of("Pod") if other.writer.subresource == "eviction"]
    evicted = {other.obj.uid for other in evictions if other.obj.is_deleting}
    for state in history.states(history.earliest_read_s("", _LAG_MAX_S)):
        budgets = [
            budget for budget in state.all("PodDisruptionBudget") if pod.matches(budget["spec.selector.matchLabels"])
        ]
        left = [
            other for other in state.all("Pod") if is_ready(other) and other.labels.get("app") == pod.labels.get("app")
        ]
        if not budgets or sum(other.uid not in evicted for other in left) >= budgets[0]["spec.minAvailable"]:
            return
    world.fail("budgets hold", f"{pod} is evicted", pod, *history.now.all("PodDisruptionBudget"))


def _check_quota(world: World, change: Change) -> None:
    """As upstream, a quota holds for the objects that are created once the API servers know it."""
    obj, history = change.after, world.history
    quota = history.now.get("ResourceQuota", "q", obj.namespace)
    if change.before or quota is None:
        return
    count = sum(other.namespace == obj.namespace for other in history.now.all("ConfigMap"))
    for state in history.states(history.earliest_read_s("", 3)):
        version = state.version_of(quota)
        if version is None or count <= int(version["status.hard.configmaps"] or count):
            return
    world.fail("quotas hold", f"{obj} is number {count} under {quota}", obj, quota)


def _check_claim(world: World, change: Change) -> None:
    claim = change.after
    if claim["status.phase"] != "Bound" or not change.before or change.before["status.phase"] != "Pending":
        return
    if not any(state.volume_of(state.version_of(claim)) for state in world.history.states()):
        world.fail("a volume is given out once", f"{claim} is bound to a volume that was never reserved for it", claim)


def _check_volume(world: World, change: Change) -> None:
    uid = change.before and change.before["spec.claimRef.uid"]
    if not uid or uid == change.after["spec.claimRef.uid"] or not change.writer.is_component:
        return
    for claim in world.history.now.all("PersistentVolumeClaim"):
        if claim.uid == uid and claim["spec.volumeName"] == change.after.name:
            world.fail(
                "a volume is given out once",
                f"{change.writer.host} takes {change.after} from {claim}",
                change.after,
                claim,
            )


def _check_job_counts(world: World, change: Change) -> None:
    job = change.after
    pods = [
        other.obj for other in world.history.changes_of("Pod") if (other.obj.controller or {}).get("uid") == job.uid
    ]
    succeeded = {pod.uid for pod in pods if pod["status.phase"] == "Succeeded"}
    counted = (job["status.succeeded"] or 0) + (job["status.failed"] or 0)
    if (job["status.succeeded"] or 0) > len(succeeded) or counted > len({pod.uid for pod in pods}):
        world.fail("a Job counts each pod once", f"{job} has the status {job['status']}", job)


_CHECKS = {
    "Pod": (_check_binding, _check_phase, _check_replicas, _check_eviction),
    "ConfigMap": (_check_quota,),
    "PersistentVolumeClaim": (_check_claim,),
    "PersistentVolume": (_check_volume,),
    "Job": (_check_job_counts,),
}
