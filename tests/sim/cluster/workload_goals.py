"""The goals of Deployments, ReplicaSets, StatefulSets, DaemonSets, autoscalers and budgets: pods, and a true status."""

from collections.abc import Mapping

from tests.sim.cluster.objects import (
    Object,
    State,
    is_active,
    is_eligible,
    is_finished,
    is_ready,
    is_updated,
    ordinal,
    taints,
    target_node,
)
from tests.sim.cluster.world import World

_REVISION = "deployment.kubernetes.io/revision"
_ENDS_OF_ROLLOUTS = ("NewReplicaSetAvailable", "ProgressDeadlineExceeded")
_SHORT_S = 60  # A longer deadline is not awaited.


def members_are_claimed(world: World, state: State, workload: Object) -> str | None:
    selector = workload["spec.selector.matchLabels"]
    for obj in state.all("ReplicaSet" if workload.kind == "Deployment" else "Pod"):
        if is_active(obj) and not obj.controller and obj.matches(selector):
            return f"does not adopt {obj}"
        if is_active(obj) and state.owner(obj, obj.controller) is workload and not obj.matches(selector):
            return f"does not release {obj}"
    return None


def replicas_exist(world: World, state: State, replicaset: Object) -> str | None:
    pods = state.controlled("Pod", replicaset)
    active, ready = sum(map(is_active, pods)), sum(map(is_ready, pods))
    if active != replicaset["spec.replicas"]:
        return "has a wrong number of pods"
    terminating = sum(pod.is_deleting and not is_finished(pod) for pod in pods)
    counts = {
        "replicas": active,
        "readyReplicas": ready,
        "availableReplicas": ready,
        "terminatingReplicas": terminating,
    }
    return _wrong_status(replicaset, counts)


def deployment_status_is_true(world: World, state: State, deployment: Object) -> str | None:
    replicasets = state.controlled("ReplicaSet", deployment)
    counts = dict.fromkeys(("replicas", "readyReplicas", "availableReplicas"), 0)
    for name in counts:
        counts[name] = sum(replicaset[f"status.{name}"] or 0 for replicaset in replicasets)
    return _wrong_status(deployment, counts)


def rollout_ends(world: World, state: State, deployment: Object) -> str | None:
    replicasets, size = state.controlled("ReplicaSet", deployment), deployment["spec.replicas"]
    is_held_up = not all(is_ready(pod) or is_finished(pod) for pod in state.all("Pod") if pod.controller)
    if is_held_up or deployment["spec.paused"] or any(replicaset.is_deleting for replicaset in replicasets):
        return None
    updated = [replicaset for replicaset in replicasets if is_updated(replicaset, deployment)]
    if not updated or not _total_size(updated) == _total_size(replicasets) == size:
        return "does not finish its rollout"
    if len(replicasets) > deployment["spec.revisionHistoryLimit"] + 1:
        return "keeps too many ReplicaSets"
    if max(map(_revision, updated)) != max(map(_revision, replicasets)):
        return "does not give its template the latest revision"
    if deployment.condition("Available") != "True":
        return "is not available"
    return _wrong_status(deployment, {"updatedReplicas": size})


def stuck_rollout_is_reported(world: World, state: State, deployment: Object) -> str | None:
    conditions = [entry for entry in deployment["status.conditions"] or () if entry["type"] == "Progressing"]
    is_awaited = deployment["spec.progressDeadlineSeconds"] < _SHORT_S and not deployment["spec.paused"]
    if not is_awaited or not conditions or conditions[0]["reason"] in _ENDS_OF_ROLLOUTS:
        return None
    return "neither ends its rollout nor reports that it is stuck"


def members_exist(world: World, state: State, statefulset: Object) -> str | None:
    pods, size = state.controlled("Pod", statefulset), statefulset["spec.replicas"]
    if (
        any(is_finished(pod) and not pod.is_deleting for pod in pods)
        and statefulset["spec.podManagementPolicy"] == "Parallel"
    ):
        return "keeps a pod that has ended"
    names = [pod.name for pod in state.all("Pod") if pod.name.startswith(f"{statefulset.name}-")]
    if len(names) > len(pods) or any(claim.is_deleting for claim in state.all("PersistentVolumeClaim")):
        return None
    if not all(map(is_ready, pods)):
        return None
    if {ordinal(pod) for pod in pods} != set(range(size)):
        return "lacks a pod, or has one that it does not ask for"
    strategy = statefulset["spec.updateStrategy"]
    first = strategy["rollingUpdate"]["partition"] if strategy["type"] == "RollingUpdate" else size
    if not all(is_updated(pod, statefulset) for pod in pods if ordinal(pod) >= first):
        return "does not finish its rollout"
    if not first and size and statefulset["status.currentRevision"] != statefulset["status.updateRevision"]:
        return "does not report the end of its rollout"
    return _wrong_status(statefulset, {"replicas": size, "readyReplicas": size, "availableReplicas": size})


def statefulset_status_is_true(world: World, state: State, statefulset: Object) -> str | None:
    return _wrong_status(statefulset, {"replicas": len(state.controlled("Pod", statefulset))})


def claims_follow_policy(world: World, state: State, statefulset: Object) -> str | None:
    """The owner of a claim decides when it goes. That holds for the claims of terminating pods, too."""
    policy = statefulset["spec.persistentVolumeClaimRetentionPolicy"]
    for pod in state.controlled("Pod", statefulset):
        claim = state.get("PersistentVolumeClaim", f"data-{pod.name}", pod.namespace)
        if claim is None or claim.is_deleting or not all(state.owner(claim, owner) for owner in claim.owners):
            continue
        expected = statefulset if policy["whenDeleted"] == "Delete" else None
        if ordinal(pod) >= statefulset["spec.replicas"] and policy["whenScaled"] == "Delete":
            expected = pod
        if state.owner(claim, claim.controller) is not expected:
            return f"does not give {claim} the owner that its policy asks for"
    return None


def daemons_exist(world: World, state: State, daemonset: Object) -> str | None:
    spec, nodes = daemonset["spec.template.spec"], state.all("Node")
    pods = [pod for pod in state.controlled("Pod", daemonset) if not is_finished(pod)]
    for node in nodes:
        here = [pod for pod in pods if target_node(pod) == node.name]
        if not here and is_eligible(spec, node, "NoSchedule") and not taints(node, "NoExecute"):
            return f"has no pod on {node.name}"
        if any(map(is_active, here)) and not is_eligible(spec, node):
            return f"keeps a pod on {node.name}"
    if not all(map(is_ready, pods)) or any(node["spec.taints"] for node in nodes):
        return _wrong_status(daemonset, {})
    if daemonset["spec.updateStrategy.type"] != "OnDelete" and not all(is_updated(pod, daemonset) for pod in pods):
        return "does not finish its rollout"
    size = sum(is_eligible(spec, node) for node in nodes)
    if len(pods) > size:
        return "has too many pods"
    counts = ("desiredNumberScheduled", "currentNumberScheduled", "numberReady", "numberAvailable")
    return _wrong_status(daemonset, dict.fromkeys(counts, size))


def history_is_short(world: World, state: State, workload: Object) -> str | None:
    """The revisions of pods, and the current one of a StatefulSet, stay beyond the limit."""
    revisions, pods = state.controlled("ControllerRevision", workload), state.all("Pod")
    if not all(is_ready(pod) for pod in pods) or not revisions:
        return None
    used = {pod.labels.get("controller-revision-hash") for pod in pods if pod.name.startswith(workload.name)}
    is_long = len(revisions) > workload["spec.revisionHistoryLimit"] + len(used) + 2
    return "keeps too many revisions" if is_long else None


def target_is_scaled(world: World, state: State, autoscaler: Object) -> str | None:
    """As upstream, a target without replicas is left alone."""
    replicaset, [metric] = state.get("ReplicaSet", autoscaler.name, autoscaler.namespace), autoscaler["spec.metrics"]
    is_unknown = metric["type"] == "External" and not world.serves("aggregated server")
    if not replicaset or not replicaset["spec.replicas"] or world.excuses("the server of a metric fails", is_unknown):
        return None
    load = int(metric[metric["type"].lower()]["metric"]["name"][-1])
    is_scaled = replicaset["spec.replicas"] == min(load, autoscaler["spec.maxReplicas"])
    return None if is_scaled or replicaset.is_deleting else "does not scale its target"


def budget_status_is_true(world: World, state: State, budget: Object) -> str | None:
    pods = [pod for pod in state.all("Pod") if pod.matches(budget["spec.selector.matchLabels"])]
    healthy, desired = sum(map(is_ready, pods)), budget["spec.minAvailable"]
    if desired is None:
        deployment = state.get("Deployment", budget.name, budget.namespace)
        replicasets = state.controlled("ReplicaSet", deployment) if deployment else []
        if not pods or not all(state.owner(pod, pod.controller) in replicasets for pod in pods):
            return None
        desired = max(0, deployment["spec.replicas"] - budget["spec.maxUnavailable"])
        if not deployment["spec.replicas"]:
            return None
    if any(is_active(pod) and pod.name in (budget["status.disruptedPods"] or ()) for pod in pods):
        return None  # An eviction has failed, and counts for two minutes.
    counts = {"currentHealthy": healthy, "desiredHealthy": desired, "disruptionsAllowed": max(0, healthy - desired)}
    return _wrong_status(budget, counts)


def _wrong_status(obj: Object, counts: Mapping[str, int]) -> str | None:
    expected = {"observedGeneration": obj["metadata.generation"], **counts}
    wrong = [name for name, count in expected.items() if (obj[f"status.{name}"] or 0) != count]
    return f"has a wrong {wrong[0]} in its status" if wrong else None


def _total_size(replicasets: list[Object]) -> int:
    return sum(replicaset["spec.replicas"] for replicaset in replicasets)


def _revision(replicaset: Object) -> int:
    return int(replicaset["metadata.annotations"][_REVISION])
