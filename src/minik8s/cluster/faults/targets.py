"""Which components the target of a fault names, and what their fault means for the others. Pure. Used by `faults`."""

from collections.abc import Collection, Sequence

from minik8s.cluster.clients.lease_holders import LEASE_NAMES
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.outage import FaultError

LEADER = "leader"
FOLLOWER = "follower"
LINKS = "links"  # all connections to and within the store
KINDS_OF_LEADERS = {f"{kind}-leader": kind for kind in LEASE_NAMES}


def target_components(target: str, names: Sequence[str]) -> list[str]:
    """Return the components that a target names, except for the leader. Raises FaultError.

    A target is a component (`store-0`), a kind (`store`: all members), or a node (`node-0`: `kubelet-node-0` and the
    other components of that node).
    """
    if target in names:
        return [target]
    if target in _component_kinds(names):
        return [name for name in names if name.startswith(f"{target}-")]
    if target in _node_names(names):
        return [name for name in names if name.endswith(f"-{target}")]
    raise FaultError(f"there is no target {target!r}; there are {', '.join(list_fault_targets(names))}")


def list_fault_targets(names: Sequence[str]) -> list[str]:
    """Return all targets in a cluster with these components."""
    leaders = [target for target, kind in KINDS_OF_LEADERS.items() if kind in names]
    targets = [LEADER, *_component_kinds(names), *_node_names(names), *names, FOLLOWER, *leaders, LINKS]
    return list(dict.fromkeys(targets))


def _component_kinds(names: Sequence[str]) -> list[str]:
    return sorted({name.partition("-")[0] for name in names})


def _node_names(names: Sequence[str]) -> list[str]:
    return [name.removeprefix("kubelet-") for name in names if name.startswith("kubelet-")]


def can_be_healthy_despite_faults(names: Collection[str], cluster: Cluster, hit: Collection[str]) -> bool:
    """Whether these components can be healthy, and writes succeed, while the components `hit` have a fault."""
    if LINKS in hit:
        return False
    members = {*cluster.store_names, *cluster.others}
    if members and 2 * len(members.intersection(hit)) >= len(members):
        return False  # No majority of the store is left.
    has_apiserver = not set(cluster.apiserver_names).issubset(hit)
    return members.issuperset(names) or has_apiserver  # Only the store's members can do without the API.


def needs_separate_processes(
    target: str, names: Sequence[str], cluster: Cluster, sharing: Collection[str], unwell: Collection[str]
) -> bool:
    """Whether the components `sharing` a process need separate ones before a fault of `target`.

    They do if the fault hits one of them, or if they could not become healthy in new processes during it. `unwell` are
    components with another fault.
    """
    try:
        hit = target_components(target, names)
    except FaultError:
        # The target may be a standby instance, which exists only once the components have separate processes.
        return any(target in cluster.elected(kind) for kind in LEASE_NAMES)
    return not set(sharing).isdisjoint(hit) or not can_be_healthy_despite_faults(sharing, cluster, {*hit, *unwell})
