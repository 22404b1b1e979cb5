"""The rules that nothing is given out twice or beyond its limit. They are checked at each change of the store.

The nodes check the room and the runs of their pods, and `driver_rules` checks the calls for volumes.
"""

import math
from collections.abc import Callable, Iterable

from tests.sim.cluster import devices, driver_rules, jobs, nodes, placement, rollouts, schedulers
from tests.sim.cluster.history import Change
from tests.sim.cluster.objects import Object, claim_names, is_active, is_finished, is_ready
from tests.sim.cluster.views import earliest_cached_s
from tests.sim.cluster.world import World

_BACK_OFF_MAX_S = 30.0  # of a controller whose write was refused
_CREATIONS_MAX = 150  # of one kind in one run


def check_limits(world: World, change: Change) -> None:
    obj = change.obj
    if change.after:
        _check_unique_values(world, obj)
    if change.before is None and len(_creations(world, obj.kind)) > _CREATIONS_MAX:
        world.fail("nothing is created without bound", f"more than {_CREATIONS_MAX} times a {obj.kind}", obj)
    if not world.is_restored(obj) and (change.after or obj.kind == "Pod"):
        for check in _CHECKS.get(obj.kind, ()):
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


def _check_phase(world: World, change: Change) -> None:
    """As upstream, a kubelet may not have seen yet that a controller has given up its pod."""
    pod = change.obj
    if change.before and is_finished(change.before) and change.before["status.phase"] != pod["status.phase"]:
        versions = [other for other in world.history.changes_of("Pod", pod.name) if other.obj.uid == pod.uid]
        if all(other.writer.component != "controllers" for other in versions if _ends_pod(other)):
            world.fail("a pod runs once", f"{change.writer.host} changes the result of {pod}", pod)
    node = world.nodes.get(change.writer.host)
    if node and change.after and is_finished(pod) and pod.uid in node.running.values():
        world.fail("a pod ends after its containers", f"{node.name} reports the end of {pod}, which runs", pod)


def _ends_pod(change: Change) -> bool:
    return is_finished(change.obj) and (change.before or change.obj)["status.phase"] != change.obj["status.phase"]


def _check_eviction(world: World, change: Change) -> None:
    """A budget knows of all evictions, but of other losses only when its controller does."""
    pod, history = change.before, world.history
    if change.writer.subresource != "eviction" or not is_ready(pod) or not change.obj.is_deleting:
        return
    world.scheduler.reach("an eviction")
    evictions = [other for other in history.changes_of("Pod") if other.writer.subresource == "eviction"]
    evicted = {other.obj.uid for other in evictions if is_ready(other.before) and other.obj.is_deleting}
    since_s = min(earliest_cached_s(history, host, change.at_s) for host in world.hosts)
    since_s = min([since_s, *(lag.start_s - 1 for lag in history.lags if lag.end_s + _BACK_OFF_MAX_S > change.at_s)])
    desired, left = math.inf, 0
    for state in history.states(since_s):
        budget = state.get("PodDisruptionBudget", pod.labels.get("app"), pod.namespace)
        alike = [other for other in state.all("Pod") if other.labels.get("app") == pod.labels.get("app")]
        desired = min(desired, (budget and budget["status.desiredHealthy"]) or 0)
        left = max(left, sum(is_ready(other) and other.uid not in evicted for other in alike))
        if left >= desired:
            return
    world.fail("budgets hold", f"{pod} is evicted", pod, *history.now.all("PodDisruptionBudget"))


def _check_quota(world: World, change: Change) -> None:
    """As upstream, a quota holds for the objects that are created once the API servers know it."""
    obj, history = change.obj, world.history
    resource = f"{obj.kind.lower()}s"
    quotas = [quota for quota in history.now.all("ResourceQuota") if quota[f"spec.hard.{resource}"]]
    if change.before or not quotas:
        return
    others = [other for other in history.now.all(obj.kind) if other.namespace == obj.namespace]
    count = sum(other.kind != "Pod" or is_active(other) for other in others)
    for state in history.states(history.earliest_read_s("", 3)):
        version = state.version_of(quotas[0])
        if version is None or count <= int(version[f"status.hard.{resource}"] or count):
            return
    world.fail("quotas hold", f"{obj} is number {count} under {quotas[0]}", obj, quotas[0])


def _check_recount(world: World, change: Change) -> None:
    """A recount includes all objects that the API servers have charged to the quota."""
    before, quota = change.before, change.after
    used = quota["status.used.configmaps"]
    if used is None or before is None or change.writer.subresource != "status":
        return
    charged = {other.obj.uid for other in _creations(world, "ConfigMap") if other.revision <= before.revision}
    count = sum(obj.uid in charged and obj.namespace == quota.namespace for obj in world.history.now.all("ConfigMap"))
    if int(used) < count:
        world.fail("quotas hold", f"{change.writer.host} counts {used} of {count} objects under {quota}", quota)


def _check_claim(world: World, change: Change) -> None:
    claim = change.after
    if claim["status.phase"] != "Bound" or not change.before or change.before["status.phase"] != "Pending":
        return
    volumes = [other.obj for other in world.history.changes_of("PersistentVolume", claim["spec.volumeName"])]
    if not any(volume["spec.claimRef.uid"] == claim.uid and volume["status.phase"] == "Bound" for volume in volumes):
        world.fail("a volume is given out once", f"{claim} is bound to a volume that was never bound to it", claim)


def _check_claims_of_pod(world: World, change: Change) -> None:
    for name in claim_names(change.obj) if change.writer.subresource == "binding" else ():
        if not any(other.obj["spec.volumeName"] for other in world.history.changes_of("PersistentVolumeClaim", name)):
            world.fail("a pod gets a node that fits", f"{change.obj} is bound before its claim {name}", change.obj)


def _check_volume(world: World, change: Change) -> None:
    uid, volume = change.before and change.before["spec.claimRef.uid"], change.after
    claim = world.history.now.get("PersistentVolumeClaim", volume["spec.claimRef.name"], world.theme.namespace)
    if (
        change.before
        and not uid
        and claim
        and claim.uid == volume["spec.claimRef.uid"]
        and not claim["spec.volumeName"]
    ):
        is_small = volume["spec.capacity.storage"] < claim["spec.resources.requests.storage"]
        is_foreign = (volume["spec.storageClassName"] or "") != claim["spec.storageClassName"]
        if is_small or is_foreign or (volume.is_deleting and change.writer.is_component):
            world.fail("a claim gets a volume that fits", f"{change.writer.host} gives {volume} to {claim}", volume)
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


_CHECKS = {
    "Pod": (
        placement.check_binding,
        placement.check_rejection,
        devices.check_binding,
        driver_rules.check_start,
        _check_claims_of_pod,
        rollouts.check_pod,
        jobs.check_release,
        nodes.check_removal,
        schedulers.check_waiting,
        _check_phase,
        _check_eviction,
        _check_quota,
    ),
    "ReplicaSet": (rollouts.check_replicaset, rollouts.check_availability),
    "StatefulSet": (rollouts.check_availability,),
    "DaemonSet": (rollouts.check_availability,),
    "Job": (jobs.check_status, jobs.check_schedule),
    "ResourceQuota": (_check_recount,),
    "ConfigMap": (_check_quota,),
    "PersistentVolumeClaim": (_check_claim, driver_rules.check_capacity),
    "PersistentVolume": (_check_volume, driver_rules.check_capacity),
    "VolumeAttachment": (driver_rules.check_attachment,),
    "VolumeSnapshot": (driver_rules.check_snapshot,),
    "Node": (driver_rules.check_node,),
    "ResourceClaim": (devices.check_claim,),
}
