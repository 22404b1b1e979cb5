"""Finds and describes the roles of the components that a fault hits. Used by `faults`."""

from collections.abc import Callable, Collection, Sequence

from minik8s.cluster.clients.lease_holders import LEASE_NAMES, LeaseHolder
from minik8s.cluster.clients.store_members import StoreMemberStatus
from minik8s.cluster.directory.cluster import Cluster
from minik8s.cluster.faults.outage import FaultError, OutageProbe, wait_until
from minik8s.kit.time.polling import poll_until

_ELECTION_S = 3.0
_POLL_INTERVAL_S = 0.05


def wait_for_lease_holder(probe: OutageProbe, kind: str) -> LeaseHolder | None:
    """Return the holder of a kind's Lease, after a short wait if it is free; None if it cannot be read."""
    holder = None

    def is_decided() -> bool:
        nonlocal holder
        holder = probe.lease_holder(kind)
        return holder is None or bool(holder.identity)

    poll_until(is_decided, timeout_s=_ELECTION_S, interval_s=_POLL_INTERVAL_S)
    return holder


def wait_for_leading_instance(probe: OutageProbe, kind: str, stopped: Callable[[], Collection[str]]) -> LeaseHolder:
    """Return the leader of a kind, once it is none of the `stopped` components. Raises FaultError."""
    holder = LeaseHolder("")

    def has_leader() -> bool:
        nonlocal holder
        holder = probe.lease_holder(kind) or LeaseHolder("")
        return bool(holder.identity) and holder.instance not in stopped()

    wait_until(has_leader, f"a running instance of {kind} to hold the Lease {LEASE_NAMES[kind]}")
    if not holder.instance:
        raise FaultError(
            f"the Lease {LEASE_NAMES[kind]} is held by {holder}, which is another program or runs on another "
            f"machine: name an instance, such as {kind}"
        )
    return holder


def wait_for_local_member(probe: OutageProbe, *, is_leader: bool) -> StoreMemberStatus:
    """Return this machine's leader or follower in a store of several machines. Raises FaultError if it has none."""
    members: list[StoreMemberStatus] = []

    def knows_leader() -> bool:
        members[:] = [member for member in probe.member_statuses() if member.leader]
        return bool(members)

    wait_until(knows_leader, "this machine's member of the store to have a leader")
    for member in members:
        if member.is_leader == is_leader:
            return member
    role = "the leader" if is_leader else "a follower"
    raise FaultError(f"{members[0].name} on this machine is not {role}: run this command on the machine of {role}")


def describe_roles(probe: OutageProbe, cluster: Cluster, names: Sequence[str], leader: LeaseHolder | None) -> str:
    """Return the names of components, each with its role if that is known: `store-1 (follower)`."""
    descriptions = []
    for name in names:
        role = _known_role(probe, cluster, name, leader)
        descriptions.append(f"{name} ({role})" if role else name)
    return ", ".join(descriptions)


def _known_role(probe: OutageProbe, cluster: Cluster, name: str, leader: LeaseHolder | None) -> str | None:
    if name in cluster.store_names:
        member = probe.member_status(name)
        if member.error:
            return None
        return f"leader of term {member.term}" if member.is_leader else "follower"
    if leader and leader.instance:
        return "leader" if name == leader.instance else "standby"
    return None


def lost_quorum_remark(cluster: Cluster, stopped: Collection[str], hit: Collection[str]) -> str:
    """Return a remark if stopping `hit` leaves no quorum beside what other faults have `stopped`; otherwise ""."""
    members = {*cluster.store_names, *cluster.others}
    running_count = len(members.difference(stopped, hit))
    quorum = len(members) // 2 + 1
    if running_count >= quorum or members.isdisjoint(hit):
        return ""
    return f"this left the store with no quorum ({running_count} of {len(members)} members up, {quorum} needed)"
