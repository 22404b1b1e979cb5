"""The work that components owe. Each goal returns a complaint about an object, which must not last without faults."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from tests.sim.cluster import devices, jobs, nodes, placement, programs, service_goals, storage_goals, workload_goals
from tests.sim.cluster.objects import (
    HOLD,
    JOB_TRACKING,
    NEIGHBOUR,
    Object,
    State,
    is_finished,
    is_ready,
    taints,
    tolerated_s,
)
from tests.sim.cluster.reasons import is_blocked_by_dependents, is_claim_in_use, is_range_in_use
from tests.sim.cluster.schedulers import wrong_counts
from tests.sim.cluster.world import World

_SHORT_TOLERATION_S = 60
_RENEWAL_S = 15
_COUNTED = {
    "configmaps": "ConfigMap",
    "count/jobs.batch": "Job",
    "count/widgets.example.com": "Widget",
    "pods": "Pod",
    "secrets": "Secret",
}


class Complaint(NamedTuple):
    """Work that is not done. The text stays the same as long as it is the same work."""

    text: str
    obj: Object | None = None


Goal = Callable[[World, State, Object], str | None]


def complaints(world: World) -> Iterator[Complaint]:
    state = world.history.now
    for obj in state:
        is_ignored = obj.kind == "Lease" or not state.is_served(obj.kind)
        if is_ignored or _needs_broken_part(world, obj):
            continue
        goals = (_deletion_ends,) if obj.is_deleting else (_garbage_goes, *_GOALS.get(obj.kind, ()))
        for goal in (*goals, *_GOALS_UNTIL_GONE.get(obj.kind, ())):
            if text := goal(world, state, obj):
                yield Complaint(f"{obj} {text}", obj)
    yield from missing_leaders(world)
    yield from map(Complaint, wrong_counts(world))
    for node in world.nodes.values():
        if world.serves(node.name):
            if not state.get("Node", node.name):
                yield Complaint(f"{node.name} has no Node")
            for uid in set(node.running.values()) - {pod.uid for pod in state.pods_on(node.name)}:
                yield Complaint(f"{node.name} runs the pod {uid[:4]}, which has ended or is gone")


def missing_leaders(world: World) -> Iterator[Complaint]:
    for component in dict.fromkeys(world.theme.components):
        lease = world.history.now.get("Lease", programs.LEASES[component], "kube-system")
        renewed_s = world.history.times_s.get(lease.revision, 0) if lease else 0
        if not world.leader(component) or renewed_s < world.scheduler.now_s - _RENEWAL_S:
            yield Complaint(f"no instance of {component} leads", lease)


def _needs_broken_part(world: World, obj: Object) -> bool:
    related = {obj.kind, *(owner["kind"] for owner in obj.owners)}
    if not world.serves("webhook"):
        checked = {"Widget", "CustomResourceDefinition", "ConfigMap", "Namespace", "ResourceQuota"}
        if world.excuses("an object needs a webhook that fails", related & checked):
            return True
    for part, kind in (("secrets", "Secret"), ("conversion", "Widget")):
        is_needed = not world.serves(part) and (kind in related or _owns(world, obj, kind))
        if world.excuses("an object needs a kind that cannot be read", is_needed):
            return True
    if world.excuses("the neighbour's webhook fails", obj.namespace == NEIGHBOUR and not world.serves("neighbour")):
        return True
    is_waiting = obj.kind == "Namespace" and obj.is_deleting and not world.serves("aggregated server")
    return world.excuses("a namespace waits for an aggregated server", is_waiting)


def _owns(world: World, obj: Object, kind: str) -> bool:
    """Whether an object is being deleted, and has had a dependent of a kind."""
    changes = world.history.changes_of(kind) if obj.is_deleting else []
    return any(owner["uid"] == obj.uid for change in changes for owner in change.obj.owners)


def _deletion_ends(world: World, state: State, obj: Object) -> str | None:
    for finalizer in obj.finalizers:
        if not _CAUSES.get(finalizer, lambda state, obj: False)(state, obj):
            return f"keeps the finalizer {finalizer} without a cause"
    if obj.kind == "Pod" and obj["metadata.deletionGracePeriodSeconds"]:
        is_unreachable = not world.serves(obj["spec.nodeName"]) and state.get("Node", obj["spec.nodeName"])
        return None if is_unreachable else "does not end"
    if obj.kind == "Namespace" and obj["spec.finalizers"]:
        content = state.content(obj)
        return None if content and all(other.is_deleting for other in content) else "is not emptied and finalized"
    return None if obj.finalizers else "stays without a finalizer"


def _garbage_goes(world: World, state: State, obj: Object) -> str | None:
    """As upstream, an owner of a kind that is not served counts as existing."""
    if not all(state.is_served(reference["kind"]) for reference in obj.owners):
        return None
    for reference in obj.owners:
        owner = state.owner(obj, reference)
        if owner is None or (owner.is_deleting and "foregroundDeletion" in owner.finalizers):
            return f"keeps its owner {reference['kind']} {reference['name']}, which is deleted"
    return None


def _pod_runs(world: World, state: State, pod: Object) -> str | None:
    node = pod["spec.nodeName"]
    if not node or is_finished(pod):
        return None
    if not state.get("Node", node):
        return "stays without its Node"
    if not world.serves(node):
        return "is ready on a node that is silent" if is_ready(pod) else None
    is_running = pod.uid in world.nodes[node].running.values()
    if is_running:
        is_reported = is_ready(pod) and pod["status.phase"] == "Running" and pod["status.podIP"]
        return None if is_reported else "runs, and is not ready"
    if is_ready(pod):
        return "is ready, and does not run"
    is_waiting = storage_goals.waits_for_volume(world, state, pod) or devices.is_waiting(state, pod)
    return None if is_waiting else "does not start"


def _toleration_ends(world: World, state: State, pod: Object) -> str | None:
    node = state.get("Node", pod["spec.nodeName"])
    for taint in taints(node, "NoExecute") if node and not is_finished(pod) else ():
        if max(tolerated_s(pod["spec"], taint), default=0) < _SHORT_TOLERATION_S:
            return f"is not evicted for the taint {taint['key']}"
    return None


def _node_status_is_true(world: World, state: State, node: Object) -> str | None:
    """As upstream, a silent node loses its pods only if another node is ready."""
    is_alive = world.serves(node.name)
    if not node["spec.podCIDR"] and not node.is_deleting:
        return "has no range for its pods"
    if (node.condition("Ready") == "True") != is_alive:
        return "has a wrong condition Ready"
    keys = [taint["key"].removeprefix("node.kubernetes.io/") for taint in taints(node, "NoSchedule", "NoExecute")]
    if ("not-ready" in keys or "unreachable" in keys) == is_alive:
        return "has wrong taints for its condition"
    if ("unschedulable" in keys) != bool(node["spec.unschedulable"]):
        return "has wrong taints for its cordon"
    has_healthy_peer = any(other.condition("Ready") == "True" for other in state.all("Node"))
    is_evicting = any(taint["key"].endswith("/unreachable") for taint in taints(node, "NoExecute"))
    return None if is_alive or is_evicting == has_healthy_peer else "evicts its pods, or keeps them, wrongly"


def _definition_is_established(world: World, state: State, definition: Object) -> str | None:
    kinds = [other["status.acceptedNames.kind"] for other in state.all(definition.kind) if other is not definition]
    is_done = definition.condition("Established") == "True" or definition["spec.names.kind"] in kinds
    return None if is_done else "is not established"


def _usage_is_true(world: World, state: State, quota: Object) -> str | None:
    if quota["status.hard"] != quota["spec.hard"]:
        return "has a wrong limit in its status"
    for name in quota["spec.hard"]:
        kind = _COUNTED[name]
        is_unreadable = kind == "Widget" and not world.serves("conversion")
        if world.excuses("an object needs a kind that cannot be read", is_unreadable):
            continue
        counted = [obj for obj in state.all(kind) if obj.namespace == quota.namespace and not is_finished(obj)]
        is_certain = not any(
            obj.kind == "Pod" and obj.is_deleting for obj in counted
        )  # It counts for its grace period.
        if is_certain and (quota["status.used"] or {}).get(name) != str(len(counted)):
            return f"has a wrong usage of {name}"
    return None


def _token_is_valid(world: World, state: State, secret: Object) -> str | None:
    if secret["type"] != "kubernetes.io/service-account-token":
        return None
    account = state.get("ServiceAccount", "robot", secret.namespace)
    is_valid = account and secret["metadata.annotations"].get("kubernetes.io/service-account.uid") == account.uid
    return None if is_valid and secret["data.token"] else "is neither filled nor deleted"


def _account_exists(world: World, state: State, namespace: Object) -> str | None:
    is_expected = "serviceaccount" in world.theme.controllers
    return (
        "has no ServiceAccount" if is_expected and not state.get("ServiceAccount", "default", namespace.name) else None
    )


_GOALS: dict[str, tuple[Goal, ...]] = {
    "Deployment": (
        workload_goals.members_are_claimed,
        workload_goals.deployment_status_is_true,
        workload_goals.rollout_ends,
        workload_goals.stuck_rollout_is_reported,
    ),
    "ReplicaSet": (workload_goals.members_are_claimed, workload_goals.replicas_exist),
    "StatefulSet": (
        workload_goals.members_are_claimed,
        workload_goals.statefulset_status_is_true,
        workload_goals.members_exist,
        workload_goals.claims_follow_policy,
        workload_goals.history_is_short,
    ),
    "DaemonSet": (workload_goals.members_are_claimed, workload_goals.daemons_exist, workload_goals.history_is_short),
    "HorizontalPodAutoscaler": (workload_goals.target_is_scaled,),
    "PodDisruptionBudget": (workload_goals.budget_status_is_true,),
    "Job": (jobs.job_goes_on, jobs.results_are_counted),
    "Node": (nodes.lease_is_renewed,),
    "CronJob": (jobs.schedule_is_kept,),
    "Pod": (placement.pod_is_scheduled, _pod_runs, _toleration_ends, jobs.orphan_is_released, devices.claim_is_made),
    "IPAddress": (service_goals.address_is_used,),
    "ServiceCIDR": (service_goals.range_is_ready,),
    "Endpoints": (service_goals.endpoints_are_mirrored,),
    "PersistentVolumeClaim": (storage_goals.claim_is_bound, storage_goals.claim_is_expanded),
    "StorageClass": (storage_goals.volumes_are_known,),
    "PersistentVolume": (storage_goals.volume_is_reclaimed,),
    "VolumeAttachment": (storage_goals.attachment_is_needed,),
    "VolumeSnapshot": (storage_goals.snapshot_is_taken,),
    "CustomResourceDefinition": (_definition_is_established,),
    "ResourceQuota": (_usage_is_true,),
    "Secret": (_token_is_valid,),
    "Namespace": (_account_exists,),
}
_GOALS_UNTIL_GONE: dict[str, tuple[Goal, ...]] = {
    "Service": (service_goals.slices_are_true, service_goals.endpoints_are_true),
    "Node": (_node_status_is_true, storage_goals.volumes_are_reported),
    "ResourceClaim": (devices.claim_is_released,),
}
# Why each finalizer may stay on an object that is being deleted. All others must go.
_CAUSES: dict[str, Callable[[State, Object], object]] = {
    HOLD: lambda state, obj: True,
    "foregroundDeletion": is_blocked_by_dependents,
    "customresourcecleanup.apiextensions.k8s.io": lambda state, definition: (
        definition.name.startswith("widgets.")
        and state.all("Widget")
        and all(obj.is_deleting for obj in state.all("Widget"))
    ),
    JOB_TRACKING: jobs.may_be_tracked,
    "resource.kubernetes.io/delete-protection": lambda state, claim: devices.consumers(claim),
    "networking.k8s.io/service-cidr-finalizer": is_range_in_use,
    "kubernetes.io/pvc-protection": is_claim_in_use,
    "kubernetes.io/pv-protection": lambda state, volume: volume["status.phase"] == "Bound",
    "external-attacher/disks-example-com": storage_goals.waits_for_attacher,
    "external-provisioner.volume.kubernetes.io/finalizer": storage_goals.waits_for_release,
    "snapshot.storage.kubernetes.io/pvc-as-source-protection": storage_goals.awaits_snapshot,
    "provisioner.storage.kubernetes.io/cloning-protection": storage_goals.awaits_copy,
    "snapshot.storage.kubernetes.io/volumesnapshot-bound-protection": lambda state, snapshot: (
        storage_goals.awaits_copy(state, snapshot) or storage_goals.awaits_deleted_content(state, snapshot)
    ),
    "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection": lambda state, content: (
        (snapshot := storage_goals.snapshot_of(state, content)) and not snapshot.is_deleting
    ),
}
