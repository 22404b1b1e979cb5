"""The work that components owe. Each goal returns a complaint about an object, which must not last without faults."""

from collections.abc import Callable, Iterator
from typing import NamedTuple

from tests.sim.cluster import programs
from tests.sim.cluster.nodes import CPUS
from tests.sim.cluster.objects import (
    HOLD,
    Object,
    State,
    claim_names,
    cpus,
    is_active,
    is_eligible,
    is_finished,
    is_ready,
    is_updated,
    taints,
    target_node,
    tolerated_s,
)
from tests.sim.cluster.reasons import is_blocked_by_dependents, is_claim_in_use, is_range_in_use
from tests.sim.cluster.world import World

_SHORT_TOLERATION_S = 60
_RENEWAL_S = 15


class Complaint(NamedTuple):
    """Work that is not done. The text stays the same as long as it is the same work."""

    text: str
    obj: Object | None = None


Goal = Callable[[World, State, Object], str | None]


def complaints(world: World) -> Iterator[Complaint]:
    state = world.history.now
    for obj in state:
        is_ignored = obj.kind == "Lease" or not state.is_served(obj.kind)
        if is_ignored or (not world.serves("webhook") and _needs_webhook(state, obj)):
            continue
        goals = (_deletion_ends,) if obj.is_deleting else (_garbage_goes, *_GOALS.get(obj.kind, ()))
        for goal in (*goals, *_GOALS_UNTIL_GONE.get(obj.kind, ())):
            if text := goal(world, state, obj):
                yield Complaint(f"{obj} {text}", obj)
    for component in dict.fromkeys(world.theme.components):
        lease = state.get("Lease", programs.LEASES[component], "kube-system")
        renewed_s = world.history.times_s.get(lease.revision, 0) if lease else 0
        if not world.leader(component) or renewed_s < world.scheduler.now_s - _RENEWAL_S:
            yield Complaint(f"no instance of {component} leads", lease)
    for node in world.nodes.values():
        if world.serves(node.name):
            if not state.get("Node", node.name):
                yield Complaint(f"{node.name} has no Node")
            for uid in set(node.running.values()) - {pod.uid for pod in state.pods_on(node.name)}:
                yield Complaint(f"{node.name} runs the pod {uid[:4]}, which has ended or is gone")


def _needs_webhook(state: State, obj: Object) -> bool:
    related = [obj.kind, *(owner["kind"] for owner in obj.owners)]
    return not {"Widget", "CustomResourceDefinition", "ConfigMap", "Namespace", "ResourceQuota"}.isdisjoint(related)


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


def _are_pods_healthy(state: State) -> bool:
    """Whether no pod of a workload can hold up a rollout."""
    return all(is_ready(pod) for pod in state.all("Pod") if pod.controller)


def _is_observed(workload: Object) -> bool:
    return workload["status.observedGeneration"] == workload["metadata.generation"]


def _status_is_true(world: World, state: State, workload: Object) -> str | None:
    pods = [pod for pod in state.controlled("Pod", workload) if is_active(pod)]
    if not _is_observed(workload):
        return "has a generation that its controller has not observed"
    if workload.kind == "ReplicaSet" and (workload["status.readyReplicas"] or 0) != sum(map(is_ready, pods)):
        return "has a wrong number of ready pods in its status"
    return None


def _replicas_exist(world: World, state: State, replicaset: Object) -> str | None:
    selector = replicaset["spec.selector.matchLabels"]
    pods = [pod for pod in state.controlled("Pod", replicaset) if is_active(pod)]
    if any(is_active(pod) and not pod.controller and pod.matches(selector) for pod in state.all("Pod")):
        return "does not adopt a pod"
    if not all(pod.matches(selector) for pod in pods):
        return "does not release a pod"
    return None if len(pods) == replicaset["spec.replicas"] else "has a wrong number of pods"


def _rollout_ends(world: World, state: State, deployment: Object) -> str | None:
    replicasets = state.controlled("ReplicaSet", deployment)
    if not _are_pods_healthy(state) or any(replicaset.is_deleting for replicaset in state.all("ReplicaSet")):
        return None
    updated = sum(replicaset["spec.replicas"] for replicaset in replicasets if is_updated(replicaset, deployment))
    if not updated == sum(replicaset["spec.replicas"] for replicaset in replicasets) == deployment["spec.replicas"]:
        return "does not finish its rollout"
    return None if (deployment["status.availableReplicas"] or 0) == updated else "has a wrong status"


def _members_exist(world: World, state: State, statefulset: Object) -> str | None:
    pods = state.controlled("Pod", statefulset)
    is_held_up = len(pods) < len(state.all("Pod")) or any(
        claim.is_deleting for claim in state.all("PersistentVolumeClaim")
    )
    if is_held_up or not _are_pods_healthy(state):
        return None
    expected = {f"{statefulset.name}-{ordinal}" for ordinal in range(statefulset["spec.replicas"])}
    is_done = {pod.name for pod in pods} == expected and all(is_updated(pod, statefulset) for pod in pods)
    return None if is_done else "lacks a pod, or has one that it does not ask for"


def _daemons_exist(world: World, state: State, daemonset: Object) -> str | None:
    spec, pods = daemonset["spec.template.spec"], state.controlled("Pod", daemonset)
    for node in state.all("Node"):
        here = [pod for pod in pods if target_node(pod) == node.name and not is_finished(pod)]
        if not here and is_eligible(spec, node, "NoSchedule", "NoExecute") and not taints(node, "NoExecute"):
            return f"has no pod on {node.name}"
        if any(map(is_active, here)) and not is_eligible(spec, node):
            return f"keeps a pod on {node.name}"
    is_rolling = _are_pods_healthy(state) and not any(
        taints(node, "NoSchedule", "NoExecute") for node in state.all("Node")
    )
    return "does not finish its rollout" if is_rolling and not all(is_updated(pod, daemonset) for pod in pods) else None


def _job_ends(world: World, state: State, job: Object) -> str | None:
    pods = [pod for pod in state.controlled("Pod", job) if not is_finished(pod)]
    if job["spec.suspend"] or "True" in (job.condition("Complete"), job.condition("Failed")):
        return "keeps an active pod" if any(map(is_active, pods)) else None
    return None if pods else "has no pod, and does not finish"


def _pod_is_scheduled(world: World, state: State, pod: Object) -> str | None:
    if pod["spec.nodeName"] or not _are_volumes_usable(state, pod):
        return None
    waiting = [other for other in state.all("Pod") if not other["spec.nodeName"] and other is not pod]
    for node in state.all("Node"):
        nominated = [other for other in waiting if other["status.nominatedNodeName"] == node.name]
        has_room = sum(map(cpus, [pod, *state.pods_on(node.name), *nominated])) <= CPUS
        is_allowed = is_eligible(pod["spec"], node, "NoSchedule", "NoExecute") and not node["spec.unschedulable"]
        if has_room and is_allowed and target_node(pod) in (None, node.name):
            return "is not scheduled, although it fits a node"
    return None


def _are_volumes_usable(state: State, pod: Object) -> bool:
    claims = [state.get("PersistentVolumeClaim", name, pod.namespace) for name in claim_names(pod)]
    for claim in claims:
        volume = state.volume_of(claim)
        is_provisioned_late = claim and claim["spec.storageClassName"] == "late" and not claim["spec.volumeName"]
        if claim is None or claim.is_deleting or not (volume or (is_provisioned_late and not pod["spec.nodeName"])):
            return False
        if volume and (volume.is_deleting or claim["status.phase"] != "Bound"):
            return False
    return True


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
        return None if is_ready(pod) else "runs, and is not ready"
    if is_ready(pod):
        return "is ready, and does not run"
    return None if _waits_for_volume(world, state, pod) else "does not start"


def _waits_for_volume(world: World, state: State, pod: Object) -> bool:
    if not claim_names(pod):
        return False
    if not _are_volumes_usable(state, pod) or world.was_forced("PersistentVolume", "PersistentVolumeClaim"):
        return True
    handles = [volume["spec.csi.volumeHandle"] for volume in state.volumes_of(pod)]
    return any(world.driver.attached[handle] - {pod["spec.nodeName"]} for handle in handles)


def _toleration_ends(world: World, state: State, pod: Object) -> str | None:
    node = state.get("Node", pod["spec.nodeName"])
    for taint in taints(node, "NoExecute") if node and not is_finished(pod) else ():
        if max(tolerated_s(pod["spec"], taint), default=0) < _SHORT_TOLERATION_S:
            return f"is not evicted for the taint {taint['key']}"
    return None


def _node_status_is_true(world: World, state: State, node: Object) -> str | None:
    if not node["spec.podCIDR"]:
        return "has no range for its pods"
    if (node.condition("Ready") == "True") != world.serves(node.name):
        return "has a wrong condition Ready"
    is_tainted = any(taint["key"].endswith(("/not-ready", "/unreachable")) for taint in node["spec.taints"] or ())
    if is_tainted == world.serves(node.name):
        return "has wrong taints for its condition"
    mounted = {handle for (host, _), handle in world.driver.mounts.items() if host == node.name}
    reported = {name.rpartition("^")[2] for name in node["status.volumesInUse"] or ()}
    return None if mounted <= reported else "does not report a mounted volume as in use"


def _endpoints_are_true(world: World, state: State, service: Object) -> str | None:
    """As upstream, a Service that is being deleted gets no new slices."""
    if not service["spec.selector"]:
        return None
    pods = {pod.uid for pod in state.all("Pod") if is_ready(pod) and pod.matches(service["spec.selector"])}
    slices = [
        part for part in state.all("EndpointSlice") if part.labels.get("kubernetes.io/service-name") == service.name
    ]
    own = [part for part in slices if state.owner(part, part.controller) is service and not part.is_deleting]
    endpoints = [endpoint for part in own for endpoint in part["endpoints"] or ()]
    listed = {endpoint["targetRef"]["uid"] for endpoint in endpoints if endpoint["conditions"]["ready"]}
    if listed - pods:
        return "has an endpoint that is no ready pod"
    if service.is_deleting:
        return None
    if pods - listed and len(own) == len(slices):
        return "lacks the endpoint of a ready pod"
    legacy = state.get("Endpoints", service.name, service.namespace)
    addresses = [address for subset in (legacy and legacy["subsets"]) or () for address in subset.get("addresses", ())]
    return None if {address["targetRef"]["uid"] for address in addresses} == pods else "has wrong Endpoints"


def _address_is_used(world: World, state: State, address: Object) -> str | None:
    is_used = any(address.name in (service["spec.clusterIPs"] or ()) for service in state.all("Service"))
    return None if is_used else "belongs to no Service"


def _claim_is_bound(world: World, state: State, claim: Object) -> str | None:
    if claim["status.phase"] != "Pending" or claim["spec.dataSource"] or claim["spec.volumeName"]:
        return None
    free = [
        volume for volume in state.all("PersistentVolume") if not volume["spec.claimRef"] and not volume.is_deleting
    ]
    is_offered = any((volume["spec.storageClassName"] or "") == claim["spec.storageClassName"] for volume in free)
    was_deleted = any(volume.name == f"pvc-{claim.uid}" for volume in state.all("PersistentVolume"))
    return "is not bound" if is_offered or (claim["spec.storageClassName"] == "disks" and not was_deleted) else None


def _volume_is_reclaimed(world: World, state: State, volume: Object) -> str | None:
    uid = volume["spec.claimRef.uid"]
    if not uid or any(claim.uid == uid for claim in state.all("PersistentVolumeClaim")):
        return None
    if volume["status.phase"] == "Bound":
        return "is not released"
    return (
        "is not deleted"
        if volume["spec.persistentVolumeReclaimPolicy"] == "Delete" and not _is_attached(state, volume)
        else None
    )


def _attachment_is_needed(world: World, state: State, attachment: Object) -> str | None:
    pods = [pod for pod in state.all("Pod") if pod["spec.nodeName"] == attachment["spec.nodeName"]]
    return None if any(map(claim_names, pods)) else "stays although no pod on its node has a volume"


def _snapshot_is_taken(world: World, state: State, snapshot: Object) -> str | None:
    claim = state.get("PersistentVolumeClaim", snapshot["spec.source.persistentVolumeClaimName"], snapshot.namespace)
    is_possible = claim and not claim.is_deleting and state.volume_of(claim)
    return "is not taken" if is_possible and not snapshot["status.readyToUse"] else None


def _definition_is_established(world: World, state: State, definition: Object) -> str | None:
    kinds = [other["status.acceptedNames.kind"] for other in state.all(definition.kind) if other is not definition]
    is_done = definition.condition("Established") == "True" or definition["spec.names.kind"] in kinds
    return None if is_done else "is not established"


def _usage_is_true(world: World, state: State, quota: Object) -> str | None:
    count = sum(obj.namespace == quota.namespace for obj in state.all("ConfigMap"))
    return None if quota["status.used.configmaps"] == str(count) else "has a wrong usage"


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


def _is_attached(state: State, volume: Object) -> bool:
    return any(obj["spec.source.persistentVolumeName"] == volume.name for obj in state.all("VolumeAttachment"))


def _waits_for_attacher(state: State, obj: Object) -> bool:
    """As upstream, the attacher needs the PersistentVolume of an attachment to detach it."""
    if obj.kind == "PersistentVolume":
        return _is_attached(state, obj)
    message = obj["status.detachError.message"] or ""
    return "persistentvolume" in message


def _is_copied(state: State, source: Object) -> bool:
    """Whether a claim or a snapshot that is not ready names this one as its source."""
    claims = [claim for claim in state.all("PersistentVolumeClaim") if claim["status.phase"] == "Pending"]
    return any(claim["spec.dataSource.name"] == source.name for claim in claims)


_GOALS: dict[str, tuple[Goal, ...]] = {
    "Deployment": (_status_is_true, _rollout_ends),
    "ReplicaSet": (_status_is_true, _replicas_exist),
    "StatefulSet": (_members_exist,),
    "DaemonSet": (_status_is_true, _daemons_exist),
    "Job": (_job_ends,),
    "Pod": (_pod_is_scheduled, _pod_runs, _toleration_ends),
    "IPAddress": (_address_is_used,),
    "PersistentVolumeClaim": (_claim_is_bound,),
    "PersistentVolume": (_volume_is_reclaimed,),
    "VolumeAttachment": (_attachment_is_needed,),
    "VolumeSnapshot": (_snapshot_is_taken,),
    "CustomResourceDefinition": (_definition_is_established,),
    "ResourceQuota": (_usage_is_true,),
    "Secret": (_token_is_valid,),
    "Namespace": (_account_exists,),
}
_GOALS_UNTIL_GONE: dict[str, tuple[Goal, ...]] = {"Service": (_endpoints_are_true,), "Node": (_node_status_is_true,)}
# Why each finalizer may stay on an object that is being deleted. All others must go.
_CAUSES: dict[str, Callable[[State, Object], object]] = {
    HOLD: lambda state, obj: True,
    "foregroundDeletion": is_blocked_by_dependents,
    "customresourcecleanup.apiextensions.k8s.io": lambda state, definition: (
        definition.name.startswith("widgets.")
        and state.all("Widget")
        and all(obj.is_deleting for obj in state.all("Widget"))
    ),
    "batch.kubernetes.io/job-tracking": lambda state, pod: state.owner(pod, pod.controller) and not is_finished(pod),
    "networking.k8s.io/service-cidr-finalizer": is_range_in_use,
    "kubernetes.io/pvc-protection": is_claim_in_use,
    "kubernetes.io/pv-protection": lambda state, volume: volume["status.phase"] == "Bound",
    "external-attacher/disks-example-com": _waits_for_attacher,
    "external-provisioner.volume.kubernetes.io/finalizer": lambda state, volume: (
        volume["status.phase"] == "Bound" or _is_attached(state, volume)
    ),
    "provisioner.storage.kubernetes.io/cloning-protection": _is_copied,
    "snapshot.storage.kubernetes.io/volumesnapshot-bound-protection": _is_copied,
}
