"""The rule that a pod is bound only to a node that fits it, and the goal that it is bound if one does.

All samples use the host name as their topology key.
"""

from tests.sim.cluster import devices
from tests.sim.cluster.history import USER, Change
from tests.sim.cluster.objects import (
    CPUS,
    REQUIRED,
    Object,
    State,
    claim_names,
    cpus,
    host_ports,
    is_eligible,
    is_finished,
    target_node,
    tolerated_s,
)
from tests.sim.cluster.views import Views
from tests.sim.cluster.world import World

_CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


def check_binding(world: World, change: Change) -> None:
    if change.before is None or change.after is None:
        return
    pod, name = change.after, change.after["spec.nodeName"]
    if change.before["spec.nodeName"] == name:
        return
    if change.before["spec.nodeName"]:
        world.fail("a pod is bound once", f"{change.writer.host} moves {pod} to {name}", pod)
    views = Views(world.history, change)
    views.since_s = min(views.since_s, world.doubted_since_s(change.writer, pod)) if change.writer.is_component else 0
    if claim_names(pod) or pod["spec.resourceClaims"]:  # The decision can be as old as the pod.
        views.since_s = 0
    if why := _objection_to_binding(world, views, pod, name):
        details = f"{change.writer.host} binds {pod} to {name}, {why}"
        world.fail("a pod gets a node that fits", details, *world.history.now.pods_on(name))


def check_rejection(world: World, change: Change) -> None:
    """A kubelet rejects a pod for lack of room only if that is so, and not in favour of one that came later."""
    pod = change.obj
    if pod["status.reason"] != "OutOfcpu" or change.before["status.reason"] == "OutOfcpu":
        return
    views = Views(world.history, change)
    node = pod["spec.nodeName"]
    is_displaced = change.before["status.phase"] == "Running" and not world.nodes[node].has_had_critical_pod()
    if is_displaced or not any(_lacks_room(pod, _neighbours(pod, pods, node)) for pods in views.lists("Pod")):
        world.fail("a pod gets a node that fits", f"{change.writer.host} rejects {pod}", *world.history.now.all("Pod"))


def pod_is_scheduled(world: World, state: State, pod: Object) -> str | None:
    if pod["spec.nodeName"] or pod["spec.schedulingGates"] or is_finished(pod) or not devices.can_have(state, pod):
        return None
    pods = state.all("Pod")
    for node in state.all("Node"):
        if not _is_open(pod, node) or not _can_have_volumes(state, pod, node):
            continue
        nominated = [other for other in pods if other["status.nominatedNodeName"] == node.name and other is not pod]
        neighbours = _neighbours(pod, pods, node.name)
        rivals = [*neighbours, *(other for other in nominated if not other["spec.nodeName"])]
        if not _clashes(pod, rivals) and _has_company(pod, neighbours, pods) and _is_spread(state, pod, rivals):
            return "is not scheduled, although it fits a node"
        stronger = [other for other in rivals if other["spec.priority"] >= pod["spec.priority"]]
        # As upstream, a pod is tried again only for a change that concerns the first of its demands that was not met.
        is_plain = not pod["spec.topologySpreadConstraints"] and not any(
            other["spec.affinity"] for other in [pod, *stronger]
        )
        if is_plain and not _clashes(pod, stronger) and all(map(world.serves, world.nodes)):
            return "preempts no pod, although it would then fit a node"
    return None


def _objection_to_binding(world: World, views: Views, pod: Object, name: str) -> str | None:
    if not any(_is_open(pod, node) for node in views.versions("Node", name)):
        return "which it must not use"
    volumes = filter(None, world.history.now.volumes_of(pod))
    is_elsewhere = not all(_is_local_to(volume, name) for volume in volumes)
    if is_elsewhere and not (
        world.was_forced("PersistentVolume") or world.was_forced("PersistentVolumeClaim", *claim_names(pod))
    ):
        return "which lacks its volume"
    if any(_is_relabelled(change) for change in views.changes("Pod")):
        return None
    bound = views.lists("Pod", lambda change: change.writer.subresource == "binding")
    if all(_clashes(pod, _neighbours(pod, pods, name)) for pods in bound):
        return "where it clashes with other pods"
    nodes = {node.name for node in world.history.now.all("Node")}
    if nodes != set(world.nodes) or not all(change.before and change.after for change in views.changes("Node")):
        return None  # The pods of a missing Node do not count.
    if not any(_may_have_company(pod, pods, name) for pods in views.lists("Pod")):
        return "which lacks the pods that it needs"
    return None if any(_may_be_spread(pod, pods, name, nodes) for pods in views.lists("Pod")) else "against its spread"


def _is_relabelled(change: Change) -> bool:
    return change.writer.host == USER and change.before is not None and change.before.labels != change.obj.labels


def _is_open(pod: Object, node: Object) -> bool:
    is_cordoned = node["spec.unschedulable"] and not tolerated_s(pod["spec"], _CORDON)
    is_allowed = is_eligible(pod["spec"], node, "NoSchedule", "NoExecute")
    return is_allowed and not is_cordoned and target_node(pod) in (None, node.name)


def _neighbours(pod: Object, pods: list[Object], node: str | None) -> list[Object]:
    return [
        other for other in pods if other["spec.nodeName"] == node and other.uid != pod.uid and not is_finished(other)
    ]


def _lacks_room(pod: Object, neighbours: list[Object]) -> bool:
    return cpus(pod) > 0 and sum(map(cpus, [pod, *neighbours])) > CPUS


def _clashes(pod: Object, neighbours: list[Object]) -> bool:
    for other in neighbours:
        if host_ports(pod) & host_ports(other) or _shuns(pod, other) or _shuns(other, pod):
            return True
    return _lacks_room(pod, neighbours)


def _selectors(pod: Object, affinity: str) -> list[dict[str, str]]:
    return [term["labelSelector"]["matchLabels"] for term in pod[f"spec.affinity.{affinity}.{REQUIRED}"] or ()]


def _shuns(pod: Object, other: Object) -> bool:
    return any(map(other.matches, _selectors(pod, "podAntiAffinity")))


def _has_company(pod: Object, neighbours: list[Object], pods: list[Object]) -> bool:
    """The first of a group of pods that want each other may go anywhere."""
    bound = [other for other in pods if other["spec.nodeName"] and not is_finished(other)]
    for selector in _selectors(pod, "podAffinity"):
        is_first = pod.matches(selector) and not any(other.matches(selector) for other in bound)
        if not is_first and not any(other.matches(selector) and not other.is_deleting for other in neighbours):
            return False
    return True


def _may_have_company(pod: Object, pods: list[Object], node: str) -> bool:
    """A pod without a node may be on its way to this one."""
    company = [*_neighbours(pod, pods, node), *_neighbours(pod, pods, None)]
    selectors = _selectors(pod, "podAffinity")
    staying = [other for other in pods if not other.is_deleting]
    return _has_company(pod, company, staying) or any(other.matches(selectors[0]) for other in company)


def _count_alike(pod: Object, others: list[Object]) -> int:
    selector = pod["spec.topologySpreadConstraints"][0]["labelSelector"]["matchLabels"]
    return sum(other.matches(selector) and not other.is_deleting for other in others)


def _is_spread(state: State, pod: Object, rivals: list[Object]) -> bool:
    if not pod["spec.topologySpreadConstraints"]:
        return True
    fewest = min(_count_alike(pod, state.pods_on(node.name)) for node in state.all("Node"))
    return _count_alike(pod, [pod, *rivals]) <= fewest + 1


def _may_be_spread(pod: Object, pods: list[Object], node: str, nodes: set[str]) -> bool:
    if not pod["spec.topologySpreadConstraints"]:
        return True
    fewest = min((_count_alike(pod, _neighbours(pod, pods, other)) for other in nodes), default=0)
    unbound = _count_alike(pod, _neighbours(pod, pods, None))
    return _count_alike(pod, [pod, *_neighbours(pod, pods, node)]) <= fewest + unbound + 1


def _is_local_to(volume: Object, node: str) -> bool:
    terms = volume["spec.nodeAffinity.required.nodeSelectorTerms"]
    return not terms or node in terms[0]["matchExpressions"][0]["values"]


def _can_have_volumes(state: State, pod: Object, node: Object) -> bool:
    """Whether each claim is bound, can get a new volume, or can get a free one of the node."""
    volumes = [volume for volume in state.all("PersistentVolume") if _is_local_to(volume, node.name)]
    free = [volume for volume in volumes if not volume["spec.claimRef"] and not volume.is_deleting]
    sizes = sorted(volume["spec.capacity.storage"] for volume in free if volume["spec.storageClassName"] == "local")
    for name in claim_names(pod):
        claim = state.get("PersistentVolumeClaim", name, pod.namespace)
        if claim is None or claim.is_deleting:
            return False
        if claim["spec.volumeName"] or any(
            volume["spec.claimRef.name"] == name for volume in state.all("PersistentVolume")
        ):
            volume = state.volume_of(claim)
            if volume not in volumes or volume.is_deleting or claim["status.phase"] != "Bound":
                return False
        elif claim["spec.storageClassName"] == "local":
            enough = [size for size in sizes if size >= claim["spec.resources.requests.storage"]]
            if not enough:
                return False
            sizes.remove(enough[0])
        elif claim["spec.storageClassName"] != "late":
            return False
    return True
